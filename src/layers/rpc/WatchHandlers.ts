/**
 * The RPC handlers for watches. A watch ends if the caller loses access to the watched keys, or if this node
 * is no longer ready (SPEC §22).
 *
 * Only a few responses are sent before the client acknowledges them (`StreamWindow`), so a slow client costs
 * little memory. Proof: `test/contracts/Watch.ts`, `test/e2e/Watch.test.ts`.
 */

import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import type * as Pull from "effect/Pull"
import * as Stream from "effect/Stream"
import * as ChangeFrame from "../../domain/api/ChangeFrame.ts"
import type { PayloadOf } from "../../domain/api/Operations.ts"
import { WatchApi } from "../../domain/api/WatchApi.ts"
import * as DiskWait from "../../domain/engine/DiskWait.ts"
import { type NodeStopped, NotLeader } from "../../domain/engine/Errors.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"
import { NodeStatus, unreadyOf } from "../../services/node/NodeStatus.ts"
import type { Room } from "../../services/requests/KvStore.ts"
import { Watch, type WatchOptions } from "../../services/requests/Watch.ts"
import { WatchSink } from "../../services/requests/WatchSink.ts"
import * as ClientChoice from "../../services/rpc/ClientChoice.ts"
import { stillAllowed } from "../../services/rpc/RequestCaller.ts"
import * as Periodic from "../runtime/Periodic.ts"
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
    /**
     * Pulls the next changes, or fails if the watch must end. Racing `pull` against `watchEnd` is cheaper
     * than keeping a queue for each watcher. The cost matters when one change wakes many watchers.
     */
    const untilEnd = <A, E>(pull: Pull.Pull<ReadonlyArray<A>, E>) =>
      Effect.raceFirst(pull, watchEnd).pipe(
        // The end of a key wait reveals a change too.
        Effect.tapError((end) => (Cause.isDone(end) ? checkAccess : Effect.void)),
        Effect.flatMap((sets) => Effect.as(checkAccess, [sets] as const)),
        // `Authorization` turns this defect back into a failure.
        Effect.catchIf((failure) => failure instanceof AccessDenied, Effect.die)
      )
    const responses = (options: WatchOptions, room: Room) =>
      Stream.transformPull(changes({ ...options, marks: true, room }), (pull) =>
        Effect.succeed(untilEnd(pull))
      )
    /** If the client asks for the direct path, the stream carries only the end of the watch. */
    const open = Effect.fnUntraced(function* ({ directId, ...options }: PayloadOf<"Watch">) {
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
