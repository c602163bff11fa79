/**
 * Sends a write to the method of a store that can obey it. A store that cannot expire keys never sees an
 * expiry, so it cannot ignore one (SPEC §28). Proof: `test/layers/store/expiry/KeyExpiry.test.ts`.
 */
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as DurationText from "../../../domain/DurationText.ts"
import type { Revision } from "../../../domain/Ids.ts"
import * as Expiry from "../../../domain/store/expiry/Expiry.ts"
import type { AnyOperation, ExpiringPut } from "../../../domain/store/kv/Txn.ts"
import type { Lifetime } from "../../../domain/store/kv/Value.ts"
import { UpgradeUnfinished } from "../../../domain/store/watch/Errors.ts"
import type {
  ExpiringTxnOptions,
  ExpiryFailure,
  KvStore,
  PutOptions,
  ReadOptions,
  TxnOptions,
  WriteOptions
} from "../../../services/store/KvStore.ts"
import * as OptionArguments from "./OptionArguments.ts"

/** Makes a key expire. Pass only one of `ttl`, `expiresAt` and `lease`. */
export type ExpiryOptions =
  | {
      /** The key is deleted after this time, from 1 second to 10 years. A number counts milliseconds. */
      readonly ttl: Duration.Input | DurationText.DurationText | undefined
    }
  | {
      /** The key is deleted at this time, in Unix milliseconds. */
      readonly expiresAt: number | undefined
    }

/** Any of the options that end the life of a key. */
export interface LifetimeOptions extends Lifetime {
  readonly ttl?: Duration.Input | DurationText.DurationText | undefined
}

/** Returns the expiry that the options ask for, if any. Throws a `TypeError` if they ask for two. */
export function expiryOf(options: LifetimeOptions | undefined): ExpiringPut["expiry"] | undefined {
  const { expiresAt, lease, ttl } = options ?? {}
  const { isAbsent } = OptionArguments
  if (isAbsent(ttl) && isAbsent(expiresAt)) return undefined
  if ([expiresAt, lease, ttl].filter((option) => !isAbsent(option)).length > 1) {
    throw OptionArguments.refusal("a put takes only one of `ttl`, `expiresAt` and `lease`")
  }
  if (isAbsent(ttl)) return { expiresAt: expiresAt! }
  // Effect would read NaN, or an unknown unit in an object, as no time at all.
  if (Number.isNaN(ttl) || hasUnknownUnit(ttl)) return { ttlMillis: Number.NaN }
  return { ttlMillis: Math.ceil(DurationText.millisOfInput(ttl)) }
}

function hasUnknownUnit(ttl: Duration.Input | DurationText.DurationText): boolean {
  if (typeof ttl !== "object" || Array.isArray(ttl) || Duration.isDuration(ttl)) return false
  const units = Object.keys(ttl)
  return units.length === 0 || units.some((unit) => Duration.toMillis({ [unit]: 1 }) === 0)
}

export function putOf(key: Uint8Array, value: Uint8Array, options: LifetimeOptions): AnyOperation {
  const expiry = expiryOf(options)
  return expiry === undefined
    ? { _tag: "Put", key, value, lease: options.lease }
    : { _tag: "ExpiringPut", key, value, expiry }
}

/** Reads an entry with its deadline or its lease, so that a program that writes it back can keep them. */
export const find = (
  store: KvStore["Service"],
  key: Uint8Array,
  input: ReadOptions | undefined
): ReturnType<KvStore["Service"]["get"]> =>
  Effect.suspend(() => {
    const options = OptionArguments.of("get", input, OptionArguments.get)
    return Effect.map(store.get(key, { ...options, withExpiry: true }), (entry) => {
      if (entry?.lease !== null || options.withExpiry === true) return entry
      const { createRevision, expiresAt, revision, value } = entry
      return expiresAt === undefined
        ? { value, revision, createRevision }
        : { value, revision, createRevision, expiresAt }
    })
  })

/** A `KvStore`, or the command line's client. */
export interface Store<A, E, F> {
  readonly txn: (options: TxnOptions & WriteOptions) => Effect.Effect<A, E>
  readonly txnExpiring?: (options: ExpiringTxnOptions) => Effect.Effect<A, F>
}

export const txn = <A, E, F>(
  store: Store<A, E, F>,
  options: ExpiringTxnOptions
): Effect.Effect<A, E | F | UpgradeUnfinished> =>
  Expiry.isAbsentFrom(options)
    ? store.txn(options)
    : (store.txnExpiring?.(options) ?? Effect.fail(new UpgradeUnfinished({ expiry: "store" })))

type Written = { readonly revision: Revision }
type Put<E> = (
  key: Uint8Array,
  value: Uint8Array,
  options?: PutOptions
) => Effect.Effect<Written, E>

export const put = <E>(
  store: Store<Written, unknown, unknown> & { readonly put: Put<E> },
  [key, value]: readonly [Uint8Array, Uint8Array],
  options: (LifetimeOptions & WriteOptions) | undefined
): Effect.Effect<Written, E | ExpiryFailure> =>
  Effect.suspend((): Effect.Effect<Written, E | ExpiryFailure> => {
    const { session } = OptionArguments.of("put", options, OptionArguments.expiringPut)
    const expiry = expiryOf(options)
    if (expiry === undefined) return store.put(key, value, options)
    const onSuccess = [{ _tag: "ExpiringPut", key, value, expiry } as const]
    const result = txn(store, { compares: [], onSuccess, onFailure: [], session })
    // A transaction of one put reads nothing, and can exceed only the limits of a put.
    return Effect.map(result as Effect.Effect<Written, E | ExpiryFailure>, ({ revision }) => ({
      revision
    }))
  })
