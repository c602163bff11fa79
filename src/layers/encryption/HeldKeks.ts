/**
 * The KEKs that the source of a node has given, and what they open (SPEC §4).
 *
 * The source is asked at start, and again when there is a key that none of them opens: what is there may have
 * been replaced since. Proof: `test/layers/encryption/HeldKeks.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { AskedKey } from "../../domain/capability/Challenge.ts"
import type { DataKey, KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { KeySlot } from "../../domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../domain/encryption/SlottedDek.ts"
import type { KeyId } from "../../domain/Ids.ts"
import type { KekProvider } from "../../services/encryption/KekProvider.ts"

/** Beside the first one, which stays: without slots it is the KEK of the cluster. */
const laterMax = 3

export interface Unwrapped {
  readonly mismatched: ReadonlyArray<KeyId>
  readonly unwrapped: ReadonlyArray<DataKey>
}

export interface HeldKeks {
  /** The newest first, the one of the start last; none if the source had none then. */
  readonly all: () => ReadonlyArray<KeyEncryptionKey>
  readonly unwrap: (rows: ReadonlyArray<AskedKey>) => Effect.Effect<Unwrapped>
  /**
   * Those that open this wrapped key. The source is asked again if nodes can start with a KEK that is not
   * held: while a KEK is replaced, the new one may be there already.
   */
  readonly opening: (wrapped: Uint8Array) => Effect.Effect<ReadonlyArray<KeyEncryptionKey>>
}

export const make = Effect.fnUntraced(function* (provider: KekProvider["Service"]) {
  const first = yield* loaded(provider)
  const begun = first === undefined ? [] : [first]
  let keks = begun

  /** Those that are there stay in any case. */
  const askAgain = Effect.map(
    Effect.orElseSucceed(loaded(provider), () => undefined),
    (found) => {
      if (found === undefined || keks.some((known) => known.slotKey === found.slotKey)) return
      const later = keks.slice(0, keks.length - begun.length)
      keks = [found, ...later].slice(0, laterMax).concat(begun)
    }
  )
  const held: HeldKeks = {
    all: () => keks,
    opening: (wrapped) =>
      Effect.gen(function* () {
        const slots = SlottedDek.read(wrapped)?.slots
        if (slots === undefined) return begun
        const isHeld = ({ publicKey }: KeySlot) => keks.some(({ slotKey }) => slotKey === publicKey)
        const isComplete = slots.every((slot) => slot.kind === "recovery" || isHeld(slot))
        if (!isComplete && keks.length > 0) yield* askAgain
        return keks.filter(({ slotKey }) => slots.some(({ publicKey }) => publicKey === slotKey))
      }),
    unwrap: (rows) =>
      Effect.suspend(() => {
        const tried = keks
        const found = unwrapAll(tried, rows)
        if (found.mismatched.length === 0 || tried.length === 0) return Effect.succeed(found)
        // Somebody else who asks at the same time may have been given the new one.
        return Effect.map(askAgain, () => (keks === tried ? found : unwrapAll(keks, rows)))
      })
  }
  return held
})

/** What a `KeyEncryptionKey` refuses while a provider makes it is a failure of that provider. */
const loaded = ({ load, source }: KekProvider["Service"]) =>
  Effect.catchDefect(load, (defect) =>
    defect instanceof KekUnavailable
      ? Effect.fail(new KekUnavailable({ ...defect, source }))
      : Effect.die(defect)
  )

function unwrapAll(
  keks: ReadonlyArray<KeyEncryptionKey>,
  rows: ReadonlyArray<AskedKey>
): Unwrapped {
  const mismatched: Array<KeyId> = []
  const unwrapped: Array<DataKey> = []
  for (const identity of rows) {
    const key = openedBy(keks, identity)
    if (key === undefined) mismatched.push(identity.id)
    else unwrapped.push(key)
  }
  return { mismatched, unwrapped }
}

function openedBy(keks: ReadonlyArray<KeyEncryptionKey>, identity: AskedKey): DataKey | undefined {
  for (const kek of keks) {
    const key = SlottedDek.unwrap({ kek, identity }, identity.wrapped)
    if (Result.isSuccess(key)) return key.success
  }
  return undefined
}
