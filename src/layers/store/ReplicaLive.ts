/**
 * Implements `Replica`, which sends requests and queries to this node's state machine. Requests go through
 * the coordinator, and queries wait for a read index (SPEC §7, §9).
 *
 * A linearizable read waits until the log is applied up to its read index. A halted node answers no reads,
 * except for stale reads of a damaged last copy. A request whose outcome is unknown is never repeated. A
 * request that the state machine cannot apply is never proposed.
 * Proof: `test/layers/store/Replica.test.ts`, `test/layers/replication/engine/Halting.test.ts`,
 * `test/security/ProposedBytes.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Malformed } from "../../domain/base/bytes/Errors.ts"
import * as Limits from "../../domain/Limits.ts"
import * as DiskWait from "../../domain/replication/engine/DiskWait.ts"
import { NodeStopped, ProposalTimedOut } from "../../domain/replication/engine/Errors.ts"
import type { SessionRefusal } from "../../domain/replication/engine/Outcome.ts"
import type { SessionId, SessionSequence } from "../../domain/replication/log/Request.ts"
import { RequestTooLarge, ValueCorrupted } from "../../domain/store/kv/Errors.ts"
import type { SequenceOutOfRange } from "../../domain/store/session/Errors.ts"
import { Telemetry } from "../../services/base/Telemetry.ts"
import type { Boot } from "../../services/node/Boot.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import * as ClientChoice from "../../services/server/ClientChoice.ts"
import { UnprovenRequest } from "../../services/server/UnprovenRequest.ts"
import type { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import type { StateStore } from "../../services/storage/StateStore.ts"
import { Coordinator, type ProposeFailure } from "../../services/store/Coordinator.ts"
import {
  Replica,
  type ReplicaReadFailure,
  type ReplicaWriteFailure
} from "../../services/store/Replica.ts"
import { unlessRefused } from "../base/calls/WriteMethods.ts"
import * as SharedTimeout from "../base/runtime/SharedTimeout.ts"
import * as DamageGuard from "./DamageGuard.ts"
import * as SessionRoom from "./SessionRoom.ts"

/**
 * Builds the replica, without retries (`ReplicaFront` adds those). The result also has `view`, through which
 * other services read the applied state directly.
 */
export const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const mark = yield* DamageMark
  const engine = yield* RaftEngine
  const { counters } = yield* Telemetry
  const { readTimeoutMillis: timeoutMillis } = yield* NodeConfig
  const damageIn = yield* DamageGuard.make
  let isOpen = true
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isOpen = false
    })
  )
  const servesStaleReads = (): boolean => isOpen && engine.halted()?.servesStaleReads === true

  const timeoutOrElse = yield* SharedTimeout.make(timeoutMillis)
  const sendAway = Effect.flatMap(engine.leftBehind, (disk) => DiskWait.refusalOf(disk))
  const readIndexOrAway = Effect.raceFirst(sendAway, engine.readIndex)
  const readIndex = Effect.withFiber((fiber) =>
    ClientChoice.canLeave(fiber) ? readIndexOrAway : engine.readIndex
  )
  const awaitReadIndex = timeoutOrElse(readIndex, () => {
    const disk = engine.hungDisk()
    const cause = disk !== undefined && { readDelay: DiskWait.detailOf(disk) }
    return Effect.fail(new ProposalTimedOut({ timeoutMillis, ...cause }))
  })
  const viewWith =
    <E>(onMalformed: (error: Malformed) => Effect.Effect<never, E>) =>
    <A>(read: (applied: AppliedState["Service"]) => A, needsEngine = false) =>
      Effect.suspend((): Effect.Effect<A, NodeStopped | ValueCorrupted | E> => {
        counters.reads += 1
        const intake = engine.intake()
        return intake._tag === "Shut" &&
          intake.reason instanceof NodeStopped &&
          (needsEngine || !servesStaleReads())
          ? Effect.fail(intake.reason)
          : answerOf(() => read(applied), mark, onMalformed)
      })
  /**
   * Reads this node's current applied state, without asking a quorum. This node encodes any query of such a
   * read, so `Malformed` can only mean a bug.
   */
  const view = viewWith<never>(Effect.die)
  const viewOfQuery = viewWith<Malformed>(Effect.fail)
  const readNow = (query: Uint8Array) => viewOfQuery((applied) => applied.read(query))
  /**
   * Proposes a request only if the state machine can apply it. A request that cannot be applied would halt
   * every node, and would do so again at every restart.
   */
  const ifApplicable = <A, E>(
    request: Uint8Array,
    propose: () => Effect.Effect<A, E>
  ): Effect.Effect<A, E | ProposeFailure | RequestTooLarge> =>
    request.length > Limits.requestBytesMax
      ? Effect.fail(
          new RequestTooLarge({ bytes: request.length, bytesMax: Limits.requestBytesMax })
        )
      : Effect.withFiber((fiber): Effect.Effect<A, E | ProposeFailure> => {
          if (!fiber.getRef(UnprovenRequest)) {
            return applied.canApply(request) ? propose() : inapplicable
          }
          // An unauthenticated sender cannot be trusted to send a valid request, so test the request in a dry
          // run. The dry run needs the latest state, so fail unless this node is a leader that is ready to
          // accept writes.
          const intake = engine.intake()
          if (intake._tag === "Shut") return Effect.fail(intake.reason)
          return applied.tryApply(request) ? propose() : inapplicable
        })

  return {
    propose: (request: Uint8Array): Effect.Effect<Uint8Array, ReplicaWriteFailure> =>
      ifApplicable(request, () =>
        // Only a write in a session can get `SessionUnknown`.
        unlessRefused(
          damageIn({ content: request, session: undefined }) as ProposeFailure | undefined,
          () => coordinator.propose(request)
        )
      ),
    proposeOnce: (
      request: Uint8Array,
      write: SessionSequence
    ): Effect.Effect<Uint8Array, ReplicaWriteFailure | SessionRefusal | SequenceOutOfRange> =>
      ifApplicable(request, () =>
        unlessRefused(damageIn({ content: request, session: write }), () =>
          coordinator.proposeOnce(request, write)
        )
      ),
    /**
     * Ends a session. This node must be a leader that is ready to serve, because only such a node is sure to
     * have applied the session's latest write.
     */
    closeSession: (sessionId: SessionId): Effect.Effect<void, ProposeFailure> =>
      Effect.suspend((): Effect.Effect<void, ProposeFailure> => {
        const intake = engine.intake()
        if (intake._tag === "Shut") return Effect.fail(intake.reason)
        const session = mark.unlessDamaged(() => applied.session(sessionId))
        return session === undefined
          ? Effect.void
          : Effect.asVoid(coordinator.expireSessions([session]))
      }),
    read: (
      query: Uint8Array,
      options?: { readonly stale?: boolean | undefined }
    ): Effect.Effect<Uint8Array, ReplicaReadFailure> =>
      options?.stale === true ? readNow(query) : Effect.andThen(awaitReadIndex, readNow(query)),
    caughtUp: Effect.asVoid(awaitReadIndex),
    view,
    stopped: engine.stopped
  }
})

const inapplicable = Effect.die(
  new Error("the state machine cannot apply this request; nothing was proposed")
)

/**
 * Runs a read. A damaged value or a malformed query fails only that read, and the node keeps running. Any
 * other exception is a bug.
 */
function answerOf<A, E>(
  read: () => A,
  mark: DamageMark["Service"],
  onMalformed: (error: Malformed) => Effect.Effect<never, E>
): Effect.Effect<A, ValueCorrupted | E> {
  try {
    return Effect.succeed(read())
  } catch (error) {
    if (error instanceof Malformed) return onMalformed(error)
    if (!(error instanceof ValueCorrupted)) return Effect.die(error)
    mark.set("read")
    return Effect.fail(error)
  }
}

export const layer: Layer.Layer<
  Replica,
  never,
  | AppliedState
  | Coordinator
  | DamageMark
  | NodeConfig
  | RaftEngine
  | RaftLogStore
  | Telemetry
  | Boot
  | StateStore
> = Layer.effect(
  Replica,
  Effect.zipWith(make, SessionRoom.make, (replica, openSession) => ({ ...replica, openSession }))
)
