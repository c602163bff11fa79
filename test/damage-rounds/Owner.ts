/**
 * The only client of the keys under one prefix. It makes one call at a time, and its session applies each
 * write once. So it knows the exact answer to every call, including the revisions.
 */
import * as Effect from "effect/Effect"
import type { Client } from "../../scripts/processes/PlainClient.ts"
import type { Revision } from "../../src/domain/Ids.ts"
import type { StoredValue } from "../../src/domain/store/machine/ValueStore.ts"
import type { KvStore } from "../../src/services/store/KvStore.ts"
import type { SeededNumbers } from "../support/SeededNumbers.ts"

const keyCount = 300

export interface Parts {
  readonly prefix: string
  readonly store: KvStore["Service"]
  readonly numbers: SeededNumbers
  readonly onWrong: (text: string) => void
}

const textOf = (stored: StoredValue | undefined): string =>
  stored ? `${stored.createRevision}/${stored.revision} ${Buffer.from(stored.value)}` : "nothing"

export class Owner {
  writeCount = 0
  readCount = 0
  private readonly parts: Parts
  private readonly keys: ReadonlyArray<string>
  private readonly expected = new Map<string, StoredValue>()
  private revision = 0 as Revision

  constructor(parts: Parts) {
    this.parts = parts
    this.keys = Array.from({ length: keyCount }, (_, at) => `${parts.prefix}${1_000 + at}`)
  }

  get fill(): Effect.Effect<void, Error> {
    return Effect.forEach(this.keys, (key) => this.put(key), { concurrency: 100, discard: true })
  }

  /** Writes one key, and reads another at the member. The member may be down. */
  step(member: Client): Effect.Effect<void, Error> {
    return Effect.suspend(() => {
      const { below } = this.parts.numbers
      const [key, other] = [this.keys[below(keyCount)]!, this.keys[below(keyCount)]!]
      const write = [this.put, this.put, this.swap, this.remove][below(4)]!.call(this, key)
      return Effect.andThen(write, () =>
        Effect.ignore(Effect.timeout(this.get(member, other), 500))
      )
    })
  }

  /** Reads all keys from the member's own state. */
  readAll(member: Client): Effect.Effect<void, Error> {
    return Effect.gen({ self: this }, function* () {
      const span = { _tag: "Prefix", prefix: Buffer.from(this.parts.prefix) } as const
      const query = { span, limit: 2 * keyCount, stale: true }
      const { entries, revision } = yield* member.range(query)
      if (revision < this.revision) return yield* Effect.fail(new Error("the member lags behind"))
      const found = new Map(entries.map((entry) => [Buffer.from(entry.key).toString(), entry]))
      if (found.size < entries.length) this.parts.onWrong("a range has a key twice")
      for (const key of new Set([...this.keys, ...found.keys()]))
        this.judge("a range", key, found.get(key))
    })
  }

  private get(member: Client, key: string): Effect.Effect<void, Error> {
    return Effect.map(member.get(key), (found) => this.judge("a get", key, found))
  }

  private put(key: string): Effect.Effect<void, Error> {
    const value = this.nextValue()
    return Effect.map(this.parts.store.put(Buffer.from(key), value), ({ revision }) =>
      this.wrote(key, value, revision)
    )
  }

  /** Makes every member decide on its stored row. */
  private swap(name: string): Effect.Effect<void, Error> {
    const [key, value, before] = [Buffer.from(name), this.nextValue(), this.expected.get(name)]
    if (before === undefined) return this.put(name)
    const swapping = this.parts.store.txn({
      compares: [{ _tag: "Value", key, operator: "equal", value: before.value }],
      onSuccess: [{ _tag: "Put", key, value }],
      onFailure: []
    })
    return Effect.map(swapping, ({ revision, succeeded }) =>
      succeeded
        ? this.wrote(name, value, revision)
        : this.parts.onWrong(`a true condition on ${name} failed`)
    )
  }

  private remove(key: string): Effect.Effect<void, Error> {
    return Effect.map(this.parts.store.delete(Buffer.from(key)), ({ deleted, revision }) => {
      if (deleted !== this.expected.has(key))
        this.parts.onWrong(`a delete of ${key} returned ${deleted}`)
      this.wrote(key, undefined, revision)
    })
  }

  /** A few values need pages of their own. */
  private nextValue(): Buffer {
    const { below } = this.parts.numbers
    return Buffer.alloc(below(150) === 0 ? 6_000 : 20 + below(80), `value ${below(1e9)} `)
  }

  private wrote(key: string, value: Buffer | undefined, revision: Revision): void {
    const createRevision = this.expected.get(key)?.createRevision ?? revision
    if (value === undefined) this.expected.delete(key)
    else this.expected.set(key, { value, revision, createRevision })
    if (revision > this.revision) this.revision = revision
    this.writeCount += 1
  }

  private judge(call: string, key: string, found: StoredValue | undefined): void {
    const [actual, expected] = [textOf(found), textOf(this.expected.get(key))]
    this.readCount += 1
    if (actual === expected) return
    this.parts.onWrong(
      `${call} returned ${actual.slice(0, 30)} for ${key}, not ${expected.slice(0, 30)}`
    )
  }
}
