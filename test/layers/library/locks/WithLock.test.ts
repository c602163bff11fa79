/** SPEC §23: locks in a pipe, locks that do not wait, and leases that last as long as a scope. */
import { describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as References from "effect/References"
import * as Tracer from "effect/Tracer"
import * as TestClock from "effect/testing/TestClock"
import { Kv, Leases, SealogLeases, SealogLocks } from "../../../../src/index.ts"
import { quietNode } from "../../../support/QuietNode.ts"

/** The locks of one more process. */
const anotherProcess = Layer.build(Layer.fresh(SealogLocks.layer()))
const fencing = SealogLocks.Holding.useSync((held) => held.fencing)
const tryLock = SealogLocks.withLockIfAvailable(fencing, "job")

describe("withLockIfAvailable", () => {
  it.effect(
    "skips its work if the lock is already held, and does not stay in the lock's queue",
    () =>
      Effect.gen(function* () {
        const [holder, other] = [yield* anotherProcess, yield* anotherProcess]
        const tries = Effect.forEach([holder, other], (locks) => Effect.provide(tryLock, locks))
        const [first, results] = yield* Effect.all([fencing, tries]).pipe(
          SealogLocks.withLock("job"),
          Effect.provide(holder)
        )
        expect(results).toEqual([Option.none(), Option.none()])
        // This call would wait forever behind a place that a skipped call has left in the line.
        const second = yield* Effect.provide(SealogLocks.withLock(fencing, "job"), other)
        expect(second).toBeGreaterThan(first)
        expect(Option.getOrThrow(yield* Effect.provide(tryLock, other))).toBeGreaterThan(second)
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect("runs the work of exactly one of several simultaneous callers", () =>
    Effect.gen(function* () {
      const processes = yield* Effect.replicateEffect(anotherProcess, 3)
      const othersEnded = yield* Deferred.make<void>()
      let skippedCount = 0
      const call = Deferred.await(othersEnded).pipe(
        SealogLocks.withLockIfAvailable("job"),
        Effect.tap(() =>
          ++skippedCount === 5 ? Deferred.succeed(othersEnded, undefined) : Effect.void
        )
      )
      const results = yield* Effect.forEach(
        [...processes, ...processes],
        (locks) => Effect.provide(call, locks),
        {
          concurrency: "unbounded"
        }
      )
      expect(results.filter(Option.isSome)).toHaveLength(1)
    }).pipe(Effect.provide(quietNode()))
  )

  it.effect("still acquires a free lock after the program's previous lease was revoked", () =>
    Effect.gen(function* () {
      const attempt = Effect.provide(tryLock, yield* anotherProcess)
      yield* attempt
      const { list, revoke } = yield* Leases
      yield* Effect.forEach(yield* list, ({ leaseId }) => revoke(leaseId))
      expect(Option.isSome(yield* attempt)).toBe(true)
    }).pipe(Effect.provide(quietNode()))
  )
})

it.effect(
  "waiting for a lock creates a tracing span, which ends before the locked work starts and does not record the lock's name",
  () =>
    Effect.gen(function* () {
      const spans: Array<Tracer.NativeSpan> = []
      const tracer = Tracer.make({
        span: (options) => spans[spans.push(new Tracer.NativeSpan(options)) - 1]!
      })
      const waits = yield* Effect.sync(() =>
        spans
          .filter(({ name }) => name === "Locks.wait")
          .map((span) => [span.status._tag, span.attributes.size])
      ).pipe(
        SealogLocks.withLock("job"),
        Effect.provide(yield* anotherProcess),
        Effect.withTracer(tracer)
      )
      expect(waits).toEqual([["Ended", 0]])
    }).pipe(Effect.provide(quietNode()))
)

describe("SealogLeases.keep", () => {
  it.effect(
    "keeps the lease's keys alive beyond the TTL, and removes them when the scope closes",
    () =>
      Effect.gen(function* () {
        yield* Effect.scoped(
          Effect.gen(function* () {
            const { leaseId } = yield* SealogLeases.keep("3 seconds")
            yield* Kv.put("here", "yes", { lease: leaseId })
            for (let step = 0; step < 20; step++) {
              yield* TestClock.adjust(500)
              expect(yield* Kv.getText("here")).toBe("yes")
            }
          })
        )
        expect(yield* Kv.getText("here")).toBeUndefined()
      }).pipe(Effect.provide(quietNode()))
  )

  it.effect(
    "completes `lost` when the lease is revoked, and refuses a TTL that is out of range",
    () =>
      Effect.gen(function* () {
        const { leaseId, lost } = yield* SealogLeases.keep("3 seconds")
        const waiting = yield* Effect.forkChild(lost)
        yield* (yield* Leases).revoke(leaseId)
        yield* TestClock.adjust("3 seconds")
        yield* Fiber.join(waiting)
        for (const ttl of ["1 millis", Number.POSITIVE_INFINITY] as const) {
          expect((yield* Effect.flip(SealogLeases.keep(ttl)))._tag).toBe("LeaseTimeOutOfRange")
        }
      }).pipe(
        Effect.provide(quietNode()),
        Effect.provideService(References.MinimumLogLevel, "None")
      )
  )
})
