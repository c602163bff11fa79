/**
 * The clients of an episode: each asks one thing after the other, and has it recorded.
 *
 * Every value is written once in an episode, so a read tells which write it saw. Every second client is a
 * `SealogClient`, which writes with sessions and repeats a call until it is answered. The others ask a random
 * node once, and may not know what became of a write.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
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
  /** What keys and values begin with from now on; nothing if left out. */
  readonly marks?: (() => Marks) | undefined
}

export interface Marks {
  readonly key: string
  readonly value: string
}

const unmarked: Marks = { key: "", value: "" }

export const clientCount = 8
export const keys: ReadonlyArray<string> = Array.from({ length: 16 }, (_, at) => `key-${at}`)
/** Between two calls of a client: 8 of them are enough for any machine. */
const pauseMillis = 4
/** After a refusal: where nothing works, nothing is gained by haste. */
const refusedPauseMillis = 30
/** How long a client with sessions repeats one call. */
const sessionMillis = 12_000
/** Then the program begins again, with the nodes that there are by then. */
const callsPerClient = 200

const puts = (...pairs: ReadonlyArray<{ readonly key: string; readonly value: string }>) =>
  pairs.map(({ key, value }): KvModel.Input => ({ _tag: "Put", key, value }))

/**
 * Returns when the client has had the answer, or its time was over, of the last thing it asked for: all
 * keys that it may have written.
 */
export const run = Effect.fnUntraced(function* (id: number, options: Options) {
  const { isOver, recorder } = options
  const isInSession = id % 2 === 1
  const name = `${isInSession ? "session" : "plain"}-${id}`
  const asker = new Asker(name, isInSession, options)
  const program = Effect.gen(function* () {
    const store = yield* isInSession ? repeating(options) : askingOnce(options)
    for (let count = 0; count < callsPerClient && !isOver(); count++) {
      const { answer } = yield* asker.next(store)
      yield* Effect.sleep(answer === undefined ? refusedPauseMillis : pauseMillis)
    }
  }).pipe(
    Effect.scoped,
    ServiceClient.ridingOut((failure) => recorder.rodeOut(name, failure)),
    // No node could be reached.
    Effect.catch(() => Effect.sleep(refusedPauseMillis))
  )
  while (!isOver()) yield* program
  return asker.keys
})

interface Store extends Calls.Reading, Calls.Writing {}

/** One attempt at a random node for each call. */
const askingOnce = ({ endpoints, numbers }: Options) =>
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

/** As programs do it, of all nodes that there are now; it begins with any of them. */
const repeating = ({ endpoints, numbers }: Options) => {
  const all = endpoints()
  const first = numbers.below(all.length)
  const client = ServiceClient.make([...all.slice(first), ...all.slice(0, first)], sessionMillis)
  return Effect.map(client, (services): Store => Calls.ofStore(Context.get(services, KvStore)))
}

/** Mutable: what one client asks for, one call after the other. */
class Asker {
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

  /** All that it may have written. */
  get keys(): ReadonlyArray<string> {
    const shared = [...this.usedMarks].flatMap((mark) => keys.map((key) => mark + key))
    return [...shared, ...this.chain.keys]
  }

  next(store: Store) {
    const { marks = () => unmarked, numbers } = this.options
    this.callCount += 1
    const mark = marks()
    const value = `${mark.value}${this.name}.${this.callCount}`
    const own = keys.map((key) => mark.key + key)
    const key = own[numbers.below(own.length)]!
    this.usedMarks.add(mark.key)
    const choice = numbers.below(100)
    if (choice < 40) return this.run([], Calls.get(store, key))
    if (choice < 45) return this.run([], Calls.scan(store, `${mark.key}key-`, own))
    if (choice < 72) return this.run(puts({ key, value }), Calls.put(store, key, value))
    if (choice < 80) return this.run([{ _tag: "Delete", key }], Calls.remove(store, key))
    if (choice < 86) {
      const create: Calls.PutIf = { _tag: "PutIf", key, value, revision: 0 }
      return this.run([create], Calls.putIf(store, create))
    }
    if (choice < 92 || !this.isInSession) {
      const other = own[(own.indexOf(key) + 1 + numbers.below(own.length - 1)) % own.length]!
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

/** Mutable: a key that one client alone writes; another one once it does not know what is there. */
class Chain {
  /** The last one is in use. */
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
