/** Checks each row of the failure table against the predicates and the types that they narrow to. */
import * as Effect from "effect/Effect"
import { describe, expect, expectTypeOf, it } from "vitest"
import {
  ProposalTimedOut,
  type SpaceLow
} from "../../../../src/domain/replication/engine/Errors.ts"
import * as Failure from "../../../../src/domain/server/api/Failure.ts"
import {
  type Meaning,
  meanings,
  type Tag
} from "../../../../src/domain/server/api/FailureMeaning.ts"
import type { KeyEmpty } from "../../../../src/domain/store/kv/Errors.ts"
import type * as Public from "../../../../src/index.ts"

const rows: ReadonlyArray<readonly [tag: string, meaning: Meaning]> = Object.entries(meanings)

/** Written by hand, so that this test fails if a failure moves to another family. */
const open = `ConnectionLost NodeStopped ProposalTimedOut RequestDied WriteOutcomeUnknown LeaderLost
  SequenceForgotten SessionUnknown CutoverOutcomeUnknown RotationOutcomeUnknown LeadershipTransferFailed
  MembershipOutcomeUnknown`.split(/\s+/)
const repeatable = `EndpointUnreachable NotLeader LeaderNotReady ProposalSuperseded TooManyProposals
  CutoverInFlight`.split(/\s+/)

const familiesOf = (failure: unknown) => [
  ...(Failure.isOpen(failure) ? ["open"] : []),
  ...(Failure.mayRepeat(failure) ? ["repeatable"] : []),
  ...(Failure.isRefused(failure) ? ["refused"] : [])
]

describe("classifying errors as `open` (outcome unknown), `repeatable` or `refused`", () => {
  it.each(rows)(
    "puts the error %s in exactly the one class that its row in the table of errors implies",
    (_tag, { passes, write }) => {
      const expected = write !== "none" ? "open" : passes !== undefined ? "repeatable" : "refused"
      expect(familiesOf({ _tag })).toEqual([expected])
      expect(Failure.mayRepeatIdempotent({ _tag })).toBe(passes !== undefined)
    }
  )

  it("puts exactly the expected error tags in `open` and in `repeatable`", () => {
    const named = (family: string) =>
      rows.map(([tag]) => tag).filter((_tag) => familiesOf({ _tag }).includes(family))
    expect(named("open").sort()).toEqual([...open].sort())
    expect(named("repeatable").sort()).toEqual([...repeatable].sort())
  })

  it("puts an unknown error in none of these classes", () => {
    for (const other of [{ _tag: "AccountUnknown" }, { _tag: "toString" }, new Error("no"), null]) {
      expect(familiesOf(other)).toEqual([])
      expect(Failure.mayRepeatIdempotent(other)).toBe(false)
    }
  })
})

type Write = Effect.Error<ReturnType<Public.KvStore["Service"]["put"]>>
declare const put: Effect.Effect<number, Write>

describe("the types of the Failure module", () => {
  it("leave only refusals in a put's error type after Failure.isOpen and Failure.mayRepeat have caught their errors", () => {
    const caught = () =>
      put.pipe(
        Effect.catchIf(Failure.isOpen, (failure) => {
          expectTypeOf(failure._tag).toEqualTypeOf<
            | "LeaderLost"
            | "NodeStopped"
            | "ProposalTimedOut"
            | "SequenceForgotten"
            | "SessionUnknown"
          >()
          return Effect.succeed(0)
        }),
        Effect.catchIf(Failure.mayRepeat, () => Effect.succeed(0))
      )
    type Left = Effect.Error<ReturnType<typeof caught>>
    expectTypeOf<Left>().toEqualTypeOf<Failure.Tagged<Write, Failure.RefusedTag>>()
    expectTypeOf<SpaceLow | KeyEmpty>().toExtend<Left>()
    expectTypeOf<ProposalTimedOut>().not.toExtend<Left>()
  })

  it("put every error tag in exactly one of OpenTag, RepeatableTag and RefusedTag", () => {
    type All = Failure.OpenTag | Failure.RepeatableTag | Failure.RefusedTag
    expectTypeOf<All>().toEqualTypeOf<Tag>()
    expectTypeOf<Failure.OpenTag & Failure.RepeatableTag>().toBeNever()
    expectTypeOf<Failure.RefusedTag & (Failure.OpenTag | Failure.RepeatableTag)>().toBeNever()
  })
})

/** The union of the errors of a service's methods. */
type FailureOf<Shape> = {
  [Member in keyof Shape]-?: Shape[Member] extends Effect.Effect<unknown, infer E>
    ? E
    : Shape[Member] extends (...given: never) => Effect.Effect<unknown, infer E>
      ? E
      : never
}[keyof Shape]

it("the table that classifies errors for retries lists every error that a write of a public service can return", () => {
  type ServiceFailure =
    | FailureOf<Omit<Public.Replica["Service"], "stopped" | "read">>
    | FailureOf<Public.KvStore["Service"]>
    | FailureOf<Public.EncryptionAdmin["Service"]>
    | FailureOf<Public.Cutover["Service"]>
  expectTypeOf<Exclude<ServiceFailure["_tag"], Tag>>().toBeNever()
})

it("a retry loop with Failure.mayRepeat repeats a write after NotLeader, but not after a timeout, when the write may have been applied", async () => {
  let attempts = 0
  const write = Effect.suspend(() => {
    attempts += 1
    const failure =
      attempts < 3 ? { _tag: "NotLeader" as const } : new ProposalTimedOut({ timeoutMillis: 1 })
    return Effect.fail(failure)
  })
  const failure = await Effect.runPromise(
    Effect.flip(Effect.retry(write, { while: Failure.mayRepeat, times: 10 }))
  )
  expect([failure._tag, attempts]).toEqual(["ProposalTimedOut", 3])
})
