/**
 * Every parameter and result type of a public service has a name that an embedder can import. Each table
 * lists every method, so a new method does not compile until it has a row.
 */
import type * as Effect from "effect/Effect"
import { describe, expectTypeOf, it } from "vitest"
import type * as Public from "../../../src/index.ts"

type AnswerOf<Member> =
  Member extends Effect.Effect<infer Answer, unknown>
    ? Answer
    : Member extends (...given: never) => infer Answer
      ? Answer extends Effect.Effect<infer Given, unknown>
        ? Given
        : Answer
      : never
type Nothing = AnswerOf<Effect.Effect<void>>
type AnswersOf<Shape> = { readonly [Member in keyof Shape]: AnswerOf<Shape[Member]> }
type GivenTo<Member> = Member extends (...given: infer Given) => unknown ? Given : []
type Given<Shape> = { readonly [Member in keyof Shape]: GivenTo<Shape[Member]> }
/** Compares argument types, because `toEqualTypeOf` does not compare their byte arrays. */
type Same<One, Other> = [One] extends [Other] ? ([Other] extends [One] ? true : false) : false

/** These members are meant for nodes, clients, locks and procedures. */
type Internal = "together" | "abandonedWrites" | "raiseRevision" | "identity"
type Store = Omit<Required<Public.KvStore["Service"]>, Internal>

describe("the package exports a named type for", () => {
  it("the result of every public KvStore method", () => {
    expectTypeOf<AnswersOf<Store>>().toEqualTypeOf<{
      readonly put: Public.KvPut
      readonly delete: Public.KvDeleted
      readonly get: Public.StoredValue | undefined
      readonly range: Public.KvRangePage
      readonly txn: Public.KvTxn
      readonly txnExpiring: Public.KvTxn
      readonly openSession: Nothing
      readonly closeSession: Nothing
    }>()
  })

  it("the result of every method of EncryptionAdmin, Cutover and NodeStatus", () => {
    expectTypeOf<AnswersOf<Public.EncryptionAdmin["Service"]>>().toEqualTypeOf<{
      readonly enableStorageEnvelope: Public.StorageEnvelopeEnabled
      readonly rotateDek: Public.DekRotated
      readonly activeDek: Public.KeyId
      readonly addSlot: Public.SlotAdded
      readonly removeSlots: Public.SlotsRemoved
      readonly status: Public.EncryptionStatus
      readonly readStatus: Public.EncryptionStatus
    }>()
    expectTypeOf<AnswersOf<Public.Cutover["Service"]>>().toEqualTypeOf<{
      readonly enableRaftEnvelope: Public.CutoverDone
      readonly dryRun: Public.CutoverRehearsal
      readonly state: Public.CutoverState
      readonly readState: Public.CutoverState
      readonly timings: Public.CutoverTimings | undefined
      readonly readTimings: Public.CutoverTimings | undefined
    }>()
    expectTypeOf<AnswersOf<Required<Public.NodeStatus["Service"]>>>().toEqualTypeOf<{
      readonly read: Public.NodeStatusAnswer
      readonly unready: Public.NodeStatusAnswer["unready"]
      readonly readiness: Public.NodeReadiness
      readonly brief: Pick<
        Public.NodeStatusAnswer,
        "appliedIndex" | "leader" | "level" | "memberId"
      >
    }>()
  })

  it("the objects nested in the results of public methods, such as the entries of a range read", () => {
    expectTypeOf<Public.KvTxn["results"][number]>().toEqualTypeOf<Public.KvKeyResult>()
    expectTypeOf<Public.KvRangePage["entries"][number]>().toEqualTypeOf<Public.KeyedValue>()
    expectTypeOf<Public.CutoverRehearsal["nodes"][number]>().toEqualTypeOf<Public.Surveyed>()
    expectTypeOf<Public.Surveyed["reason"]>().toEqualTypeOf<Public.CapabilityReason | undefined>()
    expectTypeOf<Public.EncryptionStatus["keys"][number]>().toEqualTypeOf<Public.KeyStatus>()
    expectTypeOf<Public.NodeStatusAnswer["halted"]>().toEqualTypeOf<Public.Halt | undefined>()
    expectTypeOf<Public.NodeStatusAnswer["unready"]>().toEqualTypeOf<Public.Unready | undefined>()
  })
})

it("the package exports a named type for every argument of the KvStore methods, `rotateDek` and `addSlot`", () => {
  interface Named {
    readonly put: [key: Uint8Array, value: Uint8Array, options?: Public.KvWriteOptions | undefined]
    readonly delete: [key: Uint8Array, options?: Public.KvWriteOptions | undefined]
    readonly get: [key: Uint8Array, options?: Public.KvReadOptions | undefined]
    readonly range: [options: Public.KvRangeOptions]
    readonly txn: [options: Public.KvTxnOptions & Public.KvWriteOptions]
    readonly txnExpiring: [options: Public.KvExpiringTxnOptions]
    readonly openSession: [sessionId: Public.SessionId]
    readonly closeSession: [sessionId: Public.SessionId]
  }
  expectTypeOf<Same<Named, Given<Store>>>().toEqualTypeOf<true>()
  expectTypeOf<GivenTo<Public.EncryptionAdmin["Service"]["rotateDek"]>>().toEqualTypeOf<
    [request: Public.RotateRequest]
  >()
  expectTypeOf<GivenTo<Public.EncryptionAdmin["Service"]["addSlot"]>>().toEqualTypeOf<
    [slot: Public.KeySlot]
  >()
  expectTypeOf<Public.KvReadOptions["room"]>().toEqualTypeOf<Public.KvRoom | undefined>()
})
