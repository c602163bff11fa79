/**
 * Whether the client that the current fiber serves can turn to another member. Only such a client is sent
 * away from a disk that hangs. Any other caller would fail where it could have waited (SPEC §9).
 *
 * Proof: `test/layers/replication/engine/SlowDisks.test.ts`, `test/simulation/`.
 */
import * as Context from "effect/Context"
import type * as Fiber from "effect/Fiber"

/** The header of a probe by which a client says that it has several endpoints. */
export const headerName = "sealog-has-others"

/** Mutable: each connection of a client has its own. */
export interface Choice {
  hasOthers: boolean
}

export const Current: Context.Reference<Choice | undefined> = Context.Reference<Choice | undefined>(
  "sealog/ClientChoice",
  { defaultValue: () => undefined }
)

export const canLeave = (fiber: Fiber.Fiber<unknown, unknown>): boolean =>
  fiber.getRef(Current)?.hasOthers === true
