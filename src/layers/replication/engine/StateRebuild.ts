/**
 * Replaces a damaged state with a peer's, before the engine starts (SPEC §26). The node keeps its log, term
 * and vote. It neither votes nor acknowledges meanwhile.
 *
 * One commit of the log switches to the new state and removes the mark. The old state is untouched until that
 * commit, so a node that crashes earlier starts over.
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`, `test/e2e/Rebuild.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import * as Backoff from "../../../domain/Backoff.ts"
import type { LogIndex } from "../../../domain/Ids.ts"
import type { ReplicatedState } from "../../../domain/replication/apply/ReplicatedState.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import * as PeersNote from "../../../domain/replication/integrity/PeersNote.ts"
import * as Rebuild from "../../../domain/replication/integrity/Rebuild.ts"
import * as StateDamage from "../../../domain/replication/integrity/StateDamage.ts"
import type { InstallSnapshot } from "../../../domain/replication/raft/Message.ts"
import { DataDirectoryFailure } from "../../../domain/storage/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { Applier } from "../../../services/replication/Applier.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import type { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { RebuildPolicy } from "../../../services/replication/RebuildPolicy.ts"
import { Rebuilds } from "../../../services/replication/Rebuilds.ts"
import { StatePull } from "../../../services/replication/StatePull.ts"
import type { Peer } from "../../../services/replication/Transport.ts"
import { DataDirectory } from "../../../services/storage/DataDirectory.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateCondition } from "../../../services/storage/StateCondition.ts"
import type { StateStore } from "../../../services/storage/StateStore.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"
import { peersOf } from "./Members.ts"
import * as SnapshotInstall from "./SnapshotInstall.ts"

/** Runs `load`. If the state is damaged, rebuilds the state and runs `load` again. */
export const around = Effect.fnUntraced(function* <E, R>(
  load: Effect.Effect<ReplicatedState, E, R>
) {
  const mark = yield* DamageMark
  const rebuilds = yield* Rebuilds
  const { isForced } = yield* RebuildPolicy
  const condition = Option.getOrUndefined(yield* Effect.serviceOption(StateCondition))
  const unopened = condition?.failure
  const old = yield* Effect.exit(
    Effect.andThen(unopened === undefined ? Effect.void : Effect.fail(unopened), load)
  )
  const error = Exit.isFailure(old) ? Cause.squash(old.cause) : undefined
  if (Exit.isSuccess(old))
    yield* rebuilds.keepPeers(PeersNote.of(old.value.applied.index, old.value))
  else if (!StateDamage.isDamageIn(error)) return yield* old
  else if (rebuilds.obstacle() !== "noPeers") mark.set("unreadable")
  else if (!isForced) return yield* old
  const reason = mark.current()
  if (!isForced && (reason === undefined || !Mark.isGraver(reason, "read"))) return yield* old

  const obstacle = rebuilds.obstacle()
  if (obstacle === undefined || (isForced && obstacle === "tooSoon")) {
    // A majority or an operator can be wrong. A donor that has not passed the entry may fail at it too.
    const mayBeSound = (index: LogIndex) =>
      Exit.isSuccess(old) &&
      (isForced ||
        reason === "outvoted" ||
        (reason === "apply" && index <= old.value.applied.index))
    const setAside = (index: LogIndex) =>
      mayBeSound(index) && condition ? condition.setAside : Effect.void
    if (yield* rebuild(setAside)) return yield* load
    rebuilds.failed()
  }
  // The cause may be common to all members, and fixed by now. So the old state gets another try.
  const mustNotServe = isForced || (reason === "outvoted" && obstacle !== "noPeers")
  if (Exit.isSuccess(old) && !mustNotServe) {
    rebuilds.retryOldState()
    return old.value
  }
  const why = isForced ? "you asked for it" : "a majority of the voters has other data"
  const directory = Option.getOrUndefined(yield* Effect.serviceOption(DataDirectory))
  return yield* new DataDirectoryFailure({
    directory: directory?.path ?? "(memory)",
    operation: "rebuild the state",
    cause: new Rebuild.StateNotRebuilt({
      obstacle: rebuilds.obstacle() ?? "noDonor",
      problem:
        error === undefined
          ? why
          : messageOf(error instanceof DataDirectoryFailure ? error.cause : error)
    })
  })
})

const messageOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error)

/** Runs just before the donor's state at `index` replaces the old state. */
type SetAside = (index: LogIndex) => Effect.Effect<void, DataDirectoryFailure>

/** Asks the peers in turn. Returns false if none has sent a usable state in time. */
const rebuild = Effect.fnUntraced(function* (setAside: SetAside) {
  const { memberId } = yield* Boot
  const { peerBackoffMillis } = yield* NodeConfig
  const { isForced, onBegin, waitMillis } = yield* RebuildPolicy
  const { report } = yield* Telemetry
  const log = yield* RaftLogStore
  const rebuilds = yield* Rebuilds
  const nowMillis = yield* MonotonicClock.now
  const reason = isForced ? "requested" : (yield* DamageMark).current()!
  const hardState = yield* attempt(log.hardState)
  const own: Rebuild.Own = { memberId, hardState, log: log.reader, peers: rebuilds.peers()! }
  // The member that got this node's vote is probably the leader, and so has the newest state.
  const rankOf = ({ id }: Peer) => (id === hardState.vote ? 0 : 1)
  const donors = peersOf(own.peers.members, memberId).toSorted((a, b) => rankOf(a) - rankOf(b))
  const details = new Map<Peer, string>()
  report({ _tag: "RebuildStarted", reason })
  yield* onBegin
  // A member that may serve asks each peer only once, because the cluster may need its vote.
  const untilMillis = nowMillis() + (reason === "scan" ? 0 : waitMillis)
  for (let retries = 0; ; retries++) {
    for (const donor of donors) {
      const detail = yield* rebuildFrom(donor, own, setAside)
      if (detail === undefined) {
        if (!isForced) yield* rebuilds.succeeded
        report({ _tag: "StateRebuilt", name: donor.nodeName, index: log.snapshotPointer().index })
        return true
      }
      if (details.get(donor) !== detail)
        report({ _tag: "RebuildWaiting", name: donor.nodeName, detail })
      details.set(donor, detail)
    }
    if (nowMillis() >= untilMillis) return false
    yield* Effect.sleep(Backoff.millis(retries, peerBackoffMillis))
  }
})

/** Installs the donor's state, or returns why it did not. */
const rebuildFrom = Effect.fnUntraced(function* (
  donor: Peer,
  own: Rebuild.Own,
  setAside: SetAside
) {
  const log = yield* RaftLogStore
  const mark = yield* DamageMark
  const outcome = yield* Effect.result(receiveFrom(donor, own))
  if (outcome._tag === "Failure") return outcome.failure.message
  const { message, received } = outcome.success
  const { level } = received.state.members
  yield* setAside(received.of.ceiling)
  if (level > log.format()) yield* log.raiseFormat(level)
  // The term comes first, because the installation can remove entries that conflict with the donor's.
  yield* log.persist({ entries: [], hardState: Rebuild.hardStateOf(own, message.term) })
  yield* SnapshotInstall.install(received)
  mark.clear(...Mark.reasons)
  return undefined
}, Effect.scoped)

interface Donation {
  readonly message: InstallSnapshot
  readonly received: SnapshotInstall.Received
}

/** Stages the donor's state until the scope closes, and unwraps its data keys. */
const receiveFrom = Effect.fnUntraced(function* (donor: Peer, own: Rebuild.Own) {
  const { clusterId, groupId } = yield* Boot
  const keystore = yield* Keystore
  const { pull } = Option.getOrThrow(yield* Effect.serviceOption(StatePull))
  const context = yield* Effect.context<Scope.Scope | StateStore>()
  const check = (snapshot: InstallSnapshot["snapshot"]) =>
    Effect.flatMap(
      attempt(() => Rebuild.refusalOf(snapshot, own)),
      (refusal) => (refusal === undefined ? Effect.void : Effect.fail(new Error(refusal)))
    )
  let donation: Effect.Effect<Donation, Error> = Effect.fail(new Error("it has sent no state"))
  const record = own.peers.members.find(({ id }) => id === own.memberId)
  yield* pull({ donor, own: record }, (message, bytes) =>
    Effect.gen(function* () {
      yield* check(message.snapshot)
      const received = yield* SnapshotInstall.receive({ groupId, clusterId, keystore }, bytes)
      const { applied, members, sidecar } = received.state
      yield* check({ ...applied, membership: members.configuration })
      if (sidecar.keys.length > 0) yield* keystore.unwrap(sidecar.keys)
      return { message, received }
    }).pipe(
      Effect.provideContext(context),
      Effect.onExit((exit) =>
        Effect.sync(() => {
          donation = exit
        })
      )
    )
  )
  return yield* donation
})

/** Updates the note of the peers whenever the members or the KEKs change. Runs until the log fails. */
export const followPeers = Effect.fnUntraced(function* (
  appliedBeyond: RaftEngine["Service"]["appliedBeyond"]
) {
  const applier = yield* Applier
  const { keepPeers } = yield* Rebuilds
  let previous: ReadonlyArray<unknown> = []
  for (;;) {
    const { members, position, sidecar } = applier
    const current = [members.byId, members.configuration, sidecar.rewrappedIndex]
    if (current.some((part, at) => part !== previous[at]))
      yield* keepPeers(PeersNote.of(position.index, applier))
    previous = current
    yield* appliedBeyond(position.index, "membersOrSidecar")
  }
})
