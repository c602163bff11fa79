/**
 * Runs the ledgers example while its PostgreSQL is killed and the synchronous standby takes over.
 *
 * The example never repeats an acknowledged booking, so its final count shows any loss.
 */
import { spawn } from "node:child_process"
import { once } from "node:events"
import { connect, createServer } from "node:net"
import { join } from "node:path"
import { pipeline } from "node:stream"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"
import { answered } from "../../scripts/processes/Asking.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as FaultySql from "../support/FaultySql.ts"

class LedgersFailed extends Data.TaggedError("LedgersFailed")<{ readonly message: string }> {}

/** Returns the last line of the example. */
export const run = Effect.fnUntraced(function* (
  { count, outageSeconds }: { readonly count: number; readonly outageSeconds: number },
  say: (line: string) => Effect.Effect<void>
): Effect.fn.Return<string | undefined, Error, Scope.Scope> {
  if (count < 1 || outageSeconds < 0) {
    return yield* new LedgersFailed({
      message: "--count must be 1 or more, --outage-seconds 0 or more"
    })
  }
  const { primary, promote, standby } = yield* Postgres.startPair("synchronous")
  const [port, ...runnerPorts] = yield* keptPorts(4)
  let server = primary
  yield* forward(port!, () => server.port)
  const url = `postgres://postgres@127.0.0.1:${port}/postgres`
  const example = yield* Effect.forkScoped(runExample([url, count, ...runnerPorts].map(String)))
  const openCount = yield* Effect.raceFirst(
    awaitLogs(primary.url, 0.75 * count),
    Effect.andThen(
      Fiber.join(example),
      Effect.fail(new LedgersFailed({ message: "the example ended before the failover" }))
    )
  )
  yield* primary.kill
  yield* say(`killed the primary after ${openCount} of ${count} ledgers were opened`)
  yield* Effect.sleep(outageSeconds * 1_000)
  yield* promote
  server = standby
  yield* say(`promoted the standby after ${outageSeconds} s`)
  return yield* Fiber.join(example)
}, Effect.scoped)

/** Forwards one address to the current primary, as a managed database does. */
const forward = (port: number, targetPort: () => number) =>
  Effect.acquireRelease(
    Effect.sync(() =>
      createServer({ noDelay: true }, (client) => {
        const server = connect({ host: "127.0.0.1", port: targetPort(), noDelay: true })
        pipeline(client, server, client, () => {})
      }).listen(port, "127.0.0.1")
    ),
    (listener) => Effect.sync(() => listener.close())
  )

const awaitLogs = Effect.fnUntraced(function* (url: string, countMin: number) {
  const sql = yield* FaultySql.connect(url)
  return yield* sql.unsafe<{ count: number }>("SELECT count(*)::int4 FROM sealog_log").pipe(
    Effect.map(([row]) => (row!.count >= countMin ? row!.count : undefined)),
    answered
  )
}, Effect.scoped)

const runExample = Effect.fnUntraced(function* (line: ReadonlyArray<string>) {
  const program = join(import.meta.dirname, "../../examples/ledgers/main.ts")
  const child = yield* Effect.acquireRelease(
    Effect.sync(() => spawn(process.execPath, [program, ...line])),
    (child) => Effect.sync(() => child.kill())
  )
  const output = { stdout: "", stderr: "" }
  for (const name of ["stdout", "stderr"] as const) {
    child[name].on("data", (chunk) => {
      output[name] = `${output[name]}${chunk}`.slice(-10_000)
    })
  }
  const [code] = yield* Effect.promise(() => once(child, "close"))
  if (code !== 0) return yield* new LedgersFailed({ message: `${output.stderr}${output.stdout}` })
  return output.stdout.trim().split("\n").at(-1)
})
