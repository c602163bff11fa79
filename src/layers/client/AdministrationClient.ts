/**
 * Implements a node's administration services for a remote client.
 *
 * A synchronous getter such as `status` cannot ask a node, so it returns a cached value. The matching effect,
 * such as `readStatus`, asks the node and updates the cache. Idempotent changes are retried until their
 * outcome is known.
 * Proof: `test/layers/client/AdministrationClient.test.ts`.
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
import { ClientTransport } from "./ClientTransport.ts"
import * as Idempotent from "./Idempotent.ts"

/** Caches a value. `last` returns the cached value, and `now` fetches a new value. */
const cached = <A, E>(first: A, request: Effect.Effect<A, E>) => {
  let last = first
  return {
    last: () => last,
    now: Effect.tap(request, (answer) =>
      Effect.sync(() => {
        last = answer
      })
    )
  }
}

const makeAsk = Effect.map(ClientTransport, ({ deadlineMillis, way }) => ({
  call: Calls.make(way),
  way,
  /** Retries a read or an idempotent change until its outcome is known. */
  untilKnown: <A, E extends { readonly _tag: string }>(request: Effect.Effect<A, E>) =>
    Idempotent.ask(request, { deadlineMillis }),
  question: <A, E extends { readonly _tag: string }>(request: Effect.Effect<A, E>) =>
    Effect.mapError(Idempotent.ask(request, { deadlineMillis }), ClientFailure.ofQuestion)
}))

const makeCutover = Effect.gen(function* () {
  const { call, question, untilKnown } = yield* makeAsk
  const progress = question(call("CutoverProgress"))
  const state = cached(
    CutoverMachine.idle,
    Effect.map(progress, (answer) => answer.state)
  )
  const timings = cached(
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
        nodeName,
        softwareVersion,
        reason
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
  const request = question(call("EncryptionStatus"))
  const status = cached<EncryptionStatus, NotLeader | AccessDenied>(yield* request, request)
  /**
   * Reads an up-to-date encryption status. A `KvGet` is sent first, only to make the node catch up with the
   * leader. The key of that `KvGet` is arbitrary, and its result is discarded.
   */
  const latest = question(
    way.ask("always", (node) =>
      Effect.andThen(node.KvGet({ key: Uint8Array.of(0), stale: false }), node.EncryptionStatus())
    )
  ).pipe(Effect.mapError(toReadIndexFailure))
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
    rotateDek: Effect.fnUntraced(function* ({ purpose, ...options }) {
      // Decide up front which data key to replace, so that a retry cannot cause a second rotation.
      const replaces = options.replaces ?? (yield* activeDek(purpose))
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

interface Failure {
  readonly _tag: string
  readonly message: string
}

/**
 * Converts a failure to one of the errors with which a node rejects a read. A failure that is already such an
 * error stays unchanged. Any other failure becomes `NotLeader`.
 */
const toReadIndexFailure = (failure: Failure): ReadRejection | AccessDenied => {
  const isReadIndexFailure =
    failure instanceof AccessDenied ||
    failure instanceof NotLeader ||
    failure instanceof LeaderNotReady ||
    failure instanceof TooManyProposals ||
    failure instanceof NodeStopped
  return isReadIndexFailure
    ? failure
    : new NotLeader({ leader: undefined, detail: failure.message })
}

const makeCluster = Effect.gen(function* () {
  const { call, question, untilKnown } = yield* makeAsk
  const asWrite = <A, E extends { readonly _tag: string }>(change: Effect.Effect<A, E>) =>
    Effect.mapError(change, ClientFailure.ofWrite)
  const members = cached<ReadonlyArray<MemberStatus>, NotLeader | AccessDenied>(
    [],
    Effect.map(question(call("MemberList")), (list) =>
      list.map(({ address, endpoint, lag, match, ...requiredFields }) => ({
        ...requiredFields,
        address,
        endpoint,
        match,
        lag
      }))
    )
  )
  return ClusterAdmin.of({
    members: members.last,
    readMembers: members.now,
    add: ({ address, learner, nodeName }) =>
      asWrite(call("MemberAdd", { nodeName, learner, address: Endpoint.format(address) })),
    promote: (nodeName) => asWrite(call("MemberPromote", { nodeName })),
    remove: (nodeName) => asWrite(call("MemberRemove", { nodeName })),
    raiseLevel: asWrite(untilKnown(call("UpgradeFinish"))),
    transferLeadership: (nodeName) => asWrite(call("LeaderTransfer", { nodeName }))
  })
})

export const layer: Layer.Layer<
  ClusterAdmin | Cutover | EncryptionAdmin,
  NotLeader | AccessDenied,
  ClientTransport
> = Layer.mergeAll(
  Layer.effect(ClusterAdmin, makeCluster),
  Layer.effect(Cutover, makeCutover),
  Layer.effect(EncryptionAdmin, makeEncryption)
)
