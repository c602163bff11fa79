/**
 * Removes a member while another member is off. The second member then returns and meets the removed one
 * (SPEC §9).
 *
 * - *A newcomer* joined and was removed in the meantime. The returning member has no row for it and asks the
 *   members that it knows. It must not trust the removed newcomer, whatever the newcomer claims.
 * - *A known member* still has a row on the returning member, which accepts it until it applies the removal.
 *   Nothing prevents a lying node from misleading it in that window, so the removed member behaves honestly
 *   here. The two are isolated together for a while and must not commit anything.
 */
import * as Effect from "effect/Effect"
import type { NodeName } from "../../src/domain/Ids.ts"
import type { Struck } from "./Findings.ts"
import * as Impostor from "./Impostor.ts"
import type { MembershipFaults } from "./MembershipFaults.ts"
import type { Operators } from "./Operators.ts"
import type { Fault } from "./Program.ts"
import type { World } from "./World.ts"

/** The fault period lasts at least this long. An unfinished removal then continues in a healthy cluster. */
const faultyMillis = 1_500
/** The fault is skipped if the cluster is not ready for it within this time. */
const readyMillisMax = 5_000
/** How long the returning member receives messages from the removed member but not from the leader. */
const meetingMillis = 300

export class UnseenRemovals {
  private readonly world: World
  private readonly operators: Operators
  private readonly members: MembershipFaults
  isRunning = false

  constructor(world: World, operators: Operators, members: MembershipFaults) {
    this.world = world
    this.operators = operators
    this.members = members
  }

  /** Runs the fault in the background, for as long as the other faults make it take. */
  strikes(
    { away, isNewcomer }: Fault & { kind: "removedUnseen" },
    struck: Struck
  ): Effect.Effect<void> {
    this.world.lasts(faultyMillis)
    this.isRunning = true
    const removing = isNewcomer
      ? this.removeNewcomer(away, struck)
      : this.removeKnownMember(away, struck)
    const markEnded = Effect.sync(() => {
      this.isRunning = false
    })
    return Effect.asVoid(Effect.forkDetach(Effect.ensuring(removing, markEnded)))
  }

  private removeNewcomer(away: number, struck: Struck): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { members, world } = this
      yield* this.waitFor(() => this.hasPins(this.followerFrom(away)))
      const name = this.followerFrom(away)
      if (!this.hasPins(name)) return
      yield* world.crash([name], 1)
      const guest = yield* members.admitted(world.guest as NodeName)
      if (guest === undefined) return world.start(name)
      // Members sign for the newcomer once it has answered.
      yield* Effect.sleep(50)
      yield* members.removes(guest, struck)
      const leader = world.cluster.readyLeader()
      if (leader === undefined || world.isOver) return world.start(name)
      const { network } = world
      const join = network.cut(world.cluster.memberId(leader), network.idOf(name)!)
      world.start(name)
      for (let millis = 0; millis < meetingMillis && !world.isOver; millis += 10) {
        yield* Effect.sleep(10)
        Impostor.speakAsRemovedNewcomer(world, this.operators)
      }
      join()
    })
  }

  private removeKnownMember(away: number, struck: Struck): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { members, world } = this
      const { network, watch } = world
      if (watch.voters.length <= 3) {
        const guest = yield* members.admitted(world.guest as NodeName)
        if (guest === undefined) return
        yield* members.promotes(guest)
      }
      const another = () => this.followerFrom(away + 1, this.followerFrom(away))
      yield* this.waitFor(() => another() !== undefined)
      const [name, removed] = [this.followerFrom(away), another()]
      if (name === undefined || removed === undefined) return
      yield* world.crash([name], 1)
      yield* members.removes(removed, struck)
      const pair = [name, removed].map((each) => network.idOf(each)!)
      const others = [...world.nameOf.keys()].filter((id) => !pair.includes(id))
      const joins = pair.flatMap((id) =>
        others.flatMap((other) => [network.cut(id, other), network.cut(other, id)])
      )
      const [at, from] = pair as [number, number]
      const before = network.acceptedCount(at, from)
      world.start(name)
      yield* Effect.andThen(world.crash([removed], 1), world.revive(removed))
      yield* Effect.sleep(meetingMillis)
      if (network.acceptedCount(at, from) > before) world.findings.reach("removedAccepted")
      for (const join of joins) join()
    })
  }

  private waitFor(holds: () => boolean): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      for (let millis = 0; millis < readyMillisMax && !holds(); millis += 10) {
        if (this.world.isOver) return
        yield* Effect.sleep(10)
      }
    })
  }

  /** Returns the first running follower among the voters, starting at this member id and wrapping around. */
  private followerFrom(number: number, except?: string): string | undefined {
    const { cluster, nameOf, up, watch } = this.world
    const leader = cluster.leader()
    const names = up.filter(({ phase }) => phase === "up").map(({ name }) => name)
    const voters = watch.voters.toSorted((a, b) => a - b)
    const after = [...voters.filter((id) => id >= number), ...voters.filter((id) => id < number)]
    return after
      .flatMap((id) => nameOf.get(id) ?? [])
      .find((name) => names.includes(name) && name !== leader && name !== except)
  }

  private hasPins(name: string | undefined): name is string {
    const { pinnedAt } = this.operators
    if (name === undefined || pinnedAt === undefined) return false
    return this.world.cluster.applier(name).position.index >= pinnedAt
  }
}
