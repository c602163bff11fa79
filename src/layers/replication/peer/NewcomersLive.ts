/**
 * Asks the known members whether a newcomer is still a member. A newcomer is a peer that is not in this
 * node's member list yet. At most one inquiry runs per newcomer.
 *
 * Proof: `test/layers/replication/peer/Newcomers.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Semaphore from "effect/Semaphore"
import type { MemberId } from "../../../domain/Ids.ts"
import { NewcomerUnknown } from "../../../domain/membership/members/Errors.ts"
import * as MembershipVerdict from "../../../domain/membership/members/MembershipVerdict.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import {
  type Ask,
  type Decision,
  type Newcomer,
  Newcomers
} from "../../../services/replication/Newcomers.ts"
import { PeerKeys } from "../../../services/storage/PeerKeys.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

/**
 * The maximum number of newcomers tracked. At the limit, the oldest newcomer is forgotten. If it reconnects,
 * the members are asked about it again.
 */
const casesMax = 64

/**
 * An unconfirmed newcomer drops off the waiting list after this long without a greeting. It has probably
 * stopped, because a running newcomer redials at least every two seconds.
 */
const presentMillis = 30_000

/**
 * Once the members confirm a newcomer, their answer is trusted for this long. The answer must expire, because
 * the newcomer may later be removed from the cluster.
 */
const confirmedMillis = 60_000

interface Case {
  readonly newcomer: Newcomer
  readonly decision: Decision
  readonly decidedAtMillis: number
  readonly isUnderWay: boolean
  readonly greetedAtMillis: number
}

/** The case of a newcomer that greets for the first time. */
const unasked = { decision: "asking", decidedAtMillis: 0, isUnderWay: false } as const

const make = Effect.gen(function* () {
  const keys = yield* PeerKeys
  const { capabilityTimeoutMillis, peerConnectTimeoutMillis } = yield* NodeConfig
  const fork = yield* FiberSet.makeRuntime<never>()
  const nowMillis = yield* MonotonicClock.now
  const cases = new Map<string, Case>()
  /** Without it, the second of two concurrent writes would drop the pin of the first. */
  const pinsTurn = yield* Semaphore.make(1)
  let ask: Ask | undefined
  /**
   * The time limit for a member's answer about a newcomer. Before the member can answer, it may need to
   * connect and catch up. The limit is twice the time that is allowed for those two steps.
   */
  const answerMillisMax = 2 * (peerConnectTimeoutMillis + capabilityTimeoutMillis)

  const inquire = (newcomer: Newcomer, members: ReadonlyArray<MemberId>, askMember: Ask) =>
    Effect.gen(function* () {
      const answers = yield* Effect.forEach(
        members,
        (member) => RunningClock.timeoutOption(askMember(member, newcomer), answerMillisMax),
        { concurrency: "unbounded" }
      )
      const decision = MembershipVerdict.agreed(answers.map(Option.getOrUndefined)) ?? "unanswered"
      const newest = cases.get(keyOf(newcomer))
      if (newest !== undefined) {
        const decidedAtMillis = nowMillis()
        cases.set(keyOf(newcomer), { ...newest, decision, decidedAtMillis, isUnderWay: false })
      }
    })
  const keep = (entry: Case) => {
    cases.set(keyOf(entry.newcomer), entry)
    const [oldest] = cases.keys()
    if (cases.size > casesMax && oldest !== undefined) cases.delete(oldest)
  }
  const unanswered = () =>
    [...cases.values()].flatMap(({ decision, greetedAtMillis, newcomer }) =>
      decision === "unanswered" && nowMillis() - greetedAtMillis < presentMillis ? [newcomer] : []
    )
  return Newcomers.of({
    unanswered,
    decide: (newcomer, members) => {
      const previous = cases.get(keyOf(newcomer)) ?? unasked
      const greetedAtMillis = nowMillis()
      const ageMillis = greetedAtMillis - previous.decidedAtMillis
      const isExpired = previous.decision === "member" && ageMillis >= confirmedMillis
      const decision = isExpired ? "asking" : previous.decision
      const isOpen = decision === "asking" || decision === "unanswered"
      const shouldInquire = isOpen && ask !== undefined && !previous.isUnderWay
      const isUnderWay = shouldInquire || previous.isUnderWay
      keep({ ...previous, newcomer, decision, isUnderWay, greetedAtMillis })
      if (shouldInquire && ask !== undefined) fork(inquire(newcomer, members, ask))
      return decision
    },
    forgetBelow: (nextMemberId) => {
      for (const [key, { newcomer }] of cases) if (newcomer.id < nextMemberId) cases.delete(key)
    },
    accept: Effect.fnUntraced(function* (nodeName, id) {
      const waiting = unanswered().filter(
        (newcomer) => newcomer.nodeName === nodeName && (id === undefined || newcomer.id === id)
      )
      const [newcomer, another] = waiting
      if (newcomer === undefined || another !== undefined) {
        return yield* new NewcomerUnknown({ nodeName, memberIds: waiting.map(({ id }) => id) })
      }
      const pins = () => new Map([...keys.told(), [newcomer.id, newcomer.pin]])
      yield* Effect.orDie(pinsTurn.withPermit(Effect.suspend(() => keys.admit(pins()))))
      cases.delete(keyOf(newcomer))
      return newcomer
    }),
    askedBy: (askMember) => {
      ask = askMember
    }
  })
})

/**
 * Returns the string that identifies a newcomer in the map `cases`. The string omits the node's name: a
 * voucher's signature does not cover the name, so a newcomer could claim a false name.
 */
const keyOf = ({ id, incarnation, pin }: Newcomer): string => `${id} ${incarnation} ${pin}`

export const layer: Layer.Layer<Newcomers, never, NodeConfig | PeerKeys> = Layer.effect(
  Newcomers,
  make
)
