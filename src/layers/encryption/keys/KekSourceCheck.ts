/**
 * Judges whether the content of the KEK source would open the data keys (SPEC §14, §17).
 *
 * A file can be half written, or missing while a volume swaps its links. So only two equal readings give a
 * verdict.
 * Proof: `test/layers/replication/integrity/RestartCheck.test.ts`,
 * `test/layers/encryption/keys/KekSourceCheck.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as SourceProbe from "../../../domain/encryption/capability/SourceProbe.ts"
import { isAllZeros, type KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import type { KekProvider } from "../../../services/encryption/KekProvider.ts"
import type { Keystore } from "../../../services/encryption/Keystore.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"
import * as HeldKeks from "./HeldKeks.ts"

type Load = KekProvider["Service"]["load"]
type Check = NonNullable<Keystore["Service"]["checkSource"]>
type Keys = Parameters<Check>[0]
type Verdict = Effect.Success<ReturnType<Check>>

interface Reading {
  readonly keys: Keys
  readonly kek?: KeyEncryptionKey
  readonly refusal?: KekUnavailable | undefined
}

/** Returns `undefined` if the provider takes no part. */
export function make(
  { peek, source }: KekProvider["Service"],
  held: HeldKeks.HeldKeks
): Check | undefined {
  if (peek === undefined || !held.canPeek) return undefined
  let previous: Reading | undefined
  let verdict: Verdict
  return (keys) =>
    Effect.map(Effect.result(peek), (result) => {
      const reading: Reading = { keys, ...Result.getOrElse(result, (refusal) => ({ refusal })) }
      const isRepeated = previous !== undefined && isEqual(previous, reading)
      previous = reading
      verdict = isRepeated ? (verdict ?? judge(reading, held.all(), source)) : undefined
      return verdict
    })
}

/** Asks the source itself, if the provider's `load` only repeats its first answer. */
export const FreshLoad: Context.Reference<Load | undefined> = Context.Reference<Load | undefined>(
  "sealog/FreshKekLoad",
  { defaultValue: () => undefined }
)

/**
 * Asks the source again, and fails if it gives another KEK than at the start. A file must also still be
 * usable. Any other source may answer only once, so only another key counts against it.
 */
export const requireUnchanged = Effect.fnUntraced(function* (
  { isFixed, load, peek, source }: KekProvider["Service"],
  held: HeldKeks.HeldKeks
): Effect.fn.Return<void, KekUnavailable> {
  if (isFixed === true) return
  const { kek, refusal }: Omit<Reading, "keys"> =
    peek !== undefined && held.canPeek ? yield* peek : yield* askAgain((yield* FreshLoad) ?? load)
  if (refusal !== undefined) return yield* refusal
  if (kek === undefined || kek.material.equals(held.all().at(-1)!.material)) return
  return yield* new KekUnavailable({
    source,
    reason: "missing",
    detail: "it now gives another key than at the start, so nothing was encrypted",
    advice: "try again with a source that gives the same KEK every time"
  })
})

/** A source that blocks would otherwise delay the start without a word. */
const reportWait = Effect.logInfo(
  `asking the KEK source again, to check that it gives the same key; waiting up to ${SourceProbe.sourceMillisMax / 1_000} s`
).pipe(Effect.delay("2 seconds"), Effect.andThen(Effect.never))

/** Zeros are no answer: they come from a provider whose bytes were wiped after the first load. */
const askAgain = (load: Load): Effect.Effect<Pick<Reading, "kek">> =>
  Effect.raceFirst(load, reportWait).pipe(
    RunningClock.timeout(SourceProbe.sourceMillisMax),
    Effect.matchCause({
      onSuccess: (kek) => (kek === undefined || isAllZeros(kek) ? {} : { kek }),
      onFailure: () => ({})
    })
  )

const isEqual = (one: Reading, other: Reading): boolean =>
  one.keys === other.keys &&
  one.refusal?.message === other.refusal?.message &&
  (one.kek && other.kek ? one.kek.material.equals(other.kek.material) : one.kek === other.kek)

function judge(
  { kek, keys, refusal }: Reading,
  heldKeks: ReadonlyArray<KeyEncryptionKey>,
  source: string
): Verdict {
  const canOpen = (keks: ReadonlyArray<KeyEncryptionKey>): boolean =>
    HeldKeks.unwrapAll(keks, keys).mismatched.length === 0
  const isUnread = refusal?.reason === "missing" || refusal?.reason === "unreadable"
  const cause = refusal?.detail ?? refusal?.reason
  // Keys that no held KEK opens were wrapped by a program's own keystore.
  if (isUnread || canOpen(kek === undefined ? [] : [kek]) || !canOpen(heldKeks))
    return refusal === undefined ? {} : { problem: `${source}: ${cause}` }
  const content = kek === undefined ? `no KEK (${cause})` : "a KEK that cannot open this store"
  return { mismatch: `the ${source} now holds ${content}` }
}
