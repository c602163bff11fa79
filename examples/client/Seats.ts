/**
 * Several agencies sell seats concurrently, and no seat is sold twice.
 *
 * This code depends only on `KvStore`, so it runs unchanged in a program that embeds a node.
 */
import * as Effect from "effect/Effect"
import { KvStore } from "../../src/client.ts"

const keyOf = (seat: number) => Buffer.from(`seat/${String(seat).padStart(3, "0")}`)

/** Takes the seat if it is free. The write is applied once, even if the client has to resend it. */
const take = Effect.fnUntraced(function* (seat: number, agency: string) {
  const store = yield* KvStore
  const key = keyOf(seat)
  const { succeeded } = yield* store.txn({
    compares: [{ _tag: "Exists", key, exists: false }],
    onSuccess: [{ _tag: "Put", key, value: Buffer.from(agency) }],
    onFailure: []
  })
  return succeeded
})

/** Tries to take every seat, and returns the number that this agency got. */
export const sell = Effect.fnUntraced(function* (agency: string, seatCount: number) {
  let soldCount = 0
  for (let seat = 1; seat <= seatCount; seat++) {
    if (yield* take(seat, agency)) soldCount += 1
  }
  return soldCount
})
