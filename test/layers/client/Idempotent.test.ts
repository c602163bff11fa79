/** Which requests the command retries when their outcome is unknown, and which it never retries. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import {
  CutoverInFlight,
  CutoverOutcomeUnknown,
  DrainTimedOut,
  StorageEnvelopeNotEnabled
} from "../../../src/domain/encryption/Errors.ts"
import {
  LeaderNotReady,
  NodeStopped,
  NotLeader
} from "../../../src/domain/replication/engine/Errors.ts"
import { ConnectionLost, EndpointUnreachable } from "../../../src/domain/server/api/Errors.ts"
import * as RpcIdempotent from "../../../src/layers/client/Idempotent.ts"
import { start } from "../../support/Fibers.ts"

type Refusal =
  | ConnectionLost
  | CutoverInFlight
  | CutoverOutcomeUnknown
  | DrainTimedOut
  | EndpointUnreachable
  | LeaderNotReady
  | NodeStopped
  | NotLeader
  | StorageEnvelopeNotEnabled

const endpoint = "127.0.0.1:7"
const lost = new ConnectionLost({ endpoint, cause: "it was closed" })

/** Fails with `refusals` in order. Then it fails with `endsWith` forever, or succeeds if that is absent. */
const scripted = (refusals: ReadonlyArray<Refusal>, endsWith?: Refusal) => {
  const script = {
    askedCount: 0,
    request: Effect.succeed("done") as Effect.Effect<string, Refusal>
  }
  script.request = Effect.suspend(() => {
    const refusal = refusals[script.askedCount] ?? endsWith
    script.askedCount += 1
    return refusal === undefined ? Effect.succeed("done") : Effect.fail(refusal)
  })
  return script
}

const answered = <A, E>(asking: Effect.Effect<A, E>) =>
  Effect.gen(function* () {
    const fiber = yield* start(Effect.result(asking))
    while (fiber.pollUnsafe() === undefined) yield* TestClock.adjust(100)
    return yield* Fiber.join(fiber)
  })

describe("an idempotent request", () => {
  it.effect("is retried until its outcome is known", () =>
    Effect.gen(function* () {
      const script = scripted([
        new CutoverOutcomeUnknown({}),
        new NotLeader({ leader: undefined }),
        new LeaderNotReady({ awaits: "noop" }),
        new CutoverInFlight({}),
        lost,
        new EndpointUnreachable({ endpoint, cause: "ECONNREFUSED" }),
        new NodeStopped({ reason: "it is shutting down" })
      ])
      expect(yield* answered(RpcIdempotent.ask(script.request))).toMatchObject({ success: "done" })
      expect(script.askedCount).toBe(8)
    })
  )

  it.effect(
    "is not retried once a node definitely refuses it, even if an earlier attempt had an unknown outcome",
    () =>
      Effect.gen(function* () {
        const first = scripted([new StorageEnvelopeNotEnabled({})])
        expect(yield* answered(RpcIdempotent.ask(first.request))).toMatchObject({
          failure: { _tag: "StorageEnvelopeNotEnabled" }
        })
        expect(first.askedCount).toBe(1)
        // The next leader applies all surviving entries before it rejects (SPEC §13), so none survived.
        const later = scripted([lost, new DrainTimedOut({ timeoutMillis: 5 })])
        expect(yield* answered(RpcIdempotent.ask(later.request))).toMatchObject({
          failure: { _tag: "DrainTimedOut" }
        })
        expect(later.askedCount).toBe(2)
      })
  )

  it.effect(
    "fails at its deadline, and reports an unknown outcome only if one of its attempts had an unknown outcome",
    () =>
      Effect.gen(function* () {
        const none = new NotLeader({ leader: undefined })
        const open = scripted([new CutoverOutcomeUnknown({})], none)
        expect(
          yield* answered(RpcIdempotent.ask(open.request, { deadlineMillis: 5_000 }))
        ).toMatchObject({ failure: { _tag: "CutoverOutcomeUnknown" } })
        expect(open.askedCount).toBeGreaterThan(5)
        const refused = scripted([], none)
        expect(
          yield* answered(RpcIdempotent.ask(refused.request, { deadlineMillis: 5_000 }))
        ).toMatchObject({ failure: { _tag: "NotLeader" } })
      })
  )
})
