/**
 * Holds the KEKs that a node has loaded from its KEK source, and unwraps data keys with them (SPEC §4).
 *
 * The source is read at start-up. If no loaded KEK can unwrap a data key, the node reads the source again, in
 * case the source now holds a new KEK.
 * Proof: `test/layers/encryption/keys/HeldKeks.test.ts`.
 */

import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { AskedKey } from "../../../domain/encryption/capability/Challenge.ts"
import type { DataKey, KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import type { KeySlot } from "../../../domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../../domain/encryption/SlottedDek.ts"
import type { KeyId } from "../../../domain/Ids.ts"
import type { KekProvider } from "../../../services/encryption/KekProvider.ts"

/**
 * The maximum number of KEKs kept in addition to the start-up KEK. The start-up KEK is never dropped, because
 * in a cluster that has never changed its KEKs, only that KEK can unwrap the data keys.
 */
const laterMax = 3

export interface Unwrapped {
  readonly mismatched: ReadonlyArray<KeyId>
  readonly unwrapped: ReadonlyArray<DataKey>
}

export interface HeldKeks {
  /**
   * Returns the KEKs, newest first and the start-up KEK last. The list is empty if the node started without a
   * KEK.
   */
  readonly all: () => ReadonlyArray<KeyEncryptionKey>
  /** True if the provider's `peek` shows the KEK that a start would load. */
  readonly canPeek: boolean
  readonly unwrap: (rows: ReadonlyArray<AskedKey>) => Effect.Effect<Unwrapped>
  /** Reads the KEK source, and unwraps with that KEK alone, as a restart would. */
  readonly unwrapFromSource: (
    rows: ReadonlyArray<AskedKey>
  ) => Effect.Effect<Unwrapped, KekUnavailable>
  /**
   * Returns the KEKs that can unwrap the data key `wrapped`. During a KEK rotation, the data key may be
   * wrapped for a new KEK that this node has not loaded yet. In that case, this function first reads the KEK
   * source again.
   */
  readonly opening: (wrapped: Uint8Array) => Effect.Effect<ReadonlyArray<KeyEncryptionKey>>
}

/** Carries the KEKs from a node to its successor in the same process, so a rebuild needs no key service. */
export const Carried: Context.Reference<{ keks?: HeldKeks } | undefined> = Context.Reference<
  { keks?: HeldKeks } | undefined
>("sealog/CarriedKeks", { defaultValue: () => undefined })

export const make = Effect.fnUntraced(function* (provider: KekProvider["Service"]) {
  const carried = yield* Carried
  if (carried?.keks !== undefined) return carried.keks
  const first = yield* loadKek(provider)
  const initialKeks = first === undefined ? [] : [first]
  let keks = initialKeks

  const readSource = Effect.map(loadKek(provider), (kek) => {
    if (kek === undefined || keks.some((other) => other.slotKey === kek.slotKey)) return kek
    const later = keks.slice(0, keks.length - initialKeks.length)
    keks = [kek, ...later].slice(0, laterMax).concat(initialKeks)
    return kek
  })
  /** Reads the KEK source again. If the read fails, the node keeps the KEKs that it already has. */
  const reload = Effect.ignore(readSource)
  const held: HeldKeks = {
    canPeek: yield* canPeek(provider, first),
    unwrapFromSource: (rows) =>
      provider.isFixed === true
        ? held.unwrap(rows)
        : Effect.flatMap(readSource, (kek) =>
            kek === undefined
              ? Effect.fail(
                  new KekUnavailable({ source: provider.source, reason: "notConfigured" })
                )
              : Effect.succeed(unwrapAll([kek], rows))
          ),
    all: () => keks,
    opening: (wrapped) =>
      Effect.gen(function* () {
        const slots = SlottedDek.read(wrapped)?.slots
        if (slots === undefined) return initialKeks
        const isHeld = ({ publicKey }: KeySlot) => keks.some(({ slotKey }) => slotKey === publicKey)
        const isComplete = slots.every((slot) => slot.kind === "recovery" || isHeld(slot))
        if (!isComplete && keks.length > 0) yield* reload
        return keks.filter(({ slotKey }) => slots.some(({ publicKey }) => publicKey === slotKey))
      }),
    unwrap: (rows) =>
      Effect.suspend(() => {
        const triedKeks = keks
        const result = unwrapAll(triedKeks, rows)
        if (result.mismatched.length === 0 || triedKeks.length === 0) return Effect.succeed(result)
        // Unwrap again if `keks` has changed since the first attempt. Either this reload or a concurrent
        // reload may have added the KEK that was missing.
        return Effect.map(reload, () => (keks === triedKeks ? result : unwrapAll(keks, rows)))
      })
  }
  if (carried !== undefined) carried.keks = held
  return held
})

/** A provider that wraps the file's provider may inherit `peek`, and yet load another KEK. */
const canPeek = (
  { isFixed, peek }: KekProvider["Service"],
  first: KeyEncryptionKey | undefined
): Effect.Effect<boolean> =>
  peek === undefined || first === undefined || isFixed === true
    ? Effect.succeed(false)
    : Effect.match(peek, {
        onSuccess: ({ kek }) => kek.material.equals(first.material),
        onFailure: () => false
      })

/** Loads the KEK. If the `KeyEncryptionKey` constructor throws `KekUnavailable`, fails with that error. */
const loadKek = ({ load, source }: KekProvider["Service"]) =>
  Effect.catchDefect(load, (defect) =>
    defect instanceof KekUnavailable
      ? Effect.fail(new KekUnavailable({ ...defect, source }))
      : Effect.die(defect)
  )

/** Unwraps each data key with any of `keks`, without reading the source. */
export function unwrapAll(
  keks: ReadonlyArray<KeyEncryptionKey>,
  rows: ReadonlyArray<AskedKey>
): Unwrapped {
  const mismatched: Array<KeyId> = []
  const unwrapped: Array<DataKey> = []
  for (const identity of rows) {
    const key = unwrapWithAny(keks, identity)
    if (key === undefined) mismatched.push(identity.id)
    else unwrapped.push(key)
  }
  return { mismatched, unwrapped }
}

function unwrapWithAny(
  keks: ReadonlyArray<KeyEncryptionKey>,
  identity: AskedKey
): DataKey | undefined {
  for (const kek of keks) {
    const key = SlottedDek.unwrap({ kek, identity }, identity.wrapped)
    if (Result.isSuccess(key)) return key.success
  }
  return undefined
}
