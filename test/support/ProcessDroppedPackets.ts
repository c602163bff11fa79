/**
 * Three nodes in a network of their own, all of whose packets are dropped for half a minute, run by
 * `unshare --net`. Says on stdout who spoke first afterwards, the next leader or TCP.
 *
 * TCP sends again what was lost at longer and longer intervals, whoever has mended the path meanwhile. A
 * connection on which something was sent when the path died is the witness of that.
 */
import { spawnSync } from "node:child_process"
import { connect, createServer, type Socket } from "node:net"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as OperatedCluster from "./ProcessOperatedCluster.ts"

/**
 * TCP tries after 25 s, and then after 51. What the nodes sent each other when they missed their leader is
 * some seconds younger than what the witness was sent.
 */
const droppedMillis = 33_000

const run = (command: string, ...given: ReadonlyArray<string>) =>
  Effect.sync(() => {
    const { status, stderr } = spawnSync(command, given, { encoding: "utf8" })
    if (status !== 0) throw new Error(`${command}: ${stderr}`)
  })

const drop = Effect.andThen(
  run("tc", "qdisc", "add", "dev", "lo", "clsact"),
  // A program for packets that come in: drop (2).
  run("tc", ..."filter add dev lo ingress bpf da bytecode".split(" "), "1,6 0 0 2,")
)
const heal = run("tc", "qdisc", "del", "dev", "lo", "clsact")

/** A connection, and a wait for what is sent on it. */
const witness = Effect.callback<{ readonly near: Socket; readonly heard: Effect.Effect<void> }>(
  (resume) => {
    const server = createServer((far) => {
      const heard = Effect.callback<void>((resume) => {
        far.once("data", () => resume(Effect.void))
      })
      resume(Effect.succeed({ near, heard }))
    })
    let near: Socket
    server.listen(0, "127.0.0.1", () => {
      const address = server.address()
      near = connect({ host: "127.0.0.1", port: typeof address === "object" ? address!.port : 0 })
    })
  }
)

const main = Effect.gen(function* () {
  yield* run("ip", "link", "set", "lo", "up")
  const { endpoints, ...cluster } = yield* OperatedCluster.start()
  yield* cluster.leader
  const client = yield* RpcClientSocket.connect(endpoints)
  yield* client.put("before", "1")
  const { heard, near } = yield* witness
  yield* drop
  near.write("?")
  yield* Effect.sleep(droppedMillis)
  yield* heal
  const written = Effect.gen(function* () {
    const again = yield* RpcClientSocket.connect(endpoints)
    yield* again.put("after", "1")
    return "leader"
  })
  const first = yield* Effect.raceFirst(written, Effect.as(heard, "TCP"))
  process.stdout.write(`${first}\n`)
}).pipe(Effect.scoped)

NodeRuntime.runMain(
  Effect.andThen(
    main,
    Effect.sync(() => process.exit(0))
  )
)
