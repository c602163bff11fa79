/** The wait for a rewrite, through a node that lags behind the leader. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import type { LogIndex } from "../../../src/domain/Ids.ts"
import type { Client } from "../../../src/layers/procedures/ProcedureClient.ts"
import * as RewriteWait from "../../../src/layers/procedures/RewriteWait.ts"

const earlier = { keyId: 1, begunIndex: 5, endedIndex: 9 }
const running = { keyId: 2, begunIndex: 20, endedIndex: 0 }
const ended = { ...running, endedIndex: 30 }

/** Waits for the rewrite of index 20. The node answers with these statuses, and repeats the last one. */
const waitWith = (...statuses: ReadonlyArray<object | undefined>) =>
  Effect.gen(function* () {
    let readCount = 0
    const encryptionStatus = Effect.sync(() => ({
      rewrite: statuses[Math.min(readCount++, statuses.length - 1)]
    }))
    const client = {
      encryptionStatus,
      encryptionSurvey: Effect.succeed([]),
      deadlineMillis: 5_000
    } as unknown as Client
    const reported: Array<object> = []
    const wait = RewriteWait.run(client, 20 as LogIndex, ({ status }) =>
      Effect.sync(() => void reported.push(status))
    )
    const fiber = yield* Effect.forkChild(Effect.result(wait))
    while (fiber.pollUnsafe() === undefined) yield* TestClock.adjust(100)
    return { result: yield* Fiber.join(fiber), reported, readCount }
  })

describe("the wait for a rewrite (the re-encryption of stored values)", () => {
  it.effect("continues while a lagging node still reports that an earlier rewrite has ended", () =>
    Effect.gen(function* () {
      const { reported, result } = yield* waitWith(undefined, earlier, running, ended)
      expect(result).toMatchObject({ success: ended })
      expect(reported).toEqual([running])
    })
  )

  it.effect("succeeds if a later rewrite replaces the awaited rewrite and finishes", () =>
    Effect.gen(function* () {
      const later = { keyId: 3, begunIndex: 25, endedIndex: 40 }
      expect((yield* waitWith(running, later)).result).toMatchObject({ success: later })
    })
  )

  it.effect(
    "pauses between status polls, and fails with RewriteNotSeen at the deadline if the node never reports the rewrite",
    () =>
      Effect.gen(function* () {
        const { readCount, result } = yield* waitWith(earlier)
        expect(result).toMatchObject({ failure: { _tag: "RewriteNotSeen", begunIndex: 20 } })
        expect(readCount).toBeLessThan(20)
      })
  )
})
