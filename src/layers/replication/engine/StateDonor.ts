/**
 * Sends this node's state to a member that rebuilds its own (SPEC §26). Any member can do so, without a
 * quorum, unless it is damaged, halted or removed.
 *
 * Proof: `test/layers/replication/engine/StateRebuild.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { Raft } from "../../../domain/replication/raft/Raft.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Boot } from "../../../services/node/Boot.ts"
import type { Receiver } from "../../../services/replication/Transport.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import type { CatchUpHold } from "./CatchUpHold.ts"
import type { Driver } from "./Driver.ts"
import * as SnapshotSource from "./SnapshotSource.ts"

type Needs = Exclude<Effect.Services<ReturnType<typeof SnapshotSource.open>>, Scope.Scope>

export const make = Effect.fnUntraced(function* (raft: Raft, driver: Driver, holdFor: CatchUpHold) {
  const { groupId, memberId: from } = yield* Boot
  const store = yield* StateStore
  const { report } = yield* Telemetry
  const context = yield* Effect.context<Needs>()
  const donate: NonNullable<Receiver["donate"]> = (to, send) =>
    Effect.gen(function* () {
      if (driver.isStopped || driver.members.isRemoved) return
      yield* store.flush
      const source = yield* SnapshotSource.open(groupId)
      if (source === undefined) return
      const { bytes, snapshot } = source
      yield* holdFor(to, snapshot.index)
      // The term is read after the view, so it is at least the term that committed the view's last entry.
      yield* send({ _tag: "InstallSnapshot", from, to, term: raft.status().term, snapshot }, bytes)
      report({ _tag: "SnapshotSent", peer: to, index: snapshot.index })
    }).pipe(
      Effect.scoped,
      Effect.provideContext(context),
      Effect.catchCause((cause) =>
        Effect.sync(() =>
          report({ _tag: "SnapshotNotSent", peer: to, reason: String(Cause.squash(cause)) })
        )
      )
    )
  return donate
})
