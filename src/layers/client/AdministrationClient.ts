/**
 * The administration of a cluster, asked from elsewhere: the same services that a node has in process.
 *
 * Synchronous questions are answered with what was heard last, and each has an effect beside it that asks.
 * What comes to be once, however often it is asked for, is repeated until it is known. Proof:
 * `test/layers/client/AdministrationClient.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as CutoverMachine from "../../domain/cutover/CutoverMachine.ts"
import type { CutoverTimings } from "../../domain/cutover/CutoverTimings.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { KeyPurpose } from "../../domain/encryption/DataKey.ts"
import {
  CutoverOutcomeUnknown,
  EncryptionNotBootstrapped,
  RotationOutcomeUnknown
} from "../../domain/encryption/Errors.ts"
import {
  LeaderNotReady,
  NodeStopped,
  NotLeader,
  TooManyProposals
} from "../../domain/engine/Errors.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import { ClusterAdmin, type MemberStatus } from "../../services/administration/ClusterAdmin.ts"
import { Cutover } from "../../services/cutover/Cutover.ts"
import {
  EncryptionAdmin,
  type EncryptionStatus
} from "../../services/encryption/EncryptionAdmin.ts"
import type { ReadRejection } from "../../services/engine/RaftEngine.ts"
import * as Calls from "./Calls.ts"
import * as ClientFailure from "./ClientFailure.ts"
import { ClientWay } from "./ClientWay.ts"
import * as Idempotent from "./Idempotent.ts"

/** What was heard last, and the effect that hears it anew. */
const heard = <A, E>(first: A, asked: Effect.Effect<A, E>) => {
  let last = first
  return {
    last: () => last,
    now: Effect.tap(asked, (answer) =>
      Effect.sync(() => {
        last = answer
      })
    )
  }
}

const makeAsk = Effect.map(ClientWay, ({ deadlineMillis, way }) => ({
  call: Calls.make(way),
  way,
  /** Changes nothing, or makes come to be what may come to be once. */
  untilKnown: <A, E extends { readonly _tag: string }>(asked: Effect.Effect<A, E>) =>
    Idempotent.ask(asked, { deadlineMillis }),
  question: <A, E extends { readonly _tag: string }>(asked: Effect.Effect<A, E>) =>
    Effect.mapError(Idempotent.ask(asked, { deadlineMillis }), ClientFailure.ofQuestion)
}))

const makeCutover = Effect.gen(function* () {
  const { call, question, untilKnown } = yield* makeAsk
  const progress = question(call("CutoverProgress"))
  const state = heard(
    CutoverMachine.idle,
    Effect.map(progress, (answer) => answer.state)
  )
  const timings = heard(
    undefined,
    Effect.map(progress, (answer): CutoverTimings | undefined =>
      answer.timings === undefined ? undefined : { ended: undefined, ...answer.timings }
    )
  )
  return Cutover.of({
    enableRaftEnvelope: untilKnown(call("EnableRaftEnvelope")).pipe(
      Effect.mapError(ClientFailure.ofWrite),
      Effect.catchTag("LeaderLost", () => Effect.fail(new CutoverOutcomeUnknown({})))
    ),
    dryRun: Effect.map(question(call("CutoverDryRun")), ({ cutoverIndex, nodes }) => ({
      cutoverIndex,
      nodes: nodes.map(({ nodeName, reason, softwareVersion }) => ({
        ...{ nodeName, softwareVersion, reason }
      }))
    })),
    state: state.last,
    readState: state.now,
    timings: timings.last,
    readTimings: timings.now
  })
})

const makeEncryption = Effect.gen(function* () {
  const { call, question, untilKnown, way } = yield* makeAsk
  const asked = question(call("EncryptionStatus"))
  const status = heard<EncryptionStatus, NotLeader | AccessDenied>(yield* asked, asked)
  /** Behind a read index, which a get waits for on the node that is asked. */
  const latest = question(
    way.ask("always", (node) =>
      Effect.andThen(node.KvGet({ key: Uint8Array.of(0), stale: false }), node.EncryptionStatus())
    )
  ).pipe(Effect.mapError(ofReadIndex))
  const activeDek = Effect.fnUntraced(function* (purpose: KeyPurpose) {
    const { keys } = yield* latest
    const active = keys.find((key) => key.isActive && key.purpose === purpose)
    return active === undefined ? yield* new EncryptionNotBootstrapped({}) : active.id
  })
  return EncryptionAdmin.of({
    status: status.last,
    readStatus: status.now,
    activeDek,
    enableStorageEnvelope: Effect.mapError(
      untilKnown(call("EnableStorageEnvelope")),
      ClientFailure.ofWrite
    ),
    rewrite: Effect.mapError(untilKnown(call("Rewrite")), ClientFailure.ofWrite),
    addSlot: (slot) =>
      Effect.mapError(untilKnown(call("SlotAdd", { slot })), ClientFailure.ofWrite),
    removeSlots: (names) =>
      Effect.mapError(untilKnown(call("SlotsRemove", { names })), ClientFailure.ofWrite),
    rotateDek: Effect.fnUntraced(function* ({ purpose, ...given }) {
      // Fixed before the first attempt: no other one rotates another DEK.
      const replaces = given.replaces ?? (yield* activeDek(purpose))
      const rotation = { purpose, replaces }
      return yield* untilKnown(call("RotateDek", rotation)).pipe(
        Effect.mapError(ClientFailure.ofWrite),
        Effect.catchTag("LeaderLost", ({ cause }) =>
          Effect.fail(new RotationOutcomeUnknown({ ...rotation, cause }))
        )
      )
    })
  })
})

interface Failed {
  readonly _tag: string
  readonly message: string
}

/** What is wrong with the value that was read is no news of the index. */
const ofReadIndex = (failure: Failed): ReadRejection | AccessDenied => {
  const isOfIndex =
    failure instanceof AccessDenied ||
    failure instanceof NotLeader ||
    failure instanceof LeaderNotReady ||
    failure instanceof TooManyProposals ||
    failure instanceof NodeStopped
  return isOfIndex ? failure : new NotLeader({ leader: undefined, detail: failure.message })
}

const makeCluster = Effect.gen(function* () {
  const { call, question, untilKnown } = yield* makeAsk
  const changed = <A, E extends { readonly _tag: string }>(change: Effect.Effect<A, E>) =>
    Effect.mapError(change, ClientFailure.ofWrite)
  const members = heard<ReadonlyArray<MemberStatus>, NotLeader | AccessDenied>(
    [],
    Effect.map(question(call("MemberList")), (list) =>
      list.map(({ address, endpoint, lag, match, ...known }) => ({
        ...{ ...known, address, endpoint, match, lag }
      }))
    )
  )
  return ClusterAdmin.of({
    members: members.last,
    readMembers: members.now,
    add: ({ address, learner, nodeName }) =>
      changed(call("MemberAdd", { nodeName, learner, address: Endpoint.format(address) })),
    promote: (nodeName) => changed(call("MemberPromote", { nodeName })),
    remove: (nodeName) => changed(call("MemberRemove", { nodeName })),
    raiseLevel: changed(untilKnown(call("UpgradeFinish"))),
    transferLeadership: (nodeName) => changed(call("LeaderTransfer", { nodeName }))
  })
})

export const layer: Layer.Layer<
  ClusterAdmin | Cutover | EncryptionAdmin,
  NotLeader | AccessDenied,
  ClientWay
> = Layer.mergeAll(
  Layer.effect(ClusterAdmin, makeCluster),
  Layer.effect(Cutover, makeCutover),
  Layer.effect(EncryptionAdmin, makeEncryption)
)
