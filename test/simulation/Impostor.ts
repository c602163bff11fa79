/**
 * A node that has the key of no member and speaks as one: it tells whoever leads that each of the others
 * has the whole log, and it tells one that follows to be a member that was added lately, and leads. Who was
 * removed says so too, with its own key, also to a member that was away since before the removed one joined.
 * Members with pins accept none of it (SPEC §9); from a cluster without pins it keeps away.
 */
import * as Effect from "effect/Effect"
import type { MemberId } from "../../src/domain/Ids.ts"
import type { Members } from "../../src/domain/members/Members.ts"
import { identityOf } from "../support/NodeIdentities.ts"
import * as Claims from "./Claims.ts"
import type { Operators } from "./Operators.ts"
import type { World } from "./World.ts"

const { pin } = identityOf(255)
/** No cluster here comes to so many members. */
const newcomer = 99 as MemberId

/**
 * A follower that has yet to learn that a member joined and was removed, and that reaches a member that knows
 * of the removal. The signatures of others still speak for the removed one there.
 */
const misled = ({ cluster, nameOf, network, watch }: World, pinnedAt: number, leader: string) => {
  const applierOf = (id: MemberId) => cluster.applier(nameOf.get(id)!)
  const membersOf = (id: MemberId) => applierOf(id).members
  const isGone = ({ byId, nextMemberId }: Members, id: MemberId) =>
    id < nextMemberId && !byId.has(id)
  const newest = cluster.applier(leader).members
  const gone = [...nameOf.keys()].flatMap((id) =>
    isGone(newest, id as MemberId) ? [id as MemberId] : []
  )
  const followers = watch
    .watched()
    .map(({ raft }) => raft.status())
    .filter(({ applied, role }) => role !== "Leader" && applied >= pinnedAt)
  for (const status of followers) {
    const { byId, nextMemberId } = membersOf(status.id)
    const removed = gone.find((id) => id >= nextMemberId)
    if (removed === undefined) continue
    const isTold = followers.some(
      ({ applied, id }) =>
        id !== status.id &&
        // Until the round is over that applies the removal, it answers for the member that it was.
        applierOf(id).position.index <= applied &&
        byId.has(id) &&
        network.reaches(status.id, id) &&
        isGone(membersOf(id), removed)
    )
    if (isTold) return { status, removed }
  }
  return undefined
}

/** To a member that knows neither that this one joined nor that it was removed, if there is such a member. */
export function speakAsRemovedNewcomer(world: World, { pinnedAt }: Operators): void {
  const { cluster, findings, network } = world
  const leader = cluster.readyLeader()
  const returning =
    leader === undefined || pinnedAt === undefined ? undefined : misled(world, pinnedAt, leader)
  if (leader === undefined || returning === undefined) return
  const { term } = cluster.engine(leader).status()
  network.forge(Claims.asLeader(returning.removed, returning.status, term))
  findings.reach("removedNewcomerSpoke")
}

export const speaks = (world: World, operators: Operators): Effect.Effect<void> =>
  Effect.gen(function* () {
    const { cluster, findings, network, sim } = world
    while (!world.isOver) {
      yield* Effect.sleep(10 + sim.numbers.below(40))
      const leader = cluster.readyLeader()
      if (leader === undefined || operators.pinnedAt === undefined) continue
      const status = cluster.engine(leader).status()
      if (status.applied < operators.pinnedAt) continue
      for (const from of status.membership.voters.filter((voter) => voter !== status.id)) {
        network.forge(Claims.asFollower(from, status), pin)
        findings.reach("impostorSpoke")
      }
      speakAsRemovedNewcomer(world, operators)
      const deceived = world.watch
        .watched()
        .map(({ raft }) => raft)
        .find(
          (raft) => raft.status().id !== status.id && raft.status().applied >= operators.pinnedAt!
        )
      if (deceived === undefined) continue
      network.forge(Claims.asLeader(newcomer, deceived.status(), status.term), pin)
      const { members, position } = cluster.applier(world.nameOf.get(deceived.status().id)!)
      // Until the round is over that removes it, it is heard as the member that it was.
      if (position.index > deceived.status().applied) continue
      const { byId, nextMemberId } = members
      const removed = [...world.nameOf.keys()].find(
        (id) => id < nextMemberId && !byId.has(id as MemberId)
      )
      if (removed === undefined) continue
      network.forge(Claims.asLeader(removed as MemberId, deceived.status(), status.term))
      findings.reach("removedSpoke")
    }
  })
