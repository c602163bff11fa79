/**
 * A client for programs without Effect: promises that reject with the same typed errors.
 *
 * What must never happen: a promise that is never settled, or a closed client that keeps its process alive.
 * Proof: `test/layers/client/PromiseClient.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Redacted from "effect/Redacted"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { NodeStatus } from "../../domain/api/AdminApi.ts"
import type { Revision } from "../../domain/Ids.ts"
import type { TxnDone } from "../../domain/kv/Result.ts"
import type { Span } from "../../domain/kv/Span.ts"
import * as Spans from "../../domain/kv/Span.ts"
import type { Compare, Operation } from "../../domain/kv/Txn.ts"
import * as Limits from "../../domain/Limits.ts"
import type { StoredValue } from "../../domain/machine/ValueStore.ts"
import type { ChangeSet } from "../../domain/watch/Change.ts"
import { type Held, Locks } from "../../services/locks/Locks.ts"
import { KvStore, type RangePage } from "../../services/requests/KvStore.ts"
import { Watch } from "../../services/requests/Watch.ts"
import * as LocksLive from "../locks/LocksLive.ts"
import * as SealogWatch from "../program/SealogWatch.ts"
import * as Calls from "./Calls.ts"
import * as ClientFailure from "./ClientFailure.ts"
import { ClientWay } from "./ClientWay.ts"
import * as SealogClient from "./SealogClient.ts"

/** Text is UTF-8. */
export type Bytes = string | Uint8Array

/** The same, with text in the place of bytes where that is handier. */
type WithText<Part> = Part extends unknown
  ? { readonly [Field in keyof Part]: Part[Field] extends Uint8Array ? Bytes : Part[Field] }
  : never

export interface ConnectOptions extends Omit<SealogClient.Options, "access"> {
  /** The content of the file that `sealog access add` has written. */
  readonly access?: string | Redacted.Redacted<string> | undefined
}

/** Ends the wait of one call. What was sent may be applied all the same. */
export interface CallOptions {
  readonly signal?: AbortSignal | undefined
}

export interface GetOptions extends CallOptions {
  /** Answers from what the node has applied, without asking a quorum. */
  readonly stale?: boolean | undefined
}

/** Keys that begin with `prefix`, or those from `from` on and before `until`; all keys without any. */
export interface RangeOptions extends GetOptions {
  readonly prefix?: Bytes | undefined
  readonly from?: Bytes | undefined
  readonly until?: Bytes | undefined
  /** Entries, 1..10,000; as many if not given. Fewer are answered where they have more than 4 MiB. */
  readonly limit?: number | undefined
  /** That of the page before. */
  readonly continuation?: Uint8Array | undefined
}

/** The same keys; one key with `key`. */
export interface WatchOptions extends Pick<RangeOptions, "prefix" | "from" | "until"> {
  readonly key?: Bytes | undefined
  /** The first revision that is told; only what is changed from now on if not given. */
  readonly revision?: Revision | undefined
}

export interface TxnOptions extends CallOptions {
  /** If all hold `onSuccess` is done, else `onFailure`. */
  readonly compares?: ReadonlyArray<WithText<Compare>> | undefined
  readonly onSuccess: ReadonlyArray<WithText<Operation>>
  readonly onFailure?: ReadonlyArray<WithText<Operation>> | undefined
}

/** Every write is applied once, however often it had to be sent. */
export interface Client extends AsyncDisposable {
  readonly put: (
    key: Bytes,
    value: Bytes,
    options?: CallOptions
  ) => Promise<{ readonly revision: Revision }>
  readonly delete: (
    key: Bytes,
    options?: CallOptions
  ) => Promise<{ readonly revision: Revision; readonly deleted: boolean }>
  /** `undefined` if there is no such key. */
  readonly get: (key: Bytes, options?: GetOptions) => Promise<StoredValue | undefined>
  /** One page; go on with its continuation, if it has one. */
  readonly range: (options?: RangeOptions) => Promise<RangePage>
  readonly txn: (options: TxnOptions) => Promise<Omit<TxnDone, "_tag">>
  /** What is changed, as it is: `for await (const { changes, revision } of client.watch({ prefix }))`. */
  readonly watch: (options?: WatchOptions) => AsyncIterable<ChangeSet>
  /**
   * Runs `use` as the only one of that name, in order of arrival. `signal` is aborted when the lock is lost;
   * this rejects then.
   */
  readonly withLock: <A>(
    name: string,
    use: (held: Held, signal: AbortSignal) => Promise<A>,
    options?: CallOptions
  ) => Promise<A>
  /** Of the node that this client talks to. */
  readonly status: (options?: CallOptions) => Promise<NodeStatus>
  /** Calls that wait are rejected. */
  readonly close: () => Promise<void>
}

/** Apart from {@link Client}, so that your implementations of that type need no further method. */
export interface SubscribingClient extends Client {
  /** Like `watch`, but resolves once it is certain that `changes` has every later write. */
  readonly subscribe: (
    options?: WatchOptions & CallOptions
  ) => Promise<{ readonly firstRevision: Revision; readonly changes: AsyncIterable<ChangeSet> }>
}

/** Rejects if no node can be reached. */
export async function connect({ access, ...options }: ConnectOptions): Promise<SubscribingClient> {
  const scope = Scope.makeUnsafe()
  const secret = typeof access === "string" ? Redacted.make(access) : access
  const built = Layer.buildWithScope(
    Layer.provideMerge(
      LocksLive.layer(),
      SealogClient.layerWithWay({ ...options, access: secret })
    ),
    scope
  )
  const context = await Effect.runPromise(
    Effect.onError(built, (cause) => Scope.close(scope, Exit.failCause(cause)))
  )
  const store = Context.get(context, KvStore)
  const { changes } = Context.get(context, Watch)
  const locks = Context.get(context, Locks)
  const { way } = Context.get(context, ClientWay)
  const status = Effect.mapError(Calls.make(way)("AdminStatus"), ClientFailure.ofQuestion)
  const run = <A, E>(call: Effect.Effect<A, E>, { signal }: CallOptions = {}): Promise<A> =>
    Effect.runPromise(call, signal === undefined ? {} : { signal })
  let closing: Promise<void> | undefined
  const close = () => (closing ??= Effect.runPromise(Scope.close(scope, Exit.void)))

  return {
    put: (key, value, call) => run(store.put(bytesOf(key), bytesOf(value)), call),
    delete: (key, call) => run(store.delete(bytesOf(key)), call),
    get: (key, { stale, ...call } = {}) => run(store.get(bytesOf(key), { stale }), call),
    range: ({ continuation, limit = Limits.rangeEntriesMax, signal, stale, ...given } = {}) =>
      run(store.range({ span: spanOf(given), limit, continuation, stale }), { signal }),
    txn: ({ compares = [], onFailure = [], onSuccess, signal }) =>
      run(
        store.txn({
          compares: compares.map(inBytes<Compare>),
          onSuccess: onSuccess.map(inBytes<Operation>),
          onFailure: onFailure.map(inBytes<Operation>)
        }),
        { signal }
      ),
    watch: (given = {}) => Stream.toAsyncIterable(changes(watchOf(given))),
    subscribe: async (given = {}) => {
      const watch = watchOf(given)
      // The cluster keeps the changes, so the caller has nothing to close until it iterates.
      const start = Effect.provideContext(Effect.scoped(SealogWatch.subscribe(watch)), context)
      const { firstRevision: from } = await run(start, given)
      return { firstRevision: from, changes: Stream.toAsyncIterable(changes({ ...watch, from })) }
    },
    withLock: (name, use, call) => run(locks.withLock(name, promised(use)), call),
    status: (call) => run(status, call),
    close,
    [Symbol.asyncDispose]: close
  }
}

/** Rejects with whatever the user's own function has thrown. */
const promised =
  <A>(use: (held: Held, signal: AbortSignal) => Promise<A>) =>
  (held: Held): Effect.Effect<A> =>
    Effect.promise((signal) => use(held, signal))

const bytesOf = (text: Bytes): Uint8Array =>
  typeof text === "string" ? new TextEncoder().encode(text) : text

const inBytes = <Part extends Compare | Operation>(part: WithText<Part>): Part => {
  const { key, value } = part as { readonly key: Bytes; readonly value?: Bytes }
  const given = { ...part, key: bytesOf(key) }
  return (value === undefined ? given : { ...given, value: bytesOf(value) }) as unknown as Part
}

const watchOf = ({ key, revision, ...given }: WatchOptions) => ({
  span: key === undefined ? spanOf(given) : Spans.only(bytesOf(key)),
  from: revision
})

const spanOf = ({ from, prefix, until }: Pick<RangeOptions, "from" | "prefix" | "until">): Span =>
  from === undefined && until === undefined
    ? { _tag: "Prefix", prefix: bytesOf(prefix ?? "") }
    : {
        _tag: "Between",
        from: bytesOf(from ?? ""),
        until: until === undefined ? undefined : bytesOf(until)
      }
