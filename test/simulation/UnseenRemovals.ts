/**
 * A member is removed while another one is off; then the other one returns and meets it (SPEC §9).
 *
 * - *A newcomer* had joined meanwhile too. The returning member has no row of it and asks those that it
 *   knows. So it must not believe the removed newcomer, whatever that claims.
 * - *A known member*: the returning one has its row, and accepts it until it has applied the removal. A liar
 *   could mislead it then, which nothing prevents. So the removed member only goes on as it is: the two are
 *   alone for a while, and must not get anything committed.
 */
import * as Effect from "effect/Effect"
import type { NodeName } from "../../src/domain/Ids.ts"
import type { Struck } from "./Findings.ts"
import * as Impostor from "./Impostor.ts"
import type { MembershipFaults } from "./MembershipFaults.ts"
import type { Operators } from "./Operators.ts"
import type { Fault } from "./Program.ts"
import type { World } from "./World.ts"

/** The other faults last so long at least. What has not ended by then goes on in a cluster that works. */
const faultyMillis = 1_500
/** A cluster that is not ready for it by then is left alone. */
const readyMillisMax = 5_000
/** How long the returning member hears the removed one and not the leader. */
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

  /** In the background: it takes as long as the rest allows. */
  strikes(
    { away, isNewcomer }: Fault & { kind: "removedUnseen" },
    struck: Struck
  ): Effect.Effect<void> {
    this.world.lasts(faultyMillis)
    this.isRunning = true
    const removing = isNewcomer ? this.newcomer(away, struck) : this.known(away, struck)
    const ended = Effect.sync(() => {
      this.isRunning = false
    })
    return Effect.asVoid(Effect.forkDetach(Effect.ensuring(removing, ended)))
  }

  private newcomer(away: number, struck: Struck): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { members, world } = this
      yield* this.waitsFor(() => this.hasPins(this.followerFrom(away)))
      const name = this.followerFrom(away)
      if (!this.hasPins(name)) return
      yield* world.crash([name], 1)
      const joined = yield* members.admitted(world.guest as NodeName)
      if (joined === undefined) return world.start(name)
      // Members sign for it once it has answered.
      yield* Effect.sleep(50)
      yield* members.removes(joined, struck)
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

  private known(away: number, struck: Struck): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { members, world } = this
      const { network, watch } = world
      if (watch.voters.length <= 3) {
        const joined = yield* members.admitted(world.guest as NodeName)
        if (joined === undefined) return
        yield* members.promotes(joined)
      }
      const another = () => this.followerFrom(away + 1, this.followerFrom(away))
      yield* this.waitsFor(() => another() !== undefined)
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

  private waitsFor(holds: () => boolean): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      for (let millis = 0; millis < readyMillisMax && !holds(); millis += 10) {
        if (this.world.isOver) return
        yield* Effect.sleep(10)
      }
    })
  }

  /** A voter that is up and does not lead: the one of this number, or one after it. */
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
