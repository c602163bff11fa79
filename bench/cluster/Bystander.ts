/**
 * The program that a burst of `Neighbours` may disturb. Between the lines `start` and `stop`, it holds a lock
 * and reads a key again and again. Its argument is an endpoint.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import { Kv, Locks, SealogClient, SealogLocks } from "../../src/client.ts"
import * as AskedProcess from "../AskedProcess.ts"
import { below } from "./Callers.ts"

export interface Reads {
  readonly p99Millis: number
  readonly longestMillis: number
  readonly lostLocks: number
  readonly errors: number
}

let isOver = false

const read = Effect.gen(function* () {
  const millis: Array<number> = []
  let errors = 0
  while (!isOver) {
    const sentAt = performance.now()
    if (yield* Effect.isFailure(Kv.get("config"))) errors += 1
    millis.push(performance.now() - sentAt)
    yield* Effect.sleep(5)
  }
  millis.sort((a, b) => a - b)
  return { p99Millis: below(millis, 0.99), longestMillis: below(millis, 1), errors }
})

/** The reads go on if the lock is lost. */
const standBy = Effect.gen(function* () {
  const reading = yield* Effect.forkChild(read)
  const held = yield* Effect.result(
    Locks.use(({ withLock }) => withLock("job", () => Fiber.await(reading)))
  )
  const reads: Reads = {
    ...(yield* Fiber.join(reading)),
    lostLocks: Result.isFailure(held) ? 1 : 0
  }
  return reads
}).pipe(Effect.provide(SealogLocks.layer({ ttl: "5 seconds" })))

let standing: Fiber.Fiber<Reads> | undefined

const answerTo = Effect.fnUntraced(function* (line: string) {
  isOver = line === "stop"
  if (isOver) return yield* Fiber.join(standing!)
  standing = yield* Effect.forkDetach(standBy)
  return {}
})

await Effect.flatMap(Kv.put("config", "1"), () => AskedProcess.serve(answerTo)).pipe(
  Effect.provide(SealogClient.layer({ endpoints: [process.argv[2]!] })),
  Effect.runPromise
)
