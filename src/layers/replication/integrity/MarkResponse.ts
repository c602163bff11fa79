/**
 * What a running member does about its mark (SPEC §26). It hands over the leadership, confirms the damage,
 * and stops to rebuild once the cluster can spare it.
 * Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Semaphore from "effect/Semaphore"
import type { MemberId } from "../../../domain/Ids.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import * as Membership from "../../../domain/replication/raft/Membership.ts"
import { successorsOf } from "../../../domain/replication/raft/Successor.ts"
import type { Health } from "../../../domain/server/api/CheckApi.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { scanCondition } from "../../../services/storage/StateCondition.ts"
import type { CheckCalls } from "./CheckCalls.ts"

const pauseMillis = 2_000
/** The time for the answer of a check to leave this node before the node stops. */
const answerMillis = 250

const isHealthy = (health: Health | undefined): boolean =>
  health?.isReady === true && !Mark.isConvicted(health.mark)

/**
 * Of several damaged members, the one with the lowest id goes first. The others must be a majority without
 * it. Two voters cannot spare one, so they accept a pause.
 */
function canBeSpared(
  self: MemberId,
  membership: Membership.Membership,
  healths: ReadonlyMap<MemberId, Health>
): boolean {
  const isNext = ![...healths].some(
    ([id, { canRebuild, mark }]) => id < self && Mark.isConvicted(mark) && canRebuild
  )
  const others = membership.voters.filter((id) => id !== self)
  const readyCount = others.filter((id) => healths.get(id)?.isReady === true).length
  const isEnough = 2 * readyCount > membership.voters.length || readyCount === others.length
  return isNext && isEnough && !Membership.isJoint(membership)
}

/** `checkLock` is held while this node leads a check for a caller, who must get the result. */
export const make = Effect.fnUntraced(function* (
  { ask, healths }: CheckCalls,
  checkLock: Semaphore.Semaphore
) {
  const engine = yield* RaftEngine
  const mark = yield* DamageMark
  const { memberId: self } = yield* Boot
  const { walkRisk } = yield* scanCondition
  const scanAt = (member: MemberId) => ask(member, (check) => check.CheckScan())

  const handOver = Effect.gen(function* () {
    if (successorsOf(engine.status()).length === 0) return
    const all = yield* healths
    const successor = successorsOf(engine.status()).find((id) => isHealthy(all.get(id)))
    if (successor !== undefined) yield* Effect.ignore(engine.transferLeadership(successor))
  })
  const findDonor = Effect.map(healths, (all) =>
    canBeSpared(self, engine.status().membership, all)
      ? [...all.keys()].find((id) => id !== self && isHealthy(all.get(id)))
      : undefined
  )
  const stopIfStillDue = Effect.gen(function* () {
    yield* Effect.sleep(answerMillis)
    const isSpared = mark.current() === "outvoted" || (yield* findDonor) !== undefined
    if (isSpared && Mark.isConvicted(mark.current())) yield* mark.stopToRebuild
  }).pipe(checkLock.withPermit)

  const respond = Effect.gen(function* () {
    if (!Mark.isConvicted(mark.current()) || engine.halted() !== undefined) return
    yield* handOver
    if (mark.current() === "outvoted") return yield* stopIfStillDue
    if (walkRisk() !== undefined) return
    if (mark.current() === "read") yield* scanAt(self)
    if (mark.current() !== "scan" || !(yield* mark.canRebuild)) return
    const donor = yield* findDonor
    if (donor === undefined) return
    // Scan this member again, because clients may have overwritten the damaged rows meanwhile.
    const [own, other] = yield* Effect.all([scanAt(self), scanAt(donor)], { concurrency: 2 })
    if (own.findingCount > 0 && other.findingCount === 0) yield* stopIfStillDue
  })
  return Effect.forever(
    Effect.all([mark.marked, Effect.ignore(respond), Effect.sleep(pauseMillis)])
  )
})
