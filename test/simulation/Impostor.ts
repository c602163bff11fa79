/**
 * A node without any member's key that impersonates members. It claims to the leader that every other member
 * has the whole log. It claims to a follower that it is a recently added member and the leader. A removed
 * member makes the same claim with its own key, even to a member that has been down since before it joined.
 *
 * Members with pins accept none of this (SPEC §9). The impostor leaves clusters without pins alone.
 */
import * as Effect from "effect/Effect"
import type { MemberId } from "../../src/domain/Ids.ts"
import type { Members } from "../../src/domain/membership/members/Members.ts"
import { identityOf } from "../support/NodeIdentities.ts"
import * as Claims from "./Claims.ts"
import type { Operators } from "./Operators.ts"
import type { World } from "./World.ts"

const { pin } = identityOf(255)
/** An id that no simulated cluster grows large enough to assign. */
const newcomer = 99 as MemberId

/**
 * Finds a follower that has not yet learned that a member joined and was removed, but can reach a member that
 * has. To that follower, the other members' signatures for the removed member still look valid.
 */
const findUnawareFollower = (
  { cluster, nameOf, network, watch }: World,
  pinnedAt: number,
  leader: string
) => {
  const applierOf = (id: MemberId) => cluster.applier(nameOf.get(id)!)
  const membersOf = (id: MemberId) => applierOf(id).members
  const isRemoved = ({ byId, nextMemberId }: Members, id: MemberId) =>
    id < nextMemberId && !byId.has(id)
  const newest = cluster.applier(leader).members
  const removedIds = [...nameOf.keys()].flatMap((id) =>
    isRemoved(newest, id as MemberId) ? [id as MemberId] : []
  )
  const followers = watch
    .watched()
    .map(({ raft }) => raft.status())
    .filter(({ applied, role }) => role !== "Leader" && applied >= pinnedAt)
  for (const status of followers) {
    const { byId, nextMemberId } = membersOf(status.id)
    const removed = removedIds.find((id) => id >= nextMemberId)
    if (removed === undefined) continue
    const reachesInformedMember = followers.some(
      ({ applied, id }) =>
        id !== status.id &&
        // Until the round that applies the removal ends, a node still vouches for the removed member.
        applierOf(id).position.index <= applied &&
        byId.has(id) &&
        network.reaches(status.id, id) &&
        isRemoved(membersOf(id), removed)
    )
    if (reachesInformedMember) return { status, removed }
  }
  return undefined
}

/** Sends a removed member's claim to a follower that knows of neither its joining nor its removal, if any. */
export function speakAsRemovedNewcomer(world: World, { pinnedAt }: Operators): void {
  const { cluster, findings, network } = world
  const leader = cluster.readyLeader()
  const returning =
    leader === undefined || pinnedAt === undefined
      ? undefined
      : findUnawareFollower(world, pinnedAt, leader)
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
      const target = world.watch
        .watched()
        .map(({ raft }) => raft)
        .find(
          (raft) => raft.status().id !== status.id && raft.status().applied >= operators.pinnedAt!
        )
      if (target === undefined) continue
      network.forge(Claims.asLeader(newcomer, target.status(), status.term), pin)
      const { members, position } = cluster.applier(world.nameOf.get(target.status().id)!)
      // Until the round that applies the removal ends, the removed member is still accepted.
      if (position.index > target.status().applied) continue
      const { byId, nextMemberId } = members
      const removed = [...world.nameOf.keys()].find(
        (id) => id < nextMemberId && !byId.has(id as MemberId)
      )
      if (removed === undefined) continue
      network.forge(Claims.asLeader(removed as MemberId, target.status(), status.term))
      findings.reach("removedSpoke")
    }
  })
