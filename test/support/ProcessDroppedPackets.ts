/**
 * Runs three nodes under `unshare --net` and drops all their packets for half a minute. Prints which
 * recovered first afterwards: the cluster (`leader`) or a plain connection (`TCP`).
 *
 * TCP retransmits at growing intervals, even if the network has been repaired in the meantime. A witness
 * connection, written to just as the network fails, shows when TCP would have recovered.
 */
import { spawnSync } from "node:child_process"
import { connect, createServer, type Socket } from "node:net"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as ProcessCluster from "./ProcessCluster.ts"

/**
 * TCP retransmits after 25 s and then after 51 s. The messages that the nodes sent on losing their leader
 * are a few seconds younger than the witness's data.
 */
const droppedMillis = 33_000

const run = (command: string, ...commandArguments: ReadonlyArray<string>) =>
  Effect.sync(() => {
    const { status, stderr } = spawnSync(command, commandArguments, { encoding: "utf8" })
    if (status !== 0) throw new Error(`${command}: ${stderr}`)
  })

const drop = Effect.andThen(
  run("tc", "qdisc", "add", "dev", "lo", "clsact"),
  // A BPF program that drops (2) every incoming packet.
  run("tc", ..."filter add dev lo ingress bpf da bytecode".split(" "), "1,6 0 0 2,")
)
const heal = run("tc", "qdisc", "del", "dev", "lo", "clsact")

/** Opens a connection. `heard` completes when data arrives at its far end. */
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
  const { endpoints, ...cluster } = yield* ProcessCluster.start()
  yield* cluster.leader
  const client = yield* PlainClient.connect(endpoints)
  yield* client.put("before", "1")
  const { heard, near } = yield* witness
  yield* drop
  near.write("?")
  yield* Effect.sleep(droppedMillis)
  yield* heal
  const written = Effect.gen(function* () {
    const newClient = yield* PlainClient.connect(endpoints)
    yield* newClient.put("after", "1")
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
