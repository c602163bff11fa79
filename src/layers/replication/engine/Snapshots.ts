/**
 * The engine's handling of snapshots (SPEC §13, §16). Sending and receiving run outside the loop. The loop
 * installs a snapshot only while no entries are being applied.
 *
 * The core treats a snapshot as installed only once the snapshot's content is durable. Before the node
 * applies any later entry, it loads the snapshot's data keys and cutover index, and updates the wrap flag. A
 * staged state is never removed while the core is about to install it.
 * Proof: `test/simulation/SomeSeeds.test.ts`, `test/simulation/Simulation.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Stream from "effect/Stream"
import { EncryptionApplyFailed } from "../../../domain/encryption/Errors.ts"
import * as SidecarState from "../../../domain/encryption/SidecarState.ts"
import { invariant } from "../../../domain/Invariant.ts"
import type { NodeStopped, TooManyProposals } from "../../../domain/replication/engine/Errors.ts"
import type { HardState } from "../../../domain/replication/raft/HardState.ts"
import type { InstallSnapshot } from "../../../domain/replication/raft/Message.ts"
import type { Snapshot } from "../../../domain/replication/raft/Snapshot.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { Applier } from "../../../services/replication/Applier.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { type Receiver, Transport } from "../../../services/replication/Transport.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import type { CatchUpHold } from "./CatchUpHold.ts"
import type { Driver } from "./Driver.ts"
import type { Input, Question } from "./Input.ts"
import * as SnapshotInstall from "./SnapshotInstall.ts"
import * as SnapshotSource from "./SnapshotSource.ts"

const refusalPauseMillis = 1_000

/**
 * Sends each snapshot in a fiber of its own. The outcome always reaches the driver as a `SnapshotEnded`
 * input.
 */
export const makeSend = Effect.fnUntraced(function* (
  offer: (input: Input) => Effect.Effect<void>,
  holdFor: CatchUpHold
) {
  const { groupId } = yield* Boot
  const store = yield* StateStore
  const transport = yield* Transport
  const keystore = yield* Keystore
  const mark = yield* DamageMark
  const { report } = yield* Telemetry
  const transfers = yield* FiberSet.make<void>()
  const fork = yield* FiberSet.runtime(transfers)<never>()

  const send = (message: InstallSnapshot) =>
    Effect.gen(function* () {
      // Flush first, so that the snapshot has the newest state. An older state might not list a new member
      // yet, and that member would then reject the snapshot.
      yield* store.flush
      const source = yield* SnapshotSource.open(groupId)
      invariant(source !== undefined, "a snapshot exists when the Raft core asks to send it")
      const { bytes, snapshot } = source
      yield* holdFor(message.to, snapshot.index)
      yield* transport.sendSnapshot({ ...message, snapshot }, bytes)
      return snapshot.index
    }).pipe(
      // Raft asks again as soon as a transfer has failed, and each refusal is logged.
      Effect.tapErrorTag("StateDamaged", () => Effect.sleep(refusalPauseMillis)),
      Effect.provideService(DamageMark, mark),
      Effect.provideService(Keystore, keystore),
      Effect.provideService(StateStore, store),
      Effect.scoped
    )

  return (message: InstallSnapshot): void => {
    const { to: peer } = message
    const sendAndReport = Effect.matchCauseEffect(send(message), {
      onSuccess: (index) => {
        report({ _tag: "SnapshotSent", peer, index })
        return offer({ _tag: "SnapshotEnded", peer, outcome: "delivered" })
      },
      // Report every failure, even a defect. The leader retries only after it learns that the transfer
      // failed, so the member would otherwise never catch up.
      onFailure: (cause) => {
        report({ _tag: "SnapshotNotSent", peer, reason: reasonOf(cause) })
        return offer({ _tag: "SnapshotEnded", peer, outcome: "failed" })
      }
    })
    fork(sendAndReport)
  }
})

export const reasonOf = (cause: Cause.Cause<unknown>): string => {
  const error = Cause.squash(cause)
  return error instanceof Error ? error.message : String(error)
}

type Ask = <A, E>(
  input: (resume: (answer: Effect.Effect<A, E | TooManyProposals>) => void) => Question
) => Effect.Effect<A, E | TooManyProposals>

/**
 * Receives a snapshot from the leader, and passes it to the engine's loop. Then waits until the loop has
 * handled the snapshot, even if the connection closes. Returning earlier would close the scope, and delete
 * the staged snapshot before it is installed.
 */
export const makeReceive = Effect.fnUntraced(function* (driver: Driver, ask: Ask) {
  const { clusterId, groupId } = yield* Boot
  const keystore = yield* Keystore
  const store = yield* StateStore
  const { counters, report } = yield* Telemetry
  const count = (piece: Uint8Array) =>
    Effect.sync(() => {
      counters.snapshotReceivedBytes += piece.length
    })
  const receive: NonNullable<Receiver["snapshot"]> = (message, bytes) =>
    Effect.gen(function* () {
      if (driver.holds(message.snapshot.index)) return
      const onDisk = <A, E, R>(work: Effect.Effect<A, E, R>) =>
        Effect.suspend(() =>
          Effect.ensuring(work, Effect.sync(driver.diskWait.staging(message.from)))
        )
      const received = yield* SnapshotInstall.receive(
        { groupId, clusterId, keystore, defersKeyFailure: true, onDisk },
        Stream.tap(bytes, count)
      )
      const { ceiling: index, term } = received.of
      const membership = received.state.members.configuration
      const announcement = { ...message, snapshot: { index, term, membership } }
      const handled = ask<void, NodeStopped>((resume) => ({
        _tag: "SnapshotArrived",
        message: announcement,
        received,
        resume
      }))
      yield* Effect.uninterruptible(onDisk(handled))
    }).pipe(
      // The leader sends the snapshot again at once.
      Effect.tapErrorTag("DataDirectoryFailure", () => Effect.sleep(refusalPauseMillis)),
      Effect.tapError(({ message: reason }) =>
        Effect.sync(() => report({ _tag: "SnapshotNotInstalled", peer: message.from, reason }))
      ),
      Effect.provideService(StateStore, store),
      Effect.scoped
    )
  return receive
})

/**
 * Installs a snapshot that the core accepted. Unwraps the snapshot's data keys, then replaces the stored log
 * and state, and finally updates the state in memory.
 */
export const makeInstall = Effect.fnUntraced(function* (driver: Driver) {
  const applier = yield* Applier
  const keystore = yield* Keystore
  const log = yield* RaftLogStore
  const store = yield* StateStore
  const { groupId } = yield* Boot
  return Effect.fnUntraced(function* ({ index, term }: Snapshot, hardState: HardState) {
    const received = driver.arrivedAt(index)
    invariant(received !== undefined, "the Raft core installs only snapshots that have arrived")
    const { keys } = received.state.sidecar
    // If the snapshot has no data keys, the cluster encrypts nothing, so this node needs no KEK.
    const unwrap = keys.length === 0 ? Effect.void : keystore.unwrap(keys)
    yield* Effect.mapError(
      received.keyFailure === undefined ? unwrap : Effect.fail(received.keyFailure),
      ({ message: reason }) => new EncryptionApplyFailed({ groupId, index, term, reason })
    )
    // Before installing, raise the log's format version to the snapshot's level. A release that is too old to
    // read the installed snapshot then refuses to open the data directory.
    const { level } = received.state.members
    if (level > log.format()) yield* log.raiseFormat(level)
    yield* SnapshotInstall.install(received, hardState).pipe(
      Effect.provideService(RaftLogStore, log),
      Effect.provideService(StateStore, store),
      Effect.andThen(
        Effect.sync(() => {
          const retired = SidecarState.retiredSince(applier.sidecar, received.state.sidecar)
          applier.restore(received.state)
          for (const keyId of retired) keystore.forget?.(keyId)
          driver.installed(index)
        })
      ),
      Effect.uninterruptible
    )
  })
})
