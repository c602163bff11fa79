/**
 * Set only for the temporary node of a recovery, which then passes damaged sessions (SPEC §26).
 *
 * Proof: `test/layers/node/restore/Rescue.test.ts`, `test/e2e/Recover.test.ts`.
 */
import * as Context from "effect/Context"
import type { RetryDoubts } from "../../domain/store/session/RetryDoubts.ts"

export const ReplayDoubts: Context.Reference<RetryDoubts | undefined> = Context.Reference<
  RetryDoubts | undefined
>("sealog/ReplayDoubts", { defaultValue: () => undefined })
