/**
 * Proposes the entry that wraps every data key again (SPEC §18).
 *
 * Proof: `test/layers/encryption/keys/SlotChange.test.ts`, `test/simulation/operators/`.
 */
import * as Effect from "effect/Effect"
import * as Command from "../../domain/encryption/Command.ts"
import type { KeySlot } from "../../domain/encryption/KeySlot.ts"
import type { Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import type { Turn } from "../../services/membership/AdminLock.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import { Coordinator } from "../../services/store/Coordinator.ts"

/** The maximum number of retries after a concurrent key change, such as a rotation. */
const staleTimesMax = 8

interface Options {
  readonly term: Term
  readonly turn: Turn
  /** Marks every data key as exposed, so that any leader replaces the keys that are in use. */
  readonly isExposed?: boolean
}

/** Rewraps every data key for the slots that `change` returns, and waits until the entry is applied. */
export const make = Effect.gen(function* () {
  const coordinator = yield* Coordinator
  const { slots } = yield* Keystore
  const sidecar = yield* Sidecar
  return Effect.fnUntraced(function* (
    { isExposed = false, term, turn }: Options,
    change: (current: ReadonlyArray<KeySlot>) => ReadonlyArray<KeySlot>
  ) {
    invariant(slots !== undefined, "the keystore supports slots")
    const propose = Effect.suspend(() => {
      const { keys, rewrappedIndex } = sidecar.state()
      const since = rewrappedIndex === 0 ? {} : { since: rewrappedIndex }
      const wrapped = slots.wrap(keys, change(slots.of(keys[0]!.wrapped).slots), { isExposed })
      const body = Command.encode({ _tag: "Rewrap", ...since, keys: wrapped })
      return coordinator.administer(body, { term, keep: turn.keep })
    })
    const outcome = yield* Effect.repeat(propose, {
      while: ({ _tag }) => _tag !== "Applied",
      times: staleTimesMax
    })
    invariant(outcome._tag === "Applied", `the data keys are rewrapped (outcome: ${outcome._tag})`)
  })
})
