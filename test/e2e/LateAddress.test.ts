/** `sealog serve` waits for an address that its machine gets late, unless the node is new. */
import { join } from "node:path"
import { expect, it, type TestContext } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Hosts from "../machines/Hosts.ts"
import { assertRefused, sealog } from "../support/ProcessSealog.ts"

const address = "10.77.0.50"

/** Creates a host that lacks `address`. */
const makeHost = Effect.fnUntraced(function* (context: TestContext) {
  const missing = Hosts.missing()
  if (missing !== undefined) return context.skip(missing)
  const directory = yield* TemporaryDirectory.make("late")
  const hosts = yield* Hosts.make({ directory, names: ["n1"], millis: 0 })
  const kekFile = join(directory, "kek")
  yield* sealog("kek", "generate", "--out", kekFile)
  const line = ["serve", "--name", "n1", "--data-dir", join(directory, "n1"), "--kek-file", kekFile]
  const launch = {
    wrapper: hosts.places.get("n1")!.wrapper!,
    environment: { SEALOG_LISTEN: "127.0.0.1:7070", SEALOG_BALLAST_BYTES: "0" }
  }
  const start = (...flags: ReadonlyArray<string>) => NodeProcess.start([...line, ...flags], launch)
  return { directory, hosts, start }
})

for (const flag of ["--listen", "--peer-listen", "--metrics-listen"]) {
  it.live(
    `only a node with data waits for the address of ${flag}, and SIGTERM ends the wait`,
    (context) =>
      Effect.gen(function* () {
        const host = yield* makeHost(context)
        const start = host.start(flag, `${address}:7000`)
        assertRefused(yield* (yield* start).end, /cannot listen on .*EADDRNOTAVAIL/)

        yield* host.hosts.move("n1", address)
        yield* Effect.scoped(Effect.flatMap(start, NodeProcess.ready))
        yield* host.hosts.move("n1", "10.77.0.1")
        const startWaiting = Effect.tap(start, ({ said }) => said(/EADDRNOTAVAIL.*retrying/))

        const stopped = yield* startWaiting
        stopped.kill("SIGTERM")
        expect(yield* stopped.end).toMatchObject({
          code: 0,
          stderr: expect.not.stringContaining("forcing")
        })

        const node = yield* startWaiting
        yield* host.hosts.move("n1", address)
        expect((yield* NodeProcess.ready(node)).readyLine).toContain(`${address}:7000`)
        node.kill("SIGTERM")
        expect((yield* node.end).code).toBe(0)
      })
  )
}

it.live("a node that has no cluster yet refuses a mistyped address at every start", (context) =>
  Effect.gen(function* () {
    const { directory, start } = yield* makeHost(context)
    const secret = join(directory, "secret")
    yield* sealog("secret", "generate", "--out", secret)
    const list = `n1=${address}:7170,n2=10.77.0.2:7170`
    for (let count = 0; count < 2; count++) {
      const { end } = yield* start("--bootstrap", list, "--bootstrap-secret", secret)
      assertRefused(yield* end, /cannot listen on .*EADDRNOTAVAIL/)
    }
  })
)
