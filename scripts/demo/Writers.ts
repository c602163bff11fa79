/**
 * Clients that write continuously through all nodes, and the record of the responses.
 *
 * Each client is a `SealogClient`, which retries a write until it is answered. A write counts as acknowledged
 * only after its answer has arrived. Every other outcome, of any kind, is counted as an error.
 */
import { randomBytes } from "node:crypto"
import { performance } from "node:perf_hooks"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as FailureMeaning from "../../src/domain/server/api/FailureMeaning.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"

export interface Acknowledged {
  readonly key: string
  readonly value: string
  readonly revision: number
  /** When the request was sent and when it was answered, in milliseconds on this process's clock. */
  readonly sentAt: number
  readonly answeredAt: number
}

/** The cutover as its caller saw it. */
export interface Interval {
  readonly askedAt: number
  readonly answeredAt: number
}

/** The prefix of every key that these clients write. */
export const prefix = "client-"

/** The pause between two writes of a client. The demo shows that nothing fails, not peak throughput. */
const pauseMillis = 20

export class Ledger {
  readonly acknowledged: Array<Acknowledged> = []
  /** Counts the errors that reached a caller after all retries, by tag. */
  readonly errors = new Map<string, number>()
  /** Every value sent from now on contains this mark, so that the disk can be searched for it. */
  mark = ""
  isOver = false
  private waiting: Array<{ readonly isDue: () => boolean; readonly resume: () => void }> = []

  add(write: Acknowledged) {
    this.acknowledged.push(write)
    const due = this.waiting.filter(({ isDue }) => isDue())
    this.waiting = this.waiting.filter((waiter) => !due.includes(waiter))
    for (const { resume } of due) resume()
  }

  fail(error: string) {
    this.errors.set(error, (this.errors.get(error) ?? 0) + 1)
  }

  /** Returns once `isDue` holds after some acknowledgement. */
  until(isDue: () => boolean) {
    return Effect.callback<void>((resume) => {
      if (isDue()) return resume(Effect.void)
      this.waiting.push({ isDue, resume: () => resume(Effect.void) })
    })
  }

  /** Returns once `count` more writes have been acknowledged. */
  more(count: number) {
    const start = this.acknowledged.length
    return this.until(() => this.acknowledged.length - start >= count)
  }

  get clientErrors(): number {
    return [...this.errors.values()].reduce((sum, count) => sum + count, 0)
  }

  /** The number of failed writes that may or may not have been applied. */
  get unanswered(): number {
    const open = [...this.errors].filter(([_tag]) => FailureMeaning.isOutcomeUnknown({ _tag }))
    return open.reduce((sum, [, count]) => sum + count, 0)
  }

  /** The write that waited longest for its acknowledgement. */
  get slowest(): Pick<Acknowledged, "sentAt" | "answeredAt"> {
    const none = { sentAt: 0, answeredAt: 0 }
    return this.acknowledged.reduce(
      (slowest: Pick<Acknowledged, "sentAt" | "answeredAt">, write) =>
        write.answeredAt - write.sentAt > slowest.answeredAt - slowest.sentAt ? write : slowest,
      none
    )
  }

  /** Counts the writes that were acknowledged before the cutover was requested. */
  countBefore({ askedAt }: Interval) {
    return this.acknowledged.filter((write) => write.answeredAt < askedAt).length
  }

  /** Counts the writes that were sent after the cutover was answered. */
  countAfter({ answeredAt }: Interval) {
    return this.acknowledged.filter((write) => write.sentAt > answeredAt).length
  }
}

/** Runs one client, one write at a time, until `ledger.isOver`. It tries the first endpoint first. */
const client = Effect.fnUntraced(function* (
  endpoints: ReadonlyArray<Endpoint.Endpoint>,
  name: string,
  ledger: Ledger
) {
  const services = SealogClient.layer({ endpoints: endpoints.map(Endpoint.format) })
  const store = Context.get(yield* Layer.build(services), KvStore)
  for (let sequence = 0; !ledger.isOver; sequence += 1) {
    const key = `${name}/write-${sequence}`
    const value = `${key} ${ledger.mark} ${randomBytes(32).toString("hex")}`
    const sentAt = performance.now()
    const answer = yield* Effect.result(store.put(Buffer.from(key), Buffer.from(value)))
    if (answer._tag === "Success") {
      const { revision } = answer.success
      ledger.add({ key, value, revision, sentAt, answeredAt: performance.now() })
    } else {
      ledger.fail(answer.failure._tag)
    }
    yield* Effect.sleep(pauseMillis)
  }
}, Effect.scoped)

/** Spreads the clients evenly over the nodes. Returns after `ledger.isOver`, once all have their answers. */
export const run = (
  endpoints: ReadonlyArray<Endpoint.Endpoint>,
  clientCount: number,
  ledger: Ledger
) =>
  Effect.forEach(
    Array.from({ length: clientCount }, (_, number) => number),
    (number) => {
      const at = number % endpoints.length
      const ownFirst = [...endpoints.slice(at), ...endpoints.slice(0, at)]
      return Effect.catch(client(ownFirst, `${prefix}${number}`, ledger), ({ _tag }) =>
        Effect.sync(() => ledger.fail(_tag))
      )
    },
    { concurrency: "unbounded", discard: true }
  )

export interface ReadBack {
  /** Acknowledged writes that are missing. */
  readonly lost: number
  /** Writes whose stored value differs from the acknowledged value. */
  readonly wrong: number
  /** Writes that are stored at a different revision than acknowledged, or were applied more than once. */
  readonly repeated: number
  /** The revision of that node's store. */
  readonly revision: number
}

const pageRows = 500

/** Reads everything from one node's local state, and compares it with the acknowledged writes. */
export const readBack = Effect.fnUntraced(function* (
  endpoint: Endpoint.Endpoint,
  acknowledged: ReadonlyArray<Acknowledged>
) {
  const connection = yield* RpcClientSocket.connect(endpoint)
  const { revision } = yield* connection.call("AdminStatus")
  const rows = new Map<string, { readonly value: string; readonly at: ReadonlyArray<number> }>()
  const span = { _tag: "Prefix", prefix: new TextEncoder().encode(prefix) } as const
  let continuation: Uint8Array | undefined
  do {
    const page = yield* connection.range({ span, limit: pageRows, continuation, stale: true })
    for (const row of page.entries) {
      rows.set(Buffer.from(row.key).toString(), {
        value: Buffer.from(row.value).toString(),
        at: [row.createRevision, row.revision]
      })
    }
    continuation = page.continuation
  } while (continuation !== undefined)
  const count = (matches: (write: Acknowledged) => boolean) => acknowledged.filter(matches).length
  const result: ReadBack = {
    lost: count(({ key }) => !rows.has(key)),
    wrong: count(({ key, value }) => rows.has(key) && rows.get(key)?.value !== value),
    repeated: count(
      ({ key, revision }) => rows.get(key)?.at.some((at) => at !== revision) ?? false
    ),
    revision
  }
  return result
}, Effect.scoped)
