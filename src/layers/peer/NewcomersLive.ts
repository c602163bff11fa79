/**
 * Asks the members that this node knows about each newcomer, one inquiry at a time for each.
 *
 * Proof: `test/layers/peer/Newcomers.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import type { MemberId } from "../../domain/Ids.ts"
import { NewcomerUnknown } from "../../domain/members/Errors.ts"
import * as Standing from "../../domain/members/Standing.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { type Ask, type Decision, type Newcomer, Newcomers } from "../../services/peer/Newcomers.ts"
import { PeerKeys } from "../../services/storage/PeerKeys.ts"
import * as MonotonicClock from "../MonotonicClock.ts"

/** The oldest is dropped, and decided again if that node comes back. */
const casesMax = 64

/** A node that is refused dials again every two seconds at most. */
const presentMillis = 30_000

/** A confirmation is of its moment: a node that connects again later may have been removed since. */
const confirmedMillis = 60_000

interface Case {
  readonly newcomer: Newcomer
  readonly decision: Decision
  readonly decidedAtMillis: number
  readonly isUnderWay: boolean
  readonly greetedAtMillis: number
}

const make = Effect.gen(function* () {
  const keys = yield* PeerKeys
  const { capabilityTimeoutMillis, peerConnectTimeoutMillis } = yield* NodeConfig
  const fork = yield* FiberSet.makeRuntime<never>()
  const nowMillis = yield* MonotonicClock.now
  const cases = new Map<string, Case>()
  let ask: Ask | undefined
  /** Time to connect, and for the member to catch up before it answers; then as much again. */
  const answerMillisMax = 2 * (peerConnectTimeoutMillis + capabilityTimeoutMillis)

  const inquire = (found: Case, members: ReadonlyArray<MemberId>, by: Ask) =>
    Effect.gen(function* () {
      const { newcomer } = found
      const answers = yield* Effect.forEach(
        members,
        (member) => Effect.timeoutOption(by(member, newcomer), answerMillisMax),
        { concurrency: "unbounded" }
      )
      const decision = Standing.agreed(answers.map(Option.getOrUndefined)) ?? "unanswered"
      const newest = cases.get(keyOf(newcomer))
      if (newest !== undefined) {
        const decidedAtMillis = nowMillis()
        cases.set(keyOf(newcomer), { ...newest, decision, decidedAtMillis, isUnderWay: false })
      }
    })
  const keep = (found: Case) => {
    cases.set(keyOf(found.newcomer), found)
    const [oldest] = cases.keys()
    if (cases.size > casesMax && oldest !== undefined) cases.delete(oldest)
  }
  const current = (known: Case | undefined): Decision => {
    if (known === undefined) return "asking"
    const { decidedAtMillis, decision } = known
    const isOld = decision === "member" && nowMillis() - decidedAtMillis >= confirmedMillis
    return isOld ? "asking" : decision
  }
  const unanswered = () =>
    [...cases.values()].flatMap(({ decision, greetedAtMillis, newcomer }) =>
      decision === "unanswered" && nowMillis() - greetedAtMillis < presentMillis ? [newcomer] : []
    )
  return Newcomers.of({
    unanswered,
    decide: (newcomer, members) => {
      const known = cases.get(keyOf(newcomer))
      const decision = current(known)
      const isOpen = decision === "asking" || decision === "unanswered"
      const begins = isOpen && ask !== undefined && known?.isUnderWay !== true
      const isUnderWay = begins || known?.isUnderWay === true
      const { decidedAtMillis = 0 } = known ?? {}
      const found = {
        ...{ newcomer, decision, decidedAtMillis, isUnderWay },
        greetedAtMillis: nowMillis()
      }
      keep(found)
      if (begins && ask !== undefined) fork(inquire(found, members, ask))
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
      yield* Effect.orDie(keys.admit(new Map([...keys.told(), [newcomer.id, newcomer.pin]])))
      cases.delete(keyOf(newcomer))
      return newcomer
    }),
    askedBy: (by) => {
      ask = by
    }
  })
})

/** What members have signed: not the name. */
const keyOf = ({ id, incarnation, pin }: Newcomer): string => `${id} ${incarnation} ${pin}`

export const layer: Layer.Layer<Newcomers, never, NodeConfig | PeerKeys> = Layer.effect(
  Newcomers,
  make
)
