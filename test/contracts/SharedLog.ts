/**
 * The contract of `SharedLog`, run against each of its layers (SPEC §25).
 *
 * The cases are values, so a test can show that a planted bug fails one of them.
 */
import { describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { TestContext } from "vitest"
import { leading } from "./SharedLogLeading.ts"
import { model } from "./SharedLogModel.ts"
import { moved } from "./SharedLogMoved.ts"
import { neighbours } from "./SharedLogNeighbours.ts"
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
  ...neighbours,
  ...model
}

/** `missing` is the reason why this database is unavailable here. If it is set, the cases are skipped. */
export function describeSharedLog(
  name: string,
  database: Effect.Effect<Database, unknown, Scope.Scope>,
  missing?: string
): void {
  describe(`SharedLog ${name}`, () => {
    for (const [title, run] of Object.entries(cases)) {
      it.live(title, (context: TestContext) => {
        context.skip(missing !== undefined, missing ?? "there is one")
        return Effect.scoped(Effect.flatMap(database, run))
      })
    }
  })
}
