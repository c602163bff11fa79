/** Untrusted text cannot inject anything into a command that an operator copies, or into a terminal. */
import { connect } from "node:net"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { start } from "../../scripts/processes/NodeProcess.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Frame from "../../src/domain/replication/peer/Frame.ts"
import * as Introduction from "../../src/domain/replication/peer/Introduction.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { sealog } from "../support/ProcessSealog.ts"

/** Sends an introduction, and returns when the node has answered or closed the connection. */
const introduce = (peer: string, host: string) =>
  Effect.callback<void>((resume) => {
    const body = Introduction.encode({
      nodeName: "n4" as never,
      incarnation: "ab".repeat(16) as never,
      address: { host, port: 7001 },
      listDigest: undefined,
      hasKek: false,
      softwareVersion: "2.0.0"
    })
    const socket = connect(Endpoint.parse(peer)!)
    socket.write(Frame.header("introduction", body.length))
    socket.write(body)
    socket.once("data", () => socket.destroy())
    socket.on("error", () => {})
    socket.on("close", () => resume(Effect.void))
  })

const control = /(?![\r\n\t])[\p{Cc}\p{Bidi_Control}]/u

/** Returns a command's stdout on a terminal. Drops stderr, where progress uses control sequences. */
const onTerminal = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
  const wrapper = ["sh", "-c", 'exec script -qec "$* 2>/dev/null" /dev/null', "sh"]
  const running = yield* start(line, { wrapper })
  return (yield* running.end).stdout
})

describe("malicious text from a client or a peer", () => {
  it.live(
    "never appears in a shell command that `status` suggests, and reaches a terminal without control characters",
    () =>
      Effect.scoped(
        Effect.gen(function* () {
          const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
          yield* ProcessCluster.serveAt(place, ProcessCluster.bootstrapFlags([place]))
          yield* introduce(place.peer, "$(id)\u001bc")
          yield* introduce(place.peer, "$(id)")
          const at = ["--endpoint", place.listen]
          const status = yield* sealog("status", ...at)
          assert.strictEqual(status.code, 0, status.stderr)
          assert.notInclude(status.stdout, "$(id)")

          // Both ways to start a control sequence, and a character that reverses the text direction.
          const value = "\u001b]0;title\u0007\u009b2J\u202e\nnext"
          yield* ProcessCluster.put([place], "k\u009b2J", value)
          const piped = yield* sealog("kv", "get", "k\u009b2J", ...at)
          assert.strictEqual(piped.stdout, `${value}\n`, "a script gets the value as it is")
          for (const line of [
            ["kv", "get", "k\u009b2J"],
            ["kv", "get", "k\u009b2J", "--raw"],
            ["kv", "range"],
            ["kv", "range", "--json"]
          ]) {
            const output = yield* onTerminal(...line, ...at)
            assert.include(output, "2J", line.join(" "))
            assert.notMatch(output, control, line.join(" "))
          }
        })
      )
  )
})
