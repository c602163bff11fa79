/**
 * The RPC handlers for watches. A watch ends if the caller loses access to the watched keys, or if this node
 * is no longer ready (SPEC §22).
 *
 * Only a few responses are sent before the client acknowledges them (`StreamWindow`), so a slow client costs
 * little memory. Proof: `test/contracts/Watch.ts`, `test/e2e/Watch.test.ts`,
 * `test/layers/procedures/ChangeAccess.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import type * as Pull from "effect/Pull"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../domain/Ids.ts"
import { grantOf } from "../../../domain/membership/grants/Access.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import * as Rights from "../../../domain/membership/grants/Rights.ts"
import * as DiskWait from "../../../domain/replication/engine/DiskWait.ts"
import { type NodeStopped, NotLeader } from "../../../domain/replication/engine/Errors.ts"
import * as ChangeFrame from "../../../domain/server/api/ChangeFrame.ts"
import type { PayloadOf } from "../../../domain/server/api/Operations.ts"
import { WatchApi } from "../../../domain/server/api/WatchApi.ts"
import type { ChangeSet } from "../../../domain/store/watch/Change.ts"
import { Compacted } from "../../../domain/store/watch/Errors.ts"
import * as KeyWait from "../../../domain/store/watch/KeyWait.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { NodeStatus, unreadyOf } from "../../../services/node/NodeStatus.ts"
import * as ClientChoice from "../../../services/server/ClientChoice.ts"
import { RequestCaller, stillAllowed } from "../../../services/server/RequestCaller.ts"
import type { Room } from "../../../services/store/KvStore.ts"
import { Watch, type WatchOptions } from "../../../services/store/Watch.ts"
import { WatchSink } from "../../../services/store/WatchSink.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as DirectServer from "./DirectServer.ts"
import { RpcDrain } from "./Drain.ts"
import * as Requests from "./Requests.ts"
import { ResponseBudget } from "./ResponseBudget.ts"

export const layer = WatchApi.toLayer(
  Effect.gen(function* () {
    const { changes, keep } = yield* Watch
    const { serve } = yield* Requests.make
    const checkAccess = Effect.flatten(stillAllowed)
    const watchEnd = yield* makeWatchEnd
    const { current } = yield* AccessAdmin
    /** Fails if a change of the caller's rights hides this revision of the span. */
    const checkPast = ({ span }: WatchOptions, from: Revision | undefined) =>
      Effect.withFiber((fiber): Effect.Effect<void, Compacted> => {
        const caller = fiber.getRef(RequestCaller)
        const grant = caller._tag === "Client" ? grantOf(current(), caller.pin) : undefined
        const oldest = (grant === undefined ? 0 : Rights.pastOf(grant, span)) as Revision
        // A span without any past is outside the client's rights, which `checkAccess` reports.
        return from !== undefined && from < oldest && Number.isFinite(oldest)
          ? Effect.fail(new Compacted({ from, oldest }))
          : Effect.void
      })
    /**
     * Pulls the next changes, or fails if the watch must end. Racing `pull` against `watchEnd` is cheaper
     * than keeping a queue for each watcher. The cost matters when one change wakes many watchers.
     */
    const untilEnd = <E>(pull: Pull.Pull<ReadonlyArray<ChangeSet>, E>, options: WatchOptions) =>
      Effect.raceFirst(pull, watchEnd).pipe(
        // The end of a key wait reveals a change too.
        Effect.tapError((end) => (Cause.isDone(end) ? checkAccess : Effect.void)),
        // A stalled watcher may have lost its keys, and regained them.
        Effect.tap((sets) =>
          checkPast(options, sets.find(({ changes }) => changes.length > 0)?.revision)
        ),
        Effect.flatMap((sets) => Effect.as(checkAccess, [sets] as const)),
        // `Authorization` turns this defect back into a failure.
        Effect.catchIf((failure) => failure instanceof AccessDenied, Effect.die)
      )
    const responses = (options: WatchOptions, room: Room) =>
      Stream.transformPull(changes({ ...options, marks: true, room }), (pull) =>
        Effect.succeed(untilEnd(pull, options))
      )
    /** If the client asks for the direct path, the stream carries only the end of the watch. */
    const open = Effect.fnUntraced(function* ({ directId, ...options }: PayloadOf<"Watch">) {
      if (!KeyWait.isAsked(options)) yield* checkPast(options, options.from)
      const connection = yield* DirectServer.Current
      if (directId === undefined || connection === undefined) {
        return responses(options, (yield* ResponseBudget).streamed)
      }
      const { room, send, sink } = yield* connection.watchers.open(directId)
      return Stream.runForEach(responses(options, room), (sets) =>
        send(ChangeFrame.encode(sets))
      ).pipe(Effect.provideService(WatchSink, sink), Stream.fromEffectDrain)
    })
    return WatchApi.of({
      Watch: (payload, request) => Stream.unwrap(serve(request, open(payload))),
      WatchKeep: (options, request) => serve(request, keep(options)),
      WatchLimit: ({ bytes }, request) => serve(request, keep({ bytes }))
    })
  })
)

const checkMillis = 250

type WatchEnd = Effect.Effect<never, NodeStopped | NotLeader>

/**
 * Returns an effect that fails when this node starts to shut down or stops being ready. The failure ends the
 * watch, and the client should then continue on another node. The effect also rechecks the watcher's access
 * whenever the grants change.
 */
const makeWatchEnd = Effect.gen(function* () {
  const { current } = yield* AccessAdmin
  const status = yield* NodeStatus
  const { draining } = yield* RpcDrain
  /** The waiting watchers, and whether each can leave. Each change can add and remove thousands of them. */
  const watchers = new Map<(failure: WatchEnd) => void, boolean>()
  let failure: WatchEnd | undefined
  /** False while only a disk hangs, for which a watcher without another member waits. */
  let isForAll = true
  let isStopping = false
  const end = (reason: NodeStopped | NotLeader, endsAll = true) => {
    isForAll = endsAll
    const watchEnd = Effect.fail(reason)
    failure = watchEnd
    for (const [resumeWatcher, canLeave] of [...watchers])
      if (isForAll || canLeave) resumeWatcher(watchEnd)
  }
  const stopping = Effect.catch(draining, (reason) =>
    Effect.sync(() => {
      isStopping = true
      end(reason)
    })
  )
  let access = current()
  const judgeAgain = () => {
    if (access === current()) return
    access = current()
    const recheck = Effect.andThen(
      Effect.flatten(stillAllowed),
      Effect.suspend(() => watchEnd)
    )
    for (const resume of [...watchers.keys()]) resume(recheck as WatchEnd)
  }
  const checkStatus = Effect.sync(() => {
    const unready = unreadyOf(status)
    judgeAgain()
    if (isStopping) return
    if (unready === undefined) failure = undefined
    else
      end(
        new NotLeader({ leader: undefined, detail: unready.detail }),
        !DiskWait.isDetail(unready.detail)
      )
  })
  yield* Effect.forkScoped(stopping)
  yield* Periodic.forever("watch checks", Effect.andThen(checkStatus, Effect.sleep(checkMillis)))
  const waitAs = (canLeave: boolean): WatchEnd =>
    Effect.callback<never, NodeStopped | NotLeader>((resume) => {
      if (failure !== undefined && (isForAll || canLeave)) return resume(failure)
      const resumeWatcher = (outcome: WatchEnd) => {
        watchers.delete(resumeWatcher)
        resume(outcome)
      }
      watchers.set(resumeWatcher, canLeave)
      return Effect.sync(() => watchers.delete(resumeWatcher))
    })
  const watchEnd: WatchEnd = Effect.withFiber((fiber) => waitAs(ClientChoice.canLeave(fiber)))
  return watchEnd
})
