/**
 * The clients of an episode. Each makes one call at a time and records it.
 *
 * Every value is unique within an episode, so a read identifies the write that it saw. Half of the clients
 * are `SealogClient`s, which write in sessions and retry a call until it is answered. The others send each
 * call once to a random node, so the outcome of their writes can be unknown.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import type * as KvModel from "../linearizability/KvModel.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"
import * as Calls from "./Calls.ts"
import type { Answer } from "./History.ts"
import * as NodeWay from "./NodeWay.ts"
import type { Recorder } from "./Recorder.ts"
import * as ServiceClient from "./ServiceClient.ts"

export interface Options {
  readonly recorder: Recorder
  readonly numbers: SeededNumbers
  readonly endpoints: () => ReadonlyArray<Endpoint>
  readonly isOver: () => boolean
  /** Returns the current prefixes for keys and values. Default: no prefixes. */
  readonly marks?: (() => Marks) | undefined
}

export interface Marks {
  readonly key: string
  readonly value: string
}

const unmarked: Marks = { key: "", value: "" }

export const clientCount = 8
export const keys: ReadonlyArray<string> = Array.from({ length: 16 }, (_, at) => `key-${at}`)
/** The pause between two calls of a client. Eight clients at this rate load any machine enough. */
const pauseMillis = 4
/** The pause after a failed call: fast retries gain nothing while the cluster is down. */
const refusedPauseMillis = 30
/** How long a client with a session retries one call. */
const sessionMillis = 12_000
/** After this many calls the client is recreated with the current list of nodes. */
const callsPerClient = 200

const puts = (...pairs: ReadonlyArray<{ readonly key: string; readonly value: string }>) =>
  pairs.map(({ key, value }): KvModel.Input => ({ _tag: "Put", key, value }))

/**
 * Runs one client until `isOver` is true and its last call has been answered or has timed out. Returns
 * every key that the client may have written.
 */
export const run = Effect.fnUntraced(function* (id: number, options: Options) {
  const { isOver, recorder } = options
  const isInSession = id % 2 === 1
  const name = `${isInSession ? "session" : "plain"}-${id}`
  const workload = new Workload(name, isInSession, options)
  const program = Effect.gen(function* () {
    const store = yield* isInSession ? retryingStore(options) : singleAttemptStore(options)
    for (let count = 0; count < callsPerClient && !isOver(); count++) {
      const { answer } = yield* workload.next(store)
      yield* Effect.sleep(answer === undefined ? refusedPauseMillis : pauseMillis)
    }
  }).pipe(
    Effect.scoped,
    ServiceClient.ridingOut((failure) => recorder.rodeOut(name, failure)),
    // No node could be reached.
    Effect.catch(() => Effect.sleep(refusedPauseMillis))
  )
  while (!isOver()) yield* program
  return workload.keys
})

interface Store extends Calls.Reading, Calls.Writing {}

/** Returns a store that sends each call once, to a random node. */
const singleAttemptStore = ({ endpoints, numbers }: Options) =>
  Effect.map(
    NodeWay.make({ endpoints, below: numbers.below }),
    ({ call }): Store => ({
      get: (key) => call((client) => client.get(key)),
      range: (options) => call((client) => client.range(options)),
      put: (key, value) => call((client) => client.put(key, value)),
      delete: (key) => call((client) => client.delete(key)),
      txn: (txn) => call((client) => client.txn(txn))
    })
  )

/** Returns a `SealogClient` store for all current nodes, starting with a random node. */
const retryingStore = ({ endpoints, numbers }: Options) => {
  const all = endpoints()
  const first = numbers.below(all.length)
  const client = ServiceClient.make([...all.slice(first), ...all.slice(0, first)], sessionMillis)
  return Effect.map(client, (services): Store => Calls.ofStore(Context.get(services, KvStore)))
}

/** Mutable: chooses and runs the calls of one client. */
class Workload {
  private readonly name: string
  private readonly isInSession: boolean
  private readonly options: Options
  private readonly chain: Chain
  private readonly usedMarks = new Set<string>()
  private callCount = 0

  constructor(name: string, isInSession: boolean, options: Options) {
    this.name = name
    this.isInSession = isInSession
    this.options = options
    this.chain = new Chain(name)
  }

  /** Every key that this client may have written. */
  get keys(): ReadonlyArray<string> {
    const shared = [...this.usedMarks].flatMap((mark) => keys.map((key) => mark + key))
    return [...shared, ...this.chain.keys]
  }

  next(store: Store) {
    const { marks = () => unmarked, numbers } = this.options
    this.callCount += 1
    const mark = marks()
    const value = `${mark.value}${this.name}.${this.callCount}`
    const markedKeys = keys.map((key) => mark.key + key)
    const key = markedKeys[numbers.below(markedKeys.length)]!
    this.usedMarks.add(mark.key)
    const choice = numbers.below(100)
    if (choice < 40) return this.run([], Calls.get(store, key))
    if (choice < 45) return this.run([], Calls.scan(store, `${mark.key}key-`, markedKeys))
    if (choice < 72) return this.run(puts({ key, value }), Calls.put(store, key, value))
    if (choice < 80) return this.run([{ _tag: "Delete", key }], Calls.remove(store, key))
    if (choice < 86) {
      const create: Calls.PutIf = { _tag: "PutIf", key, value, revision: 0 }
      return this.run([create], Calls.putIf(store, create))
    }
    if (choice < 92 || !this.isInSession) {
      const other =
        markedKeys[
          (markedKeys.indexOf(key) + 1 + numbers.below(markedKeys.length - 1)) % markedKeys.length
        ]!
      const pairs = [
        { key, value },
        { key: other, value: `${value}+` }
      ]
      return this.run(puts(...pairs), Calls.putAll(store, pairs))
    }
    return this.chain.advance(mark.key, value, (chainKey, from) =>
      this.run(puts({ key: chainKey, value }), Calls.advance(store, chainKey, { from, to: value }))
    )
  }

  private run<E extends { readonly _tag: string; readonly message: string }>(
    writes: ReadonlyArray<KvModel.Input>,
    call: Effect.Effect<Answer, E>
  ) {
    const isInSession = this.isInSession && writes.length > 0
    return this.options.recorder.run({ client: this.name, writes, isInSession }, call)
  }
}

/** Mutable: a key that only one client writes. After an unknown outcome the client takes a new key. */
class Chain {
  /** The last key is the current one. */
  readonly keys: Array<string> = []
  private mark: string | undefined
  private last: string | undefined
  private readonly client: string

  constructor(client: string) {
    this.client = client
  }

  advance<A extends { readonly answer: unknown; readonly isUnknown: boolean }>(
    mark: string,
    to: string,
    call: (key: string, from: string | undefined) => Effect.Effect<A>
  ): Effect.Effect<A> {
    if (mark !== this.mark) this.begin(mark)
    return Effect.tap(call(this.keys.at(-1)!, this.last), ({ answer, isUnknown }) =>
      Effect.sync(() => {
        if (answer !== undefined) this.last = to
        if (isUnknown) this.begin(mark)
      })
    )
  }

  private begin(mark: string): void {
    this.keys.push(`${mark}chain-${this.client}-${this.keys.length + 1}`)
    this.mark = mark
    this.last = undefined
  }
}
