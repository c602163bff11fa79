/**
 * Clients that write until their node dies, and the check that reads all their keys back.
 *
 * Each client has its own keys and one write in flight, which creates, overwrites or deletes a key. A key
 * therefore has at most one unanswered write when the node is killed.
 */
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import * as FailureMeaning from "../../src/domain/server/api/FailureMeaning.ts"
import type { Ledger, Value } from "./Ledger.ts"

export interface LoadOptions {
  readonly endpoint: Endpoint
  readonly clientCount: number
  readonly seed: string
  readonly valueToken: string
  readonly keyToken: string
  readonly ledger: Ledger
  /** Called after each acknowledgement. */
  readonly onAcknowledged: () => void
}

/** Half of the writes create a key, 40% overwrite an existing key, and 10% delete a key. */
const nextWrite = (options: LoadOptions, keys: Array<string>, client: number, sequence: number) =>
  Effect.gen(function* () {
    const draw = yield* Random.next
    const value = `${options.valueToken}/${client}/${sequence}`
    if (keys.length === 0 || draw < 0.5) {
      const key = `${options.keyToken}/${client}/${sequence}`
      keys.push(key)
      return { key, value }
    }
    const key = keys[yield* Random.nextIntBetween(0, keys.length - 1)]!
    return { key, value: draw < 0.9 ? value : undefined }
  })

const clientOf = Effect.fnUntraced(function* (options: LoadOptions, client: number) {
  const { ledger } = options
  const connection = yield* PlainClient.connect(options.endpoint)
  const keys: Array<string> = []
  for (let sequence = 0; ; sequence += 1) {
    const { key, value } = yield* nextWrite(options, keys, client, sequence)
    const write = value === undefined ? connection.delete(key) : connection.put(key, value)
    const answer = yield* Effect.result(write)
    if (answer._tag === "Success") {
      ledger.acknowledge(key, value)
      options.onAcknowledged()
    } else if (!FailureMeaning.isOutcomeUnknown(answer.failure)) {
      ledger.refuse(key)
      yield* Effect.sleep("5 millis")
    } else {
      ledger.leaveOpen(key, value)
      return
    }
  }
}, Effect.scoped)

/** Returns when the connection of every client has ended. */
export const run = (options: LoadOptions) =>
  Effect.forEach(
    Array.from({ length: options.clientCount }, (_, client) => client),
    (client) =>
      // A client that did not connect before the kill has sent nothing.
      Effect.catchTag(clientOf(options, client), "EndpointUnreachable", () => Effect.void).pipe(
        Random.withSeed(`${options.seed}/${options.valueToken}/${client}`)
      ),
    { concurrency: "unbounded", discard: true }
  )

export interface Judgement {
  readonly lost: number
  readonly wrong: number
  /** Descriptions of the first few lost or wrong keys. */
  readonly examples: ReadonlyArray<string>
}

const examplesMax = 5

/** Reads every key that was ever written, linearizably. */
export const readBack = Effect.fnUntraced(function* (endpoint: Endpoint, ledger: Ledger) {
  const connection = yield* PlainClient.connect(endpoint)
  const counts = { right: 0, lost: 0, wrong: 0 }
  const examples: Array<string> = []
  yield* Effect.forEach(
    ledger.keys,
    Effect.fnUntraced(function* (key) {
      const entry = yield* connection.get(key)
      const value: Value = entry === undefined ? undefined : Buffer.from(entry.value).toString()
      const expected = ledger.mayBe(key)
      const verdict = ledger.judge(key, value)
      counts[verdict] += 1
      if (verdict === "right" || examples.length === examplesMax) return
      examples.push(`${verdict}: ${key} is ${value ?? "missing"}, not ${expected}`)
    }),
    { concurrency: 64, discard: true }
  )
  return { lost: counts.lost, wrong: counts.wrong, examples }
}, Effect.scoped)
