/**
 * Watching behind RPC: for as long as the caller may read those keys, and this node serves (SPEC §22).
 *
 * The next changes are read once the last ones were taken, so a slow client costs no memory. Proof:
 * `test/contracts/Watch.ts`, `test/e2e/Watch.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Pull from "effect/Pull"
import * as Stream from "effect/Stream"
import { WatchApi } from "../../domain/api/WatchApi.ts"
import { type NodeStopped, NotLeader } from "../../domain/engine/Errors.ts"
import { AccessDenied } from "../../domain/grants/Errors.ts"
import { AccessAdmin } from "../../services/administration/AccessAdmin.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import { Watch } from "../../services/requests/Watch.ts"
import { stillAllowed } from "../../services/rpc/RequestCaller.ts"
import { RpcDrain } from "./Drain.ts"
import * as Requests from "./Requests.ts"

export const layer = WatchApi.toLayer(
  Effect.gen(function* () {
    const { changes, keep } = yield* Watch
    const { serve } = yield* Requests.make
    const allowed = Effect.flatten(stillAllowed)
    const over = yield* makeOver
    /** Costs little for each of many who hear of one change: no queue lies between. */
    const untilOver = <A, E>(pull: Pull.Pull<ReadonlyArray<A>, E>) =>
      Effect.raceFirst(pull, over).pipe(
        Effect.flatMap((sets) => Effect.as(allowed, [sets] as const)),
        // Whoever judges requests makes a refusal of it.
        Effect.catchIf((failure) => failure instanceof AccessDenied, Effect.die)
      )
    return WatchApi.of({
      Watch: (options, request) =>
        Stream.unwrap(
          serve(
            request,
            Effect.sync(() =>
              Stream.transformPull(changes({ ...options, marks: true }), (pull) =>
                Effect.succeed(untilOver(pull))
              )
            )
          )
        ),
      WatchKeep: (options, request) => serve(request, keep(options)),
      WatchLimit: ({ bytes }, request) => serve(request, keep({ bytes }))
    })
  })
)

const lookMillis = 250

type Over = Effect.Effect<never, NodeStopped | NotLeader>

/**
 * Fails once this node stops, or is cut off: another node may have news. When access changes, every watch is
 * judged again.
 */
const makeOver = Effect.gen(function* () {
  const { current } = yield* AccessAdmin
  const status = yield* NodeStatus
  const { draining } = yield* RpcDrain
  /** A set, as thousands come and go with each change. */
  const waiting = new Set<(failure: Over) => void>()
  let failure: Over | undefined
  let isStopping = false
  const end = (reason: NodeStopped | NotLeader) => {
    const over = Effect.fail(reason)
    failure = over
    for (const told of [...waiting]) told(over)
  }
  const stopping = Effect.catch(draining, (stopped) =>
    Effect.sync(() => {
      isStopping = true
      end(stopped)
    })
  )
  let access = current()
  const judgeAgain = () => {
    if (access === current()) return
    access = current()
    const judged = Effect.andThen(
      Effect.flatten(stillAllowed),
      Effect.suspend(() => over)
    )
    for (const resume of [...waiting]) resume(judged as Over)
  }
  const look = Effect.sync(() => {
    const { unready } = status.read()
    judgeAgain()
    if (isStopping) return
    if (unready === undefined) failure = undefined
    else end(new NotLeader({ leader: undefined, detail: unready.detail }))
  })
  yield* Effect.forkScoped(stopping)
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(look, Effect.sleep(lookMillis))))
  const over: Over = Effect.callback<never, NodeStopped | NotLeader>((resume) => {
    if (failure !== undefined) return resume(failure)
    const told = (end: Over) => {
      waiting.delete(told)
      resume(end)
    }
    waiting.add(told)
    return Effect.sync(() => waiting.delete(told))
  })
  return over
})
