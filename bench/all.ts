/**
 * `npm run -s bench`: runs every command of docs/reference/performance.md, which is their only list.
 *
 * It runs nothing if etcd, its Go client or PostgreSQL is missing. Proof: `test/scripts/Bench.test.ts`.
 */
import { readFileSync } from "node:fs"
import { availableParallelism, cpus } from "node:os"
import { join } from "node:path"
import * as Console from "effect/Console"
import * as Command from "effect/cli/Command"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Postgres from "../scripts/processes/Postgres.ts"
import * as Steps from "../scripts/processes/Steps.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { version } from "../src/domain/Version.ts"
import * as EtcdCluster from "./cluster/EtcdCluster.ts"

class SoftwareMissing extends Data.TaggedError("SoftwareMissing")<{ readonly message: string }> {}

const page = join(import.meta.dirname, "../docs/reference/performance.md")

const checkSoftware: Effect.Effect<void, SoftwareMissing> = Effect.gen(function* () {
  const etcdReasons = yield* Effect.forEach(
    [EtcdCluster.version, EtcdCluster.buildClient],
    (check) =>
      Effect.match(check, { onFailure: ({ message }) => message, onSuccess: () => undefined })
  )
  const reasons = [...etcdReasons, Postgres.missing].filter((reason) => reason !== undefined)
  if (reasons.length === 0) return
  const message = ["nothing was measured, because software is missing:", ...reasons].join("\n  ")
  return yield* new SoftwareMissing({ message })
}).pipe(Effect.scoped)

const command = Command.make(
  "bench",
  {},
  Effect.fnUntraced(function* () {
    yield* checkSoftware
    const machine = `${availableParallelism()} cores of ${cpus()[0]?.model}`
    const etcd = yield* EtcdCluster.version
    yield* Console.log(`Sealog ${version}, ${etcd}, Node ${process.versions.node}, ${machine}`)
    yield* Steps.run(Steps.parse(readFileSync(page, "utf8")), Console.log)
  })
)

ScriptCommand.runMain(command)
