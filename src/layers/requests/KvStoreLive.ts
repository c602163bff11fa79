/**
 * Implements `KvStore` on this node, by encoding each call for the state machine (SPEC §7).
 *
 * A request that exceeds the limits is refused before it is proposed, because applying such a request would
 * halt the node. Proof: `test/layers/requests/KvStore.test.ts`, `test/layers/node/Node.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { RequestDied } from "../../domain/api/Errors.ts"
import * as KvFrame from "../../domain/api/KvFrame.ts"
import { LeaderNotReady } from "../../domain/engine/Errors.ts"
import * as Expiry from "../../domain/expiry/Expiry.ts"
import * as Owner from "../../domain/grants/Owner.ts"
import type { Revision } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Command from "../../domain/kv/Command.ts"
import { TxnReadTooLarge } from "../../domain/kv/Errors.ts"
import * as KvResult from "../../domain/kv/Result.ts"
import * as RevisionCommand from "../../domain/kv/RevisionCommand.ts"
import * as Txn from "../../domain/kv/Txn.ts"
import * as Limits from "../../domain/Limits.ts"
import type { LeaseFull, LeaseUnknown } from "../../domain/lease/Errors.ts"
import * as LeaseErrors from "../../domain/lease/Errors.ts"
import * as Level from "../../domain/level/Level.ts"
import type { SessionId, SessionSequence } from "../../domain/log/Request.ts"
import { TooManySessions } from "../../domain/session/Errors.ts"
import * as SessionTable from "../../domain/session/SessionTable.ts"
import { UpgradeUnfinished } from "../../domain/watch/Errors.ts"
import { Boot } from "../../services/admission/Boot.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import type { ProposeRejection } from "../../services/engine/RaftEngine.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { awaitsSweep, KeyExpiry } from "../../services/expiry/KeyExpiry.ts"
import { DamageMark } from "../../services/integrity/DamageMark.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import type { ReadOptions, WriteOptions } from "../../services/requests/KvStore.ts"
import {
  type KvReadFailure,
  KvStore,
  type KvWriteFailure
} from "../../services/requests/KvStore.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { attempt } from "../runtime/SynchronousFailure.ts"
import * as DeletePace from "./DeletePace.ts"
import * as KvReads from "./KvReads.ts"
import * as ReplicaLive from "./ReplicaLive.ts"
import * as StoreQuota from "./StoreQuota.ts"

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const replica = yield* ReplicaLive.make
  const reads = yield* KvReads.make(replica)
  const inRoomForSession = yield* makeInRoomForSession
  const { request, writeAll } = yield* makeWrites
  const withDeadlines = yield* makeWithDeadlines(replica.caughtUp)
  const transact = (txn: Txn.Txn, { atLeast, session }: ReadOptions & WriteOptions) => {
    const result: Effect.Effect<KvResult.KvResult, KvReadFailure | KvWriteFailure> = Txn.isReadOnly(
      txn
    )
      ? reads.txn(txn, { atLeast })
      : request(txn, session)
    return Effect.flatMap(result, doneOf)
  }

  return KvStore.of({
    put: (key, value, options) =>
      unlessRefused(Command.putRefusalOf({ key, value }), () =>
        Effect.map(
          request({ _tag: "Put", key, value, lease: options?.lease }, options?.session),
          (result) => {
            invariant(result._tag === "Written", "the result of a put must be Written")
            return { revision: result.revision }
          }
        )
      ),
    delete: (key, options) =>
      unlessRefused(Txn.keyRefusalOf(key), () =>
        Effect.map(request({ _tag: "Delete", key }, options?.session), (result) => {
          invariant(result._tag === "Deleted", "the result of a delete must be Deleted")
          return { revision: result.revision, deleted: result.deleted }
        })
      ),
    get: (key, options) => unlessRefused(Txn.keyRefusalOf(key), () => reads.get(key, options)),
    range: (options) => {
      const { continuation, limit, span } = options
      return unlessRefused(Command.rangeRefusalOf({ span, limit, continuation }), () =>
        reads.range(options)
      )
    },
    txn: ({ atLeast, compares, onFailure, onSuccess, session }) => {
      const txn: Txn.Txn = { _tag: "Txn", compares, onSuccess, onFailure }
      return unlessRefused(Command.txnRefusalOf(txn), () => transact(txn, { atLeast, session }))
    },
    txnExpiring: ({ compares, onFailure, onSuccess, session }) => {
      const txn: Txn.Txn = { _tag: "Txn", compares, onSuccess, onFailure }
      return unlessRefused(Command.txnRefusalOf(txn) ?? Expiry.refusalIn(txn), () =>
        Effect.flatMap(withDeadlines(txn), (resolved) => transact(resolved, { session }))
      )
    },
    openSession: (sessionId) => inRoomForSession(sessionId, coordinator.openSession(sessionId)),
    closeSession: replica.closeSession,
    raiseRevision: Effect.fnUntraced(function* (atLeast) {
      const refusal = RevisionCommand.refusalOf(atLeast)
      if (refusal !== undefined) return yield* refusal
      // A lagging member might not know the cluster's level yet.
      yield* replica.caughtUp
      if (applied.revision < atLeast) {
        if (applied.members.level < Level.raisedRevision) return yield* new UpgradeUnfinished({})
        yield* coordinator.raiseRevision(atLeast as Revision)
      }
      return { revision: applied.revision }
    }),
    together: {
      getAll: reads.getAll,
      writeAll
    }
  })
})

/** Builds the step in which the leader turns each time to live into a deadline (SPEC §28). */
const makeWithDeadlines = Effect.fnUntraced(function* <E>(caughtUp: Effect.Effect<void, E>) {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const { agreedMillis } = yield* KeyExpiry
  return Effect.fnUntraced(function* (txn: Txn.Txn) {
    // A follower checks the level too, because a leader of an earlier release does not know the request.
    if (applied.members.level < Level.expiry) yield* caughtUp
    if (applied.members.level < Level.expiry)
      return yield* new UpgradeUnfinished({ expiry: "level" })
    const intake = engine.intake()
    if (intake._tag === "Shut") return yield* intake.reason
    const nowMillis = agreedMillis()
    if (nowMillis === undefined)
      return yield* new LeaderNotReady({ awaits: "noop", expiry: "clocks" })
    const refusal = Expiry.refusalIn(txn, nowMillis)
    return refusal === undefined ? Expiry.resolve(txn, nowMillis) : yield* refusal
  })
})

/** Builds the check that holds back a write whose result would show an overdue key (SPEC §28). */
const makeHoldOf = Effect.gen(function* () {
  const engine = yield* RaftEngine
  const mark = yield* DamageMark
  const { meetsOverdue } = yield* KeyExpiry
  return (command: KvFrame.Write["command"]): ProposeRejection | undefined => {
    if (command._tag === "Put") return undefined
    // The sweep cannot find a key whose row in the index is damaged, so a delete must pass.
    if (command._tag === "Delete" && mark.current() !== undefined) return undefined
    const intake = engine.intake()
    const rejection = intake._tag === "Shut" ? intake.reason : undefined
    if (rejection?._tag === "NodeStopped") return undefined
    // This node might become a ready leader before it queues the write.
    return meetsOverdue(() => Expiry.keysSeenBy(command)) ? (rejection ?? awaitsSweep) : undefined
  }
})

/** Builds the calls that propose writes. */
const makeWrites = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const pace = yield* DeletePace.make
  const inQuota = yield* StoreQuota.make
  const holdOf = yield* makeHoldOf
  const proposeAll = (writes: ReadonlyArray<KvFrame.Write>) =>
    coordinator.proposeAll(writes, ({ command }) => DeletePace.keyCountOf(command) > 0)
  /**
   * Returns `LeaseUnknown` if a command uses a lease before the cluster's level supports leases. Such a
   * command must not be proposed, because it would halt a member that runs an earlier release.
   */
  const missingLeaseIn = (command: Command.Command) => {
    const leaseId =
      applied.members.level < Level.watchesAndLeases ? Command.leaseOf(command) : undefined
    return leaseId && ({ _tag: "LeaseUnknown", leaseId } as const)
  }
  return {
    request: (
      command: KvFrame.Write["command"],
      session: SessionSequence | undefined
    ): Effect.Effect<KvResult.KvResult, KvWriteFailure> => {
      const missingLease = missingLeaseIn(command)
      if (missingLease !== undefined) return failOnLeaseRefusal(missingLease)
      const hold = holdOf(command)
      if (hold !== undefined) return Effect.fail(hold)
      const bytes = Command.encode(command)
      const answerBytesMax = command._tag === "Txn" ? Txn.answerBytesMax(command) : 0
      const keyCount = DeletePace.keyCountOf(command)
      const proposal: Effect.Effect<Uint8Array, KvWriteFailure> =
        session === undefined
          ? coordinator.propose(bytes, answerBytesMax, keyCount > 0)
          : coordinator.proposeOnce(bytes, session, answerBytesMax, keyCount > 0)
      const result = inQuota([{ command, content: bytes, session }], ([refusal]) =>
        refusal === undefined ? pace.run(keyCount, proposal) : Effect.fail(refusal)
      )
      return Effect.flatMap(result, (answer) => failOnLeaseRefusal(decodeResult(answer)))
    },
    writeAll: (
      writes: ReadonlyArray<KvFrame.Write>
    ): Effect.Effect<ReadonlyArray<KvFrame.Answer>> =>
      Effect.suspend(() =>
        inQuota(writes, (overQuota) => {
          const refusals = writes.map(({ command }, at) => overQuota[at] ?? holdOf(command))
          const missing = writes.map(({ command }) => missingLeaseIn(command))
          const proposals = writes.filter((_, at) => (missing[at] ?? refusals[at]) === undefined)
          return Effect.map(pace.runAll(proposals, proposeAll), (outcomes) => {
            let next = 0
            return writes.map((write, at) => {
              const missingLease = missing[at]
              return missingLease === undefined
                ? (refusals[at] ?? answerTo(write, outcomes[next++]!))
                : KvResult.encode(missingLease)
            })
          })
        })
      )
  }
})

/**
 * Checks that the outcome fits the write: a put must not get the result of a delete, for example. A mismatch
 * means that the client used the same sequence number for two different writes.
 */
const answerTo = ({ command }: KvFrame.Write, outcome: Outcome): KvFrame.Answer =>
  !(outcome instanceof Uint8Array) || KvFrame.isAnswerTo(command, outcome)
    ? outcome
    : new RequestDied({
        endpoint: "",
        cause: "the session already used this sequence number for a different write"
      })

type Outcome = Effect.Success<ReturnType<Coordinator["Service"]["proposeAll"]>>[number]

/** Limits the number of sessions per client, so that one client cannot use up all sessions. */
const makeInRoomForSession = Effect.gen(function* () {
  const { reader } = yield* StateStore
  const { groupId } = yield* Boot
  const { ownedSessionsMax: sessionsMax } = Limits
  /**
   * The sessions that are proposed but not applied yet. They count towards the limit, so that concurrent
   * calls cannot exceed it.
   */
  const opening = new Set<SessionId>()
  const requireRoom = Effect.fnUntraced(function* (sessionId: SessionId) {
    const page = { after: Owner.before(Owner.ownerIn(sessionId)) as SessionId, limit: sessionsMax }
    // This code only counts sessions, and treats a damaged session record as a defect. A write that uses the
    // damaged session fails with a typed error instead.
    const ids = yield* attempt(() => SessionTable.list(reader, groupId, page)).pipe(
      Effect.map((sessions) => sessions.map((session) => session.sessionId)),
      Effect.orDie
    )
    const owned = new Set(
      [...ids, ...opening].filter((id) => Owner.ownerIn(id) === Owner.ownerIn(sessionId))
    )
    if (owned.size >= sessionsMax && !owned.has(sessionId)) {
      return yield* new TooManySessions({ sessionsMax })
    }
  })
  return Effect.fnUntraced(function* <A, E>(sessionId: SessionId, open: Effect.Effect<A, E>) {
    if ((yield* RequestCaller)._tag !== "Client") return yield* open
    yield* requireRoom(sessionId)
    opening.add(sessionId)
    return yield* Effect.ensuring(
      open,
      Effect.sync(() => opening.delete(sessionId))
    )
  })
})

const decodeResult = (bytes: Uint8Array): KvResult.KvResult =>
  Result.getOrThrow(KvResult.decode(bytes))

/** Fails if the write was refused with `LeaseUnknown` or `LeaseFull`. Such a write has changed nothing. */
const failOnLeaseRefusal = (
  result: KvResult.KvResult
): Effect.Effect<KvResult.KvResult, LeaseUnknown | LeaseFull> =>
  result._tag === "LeaseUnknown" || result._tag === "LeaseFull"
    ? Effect.fail(LeaseErrors.refusalOf(result))
    : Effect.succeed(result)

function doneOf(
  result: KvResult.KvResult
): Effect.Effect<Omit<KvResult.TxnDone, "_tag">, TxnReadTooLarge> {
  if (result._tag === "TxnReadTooLarge") {
    return Effect.fail(new TxnReadTooLarge({ bytesMax: Limits.answerBytesMax }))
  }
  invariant(result._tag === "TxnDone", "the result of a transaction must be TxnDone")
  const { results, revision, succeeded } = result
  return Effect.succeed({ succeeded, revision, results })
}

/** Runs `andThen` if there is no refusal. A refused call fails without proposing or reading anything. */
const unlessRefused = <Refusal, A, E>(
  refusal: Refusal | undefined,
  andThen: () => Effect.Effect<A, E>
): Effect.Effect<A, E | Refusal> =>
  refusal === undefined ? Effect.suspend(andThen) : Effect.fail(refusal)

export const layer = Layer.effect(KvStore, make)
