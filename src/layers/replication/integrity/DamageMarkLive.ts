/**
 * Keeps the mark of a damaged state, and the other notes that a rebuild needs (SPEC §26).
 *
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import { RecordCorrupted } from "../../../domain/base/bytes/Errors.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import * as PeersNote from "../../../domain/replication/integrity/PeersNote.ts"
import { isDamage } from "../../../domain/replication/integrity/StateDamage.ts"
import * as Note from "../../../domain/replication/log/Note.ts"
import { StateDamaged } from "../../../domain/replication/snapshot/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { RebuildPolicy } from "../../../services/replication/RebuildPolicy.ts"
import { Rebuilds } from "../../../services/replication/Rebuilds.ts"
import { StatePull } from "../../../services/replication/StatePull.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import { OpenFiles } from "../../../services/storage/OpenFiles.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"

const make = Effect.gen(function* () {
  const { groupId } = yield* Boot
  const local = yield* LocalStore
  const { report } = yield* Telemetry
  const stop = yield* Deferred.make<never, RecordCorrupted>()
  const rebuilds = yield* makeRebuilds(Deferred.await(stop))
  // A rebuild closes the files, and opens them again by their paths.
  const canReopen = Effect.map((yield* OpenFiles).check, (detached) => detached === undefined)
  const changed = Latch.makeUnsafe(false)
  let current = storedMark(local)
  const isMarked = Latch.makeUnsafe(current !== undefined)
  if (current !== undefined) report({ _tag: "DamageMarked", reason: current })

  // After a failed write the log refuses all writes, so the engine reports the failure.
  const store = Effect.suspend(() => {
    const hasChanged = changed.closeUnsafe()
    if (!hasChanged || current === storedMark(local)) return Effect.void
    return Effect.ignore(local.writeNote(Note.damage, current && Buffer.from(current)))
  }).pipe(Effect.uninterruptible, Semaphore.makeUnsafe(1).withPermits(1))
  yield* Effect.addFinalizer(() => store)
  yield* Periodic.forever("damage mark", Effect.andThen(changed.await, store))

  const marksFor = (error: unknown): boolean => {
    const isFinding = error instanceof StateDamaged || isDamage(error)
    if (isFinding) mark.set("read")
    return isFinding
  }
  const mark: DamageMark["Service"] = {
    current: () => current,
    marked: isMarked.await,
    set: (reason) => {
      if (!Mark.isGraver(reason, current)) return
      current = reason
      report({ _tag: "DamageMarked", reason })
      isMarked.openUnsafe()
      changed.openUnsafe()
    },
    reading: <A, E, R>(read: Effect.Effect<A, E, R>) =>
      Effect.catchCause(read, (cause): Effect.Effect<never, E | RecordCorrupted> => {
        const error = Cause.squash(cause)
        return marksFor(error) && error instanceof RecordCorrupted
          ? Effect.fail(error)
          : Effect.failCause(cause)
      }),
    unlessDamaged: (read) => {
      try {
        return read()
      } catch (error) {
        if (marksFor(error)) return undefined
        throw error
      }
    },
    clear: (...reasons) => {
      if (current === undefined || !reasons.includes(current)) return
      report({ _tag: "DamageCleared", reason: current })
      current = undefined
      isMarked.closeUnsafe()
      changed.openUnsafe()
    },
    canRebuild: Effect.map(
      canReopen,
      (isAttached) => isAttached && rebuilds.obstacle() === undefined
    ),
    stopToRebuild: Effect.gen(function* () {
      mark.set("scan")
      yield* store
      if (!(yield* canReopen)) return
      yield* Deferred.fail(
        stop,
        new RecordCorrupted({ record: "state", groupId, reason: "inconsistent" })
      )
    })
  }
  const retryOldState = () => {
    if (current !== "apply" && current !== "unreadable") return
    current = "scan"
    changed.openUnsafe()
  }
  return Context.make(DamageMark, mark).pipe(Context.add(Rebuilds, { ...rebuilds, retryOldState }))
})

/** A note that cannot be read counts as the mark `read`, so a scan decides. */
function storedMark(local: LocalStore["Service"]): Mark.Reason | undefined {
  const text = Result.getOrElse(
    Result.try(() => local.readNote(Note.damage)?.toString()),
    () => "read"
  )
  return text === undefined ? undefined : (Mark.reasons.find((reason) => reason === text) ?? "read")
}

const makeRebuilds = Effect.fnUntraced(function* (
  stopRequested: Rebuilds["Service"]["stopRequested"]
) {
  const clock = yield* Clock.Clock
  const local = yield* LocalStore
  const { intervalMillis, retryMillis } = yield* RebuildPolicy
  const canPull = Option.isSome(yield* Effect.serviceOption(StatePull))
  /** A damaged note counts as absent, because a healthy node needs neither of these notes. */
  const read = (name: Note.Name) => Result.getOrUndefined(Result.try(() => local.readNote(name)))
  const body = read(Note.peers)
  let peers = body && Result.getOrUndefined(PeersNote.decode(body))
  let failedAtMillis = Number.NaN
  const millisSince = (atMillis: number) => Math.abs(clock.currentTimeMillisUnsafe() - atMillis)
  let rebuiltAtMillis = Number(read("note/rebuilt")?.toString())
  const recentAtMillis = () =>
    millisSince(rebuiltAtMillis) < intervalMillis ? rebuiltAtMillis : undefined
  const rebuilds: Omit<Rebuilds["Service"], "retryOldState"> = {
    peers: () => peers,
    keepPeers: (next) =>
      Effect.suspend(() => {
        const isNews = peers === undefined ? next.members.length > 1 : next.index > peers.index
        if (!canPull || !isNews) return Effect.void
        peers = next
        return local.writeNote(Note.peers, PeersNote.encode(next))
      }),
    obstacle: () => {
      if (!canPull || peers === undefined || peers.members.length < 2) return "noPeers"
      if (millisSince(failedAtMillis) < retryMillis) return "noDonor"
      return recentAtMillis() === undefined ? undefined : "tooSoon"
    },
    recentAtMillis,
    succeeded: Effect.suspend(() => {
      rebuiltAtMillis = clock.currentTimeMillisUnsafe()
      return local.writeNote("note/rebuilt", Buffer.from(String(rebuiltAtMillis)))
    }),
    failed: () => {
      failedAtMillis = clock.currentTimeMillisUnsafe()
    },
    stopRequested
  }
  return rebuilds
})

export const layer: Layer.Layer<DamageMark | Rebuilds, never, Boot | LocalStore | Telemetry> =
  Layer.effectContext(make)
