/**
 * The contract of `SharedLog`, against every layer of it (SPEC §25).
 *
 * The cases are values, so that a planted bug can be shown to fail one of them.
 */
import { describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { TestContext } from "vitest"
import { leading } from "./SharedLogLeading.ts"
import { model } from "./SharedLogModel.ts"
import { moved } from "./SharedLogMoved.ts"
import { plainly } from "./SharedLogPlainly.ts"
import { returning } from "./SharedLogReturning.ts"
import { snapshots } from "./SharedLogSnapshots.ts"
import type { Cases, Database } from "./SharedLogWriter.ts"

export const cases: Cases = {
  ...plainly,
  ...leading,
  ...returning,
  ...snapshots,
  ...moved,
  ...model
}

/** `missing`: why there is no such database here; the cases are skipped with it. */
export function describeSharedLog(
  name: string,
  database: Effect.Effect<Database, unknown, Scope.Scope>,
  missing?: string
): void {
  describe(`SharedLog ${name}`, () => {
    for (const [told, run] of Object.entries(cases)) {
      it.live(told, (context: TestContext) => {
        context.skip(missing !== undefined, missing ?? "there is one")
        return Effect.scoped(Effect.flatMap(database, run))
      })
    }
  })
}
