/**
 * Lets another member answer a read that has met damage on this node (SPEC §26).
 *
 * Each member is asked once, in the caller's name. A forwarded read is never passed on, so there is no loop.
 * If no member answers, the caller gets this node's `ValueCorrupted`.
 * Proof: `test/layers/server/forwarding/OtherCopies.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import type { LogIndex, MemberId, Revision } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import type { PayloadOf } from "../../../domain/server/api/Operations.ts"
import { ValueCorrupted } from "../../../domain/store/kv/Errors.ts"
import { ClusterAdmin } from "../../../services/membership/ClusterAdmin.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { briefOf, NodeStatus } from "../../../services/node/NodeStatus.ts"
import { ForwardedRequest } from "../../../services/server/ForwardedRequest.ts"
import {
  type Ask,
  type Member,
  MemberConnection
} from "../../../services/server/MemberConnection.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import type { OtherHistory } from "../../../services/store/OtherHistory.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

export type Needs = ClusterAdmin | MemberConnection | NodeConfig | NodeStatus

/** Asks the other members in turn, and returns the first answer. Fails with `damage` if there is none. */
export type AskOthers = <A>(
  damage: ValueCorrupted,
  request: Ask<A, unknown>,
  options?: { readonly stale?: boolean | undefined }
) => Effect.Effect<A, ValueCorrupted>

const pollMillis = 50
/** How long the largest answer takes over the slowest link. The connection notices a silent member sooner. */
const transferMillisMax = Limits.answerBytesMax / Limits.linkBytesPerMilliMin

export const make: Effect.Effect<AskOthers, never, Needs> = Effect.gen(function* () {
  const cluster = yield* ClusterAdmin
  const connection = yield* MemberConnection
  const node = yield* NodeStatus
  const { readTimeoutMillis } = yield* NodeConfig
  /** A stale read must not go back in time: its caller may have waited for this node to catch up. */
  const awaitApplied = (id: MemberId, index: LogIndex) =>
    connection
      .ask(id, (member) => member.AdminStatus())
      .pipe(
        Effect.repeat({
          until: ({ appliedIndex }) => appliedIndex >= index,
          schedule: Schedule.spaced(pollMillis)
        }),
        Effect.provideService(RequestCaller, { _tag: "Operator" })
      )
  const askOthers: AskOthers = (damage, request, options) =>
    Effect.gen(function* () {
      if (yield* ForwardedRequest) return yield* damage
      const { appliedIndex, memberId } = briefOf(node)
      const others = cluster.members().filter(({ id }) => id !== memberId)
      for (const { id } of others.toSorted((a, b) => Number(b.isLeader) - Number(a.isLeader))) {
        const ready: Effect.Effect<unknown, unknown> =
          options?.stale === true ? awaitApplied(id, appliedIndex) : Effect.void
        const answer = yield* ready.pipe(
          RunningClock.timeout(readTimeoutMillis),
          Effect.andThen(connection.ask(id, request)),
          RunningClock.timeout(readTimeoutMillis + transferMillisMax),
          Effect.option
        )
        if (answer._tag === "Some") return answer.value
      }
      return yield* damage
    })
  return askOthers
})

export const isDamage = (error: unknown): error is ValueCorrupted => error instanceof ValueCorrupted

/** Replaces a frame's damaged answers. If the frame overflows, the client requests its last keys again. */
export const completeFrame = Effect.fnUntraced(function* (
  askOthers: AskOthers,
  { keys, ...options }: PayloadOf<"KvGetAll">,
  own: ReadonlyArray<KvFrame.Answer>
): Effect.fn.Return<ReadonlyArray<KvFrame.Answer>> {
  const answers = [...own]
  const damage = own.find(isDamage)!
  const fill = Effect.fnUntraced(function* (member: Member) {
    const places = [...answers.keys()].filter((place) => isDamage(answers[place]))
    const { answers: results } = yield* member.KvGetAll({
      ...options,
      keys: places.map((place) => keys[place]!)
    })
    for (const [at, place] of places.entries()) {
      const result = results[at]
      if (!(result instanceof Error) || result instanceof AccessDenied) answers[place] = result
    }
    if (answers.some(isDamage)) return yield* damage
  })
  yield* Effect.catch(askOthers(damage, fill, options), () => Effect.void)
  let bytes = 0
  return answers.map((answer, place) => {
    bytes += answer instanceof Uint8Array ? answer.length : 0
    return place > 0 && bytes > KvFrame.resultBytesMax ? undefined : answer
  })
})

/** Reads a page of the history as the first response of a watch that gets past `from`. */
export const historyOf =
  (askOthers: AskOthers): OtherHistory =>
  (damage, { from, span }) =>
    askOthers(damage, (member) =>
      member.Watch({ span, from, isOnePage: true }).pipe(
        Stream.filter((sets) => sets.some(({ revision }) => revision >= from)),
        Stream.runHead,
        Effect.flatMap(Effect.fromOption),
        Effect.map((sets) => ({
          sets: sets.filter(({ changes }) => changes.length > 0),
          next: (sets.at(-1)!.revision + 1) as Revision
        }))
      )
    )
