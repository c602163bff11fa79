/**
 * Runs `npm run -s verify -- machines`, and checks that no plaintext travels between the hosts of a cluster.
 */
import { execFile } from "node:child_process"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Hosts from "./Hosts.ts"

const program = join(import.meta.dirname, "../../scripts/verify/machines.ts")

const run = Effect.callback<{ readonly code: number | null; readonly output: string }>((resume) => {
  const child = execFile(process.execPath, [program], (_, stdout, stderr) =>
    resume(Effect.succeed({ code: child.exitCode, output: `${stdout}${stderr}` }))
  )
  return Effect.sync(() => child.kill("SIGTERM"))
})

it.live(
  "a cluster on three hosts loses no write and sends no plaintext through a cutover, partitions, and moved and lost members",
  (context) =>
    Effect.gen(function* () {
      const missing = Hosts.missing()
      if (missing !== undefined) return context.skip(missing)
      const { code, output } = yield* run
      assert.strictEqual(code, 0, output)
      assert.match(
        output,
        /machines: \d+ writes, \d+ MiB between the hosts, 0 lost, 0 errors, 0 in plaintext\n$/
      )
    })
)
