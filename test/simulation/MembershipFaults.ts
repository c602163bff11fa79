/** Faults that add, remove and replace members while the cluster is running. */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import type { MemberId, NodeName } from "../../src/domain/Ids.ts"
import * as Members from "../../src/domain/membership/members/Members.ts"
import * as EntryRecord from "../../src/domain/replication/log/EntryRecord.ts"
import type { Introduction } from "../../src/domain/replication/peer/Introduction.ts"
import * as MembershipChange from "../../src/domain/replication/raft/MembershipChange.ts"
import { version } from "../../src/domain/Version.ts"
import type { LogChanges } from "../../src/layers/storage/LogEnvironment.ts"
import { ClusterAdmin } from "../../src/services/membership/ClusterAdmin.ts"
import { Introductions } from "../../src/services/node/Introductions.ts"
import { tagOf } from "./ClusterCalls.ts"
import type { Struck } from "./Findings.ts"
import { groupId } from "./SimulatedDisk.ts"
import type { SimulatedNode } from "./SimulatedNode.ts"
import type { World } from "./World.ts"

export class MembershipFaults {
  private readonly world: World
  private joinedCount = 0
  /** The members whose removal was proposed. It may apply before another fault's proposal arrives. */
  private readonly leavingIds = new Set<MemberId>()
  /** A pending `endUnheard` fault, which waits for the end of a joint configuration. */
  private unheard: { readonly millis: number; readonly struck: Struck } | undefined
  /** The newest entry that ends a joint configuration. */
  private end: { readonly index: number; readonly term: number } | undefined

  constructor(world: World) {
    this.world = world
    world.watch.onWritten = (entries) => this.onWritten(entries)
  }

  /** Adds and promotes a spare in the background, for as long as the other faults make that take. */
  joins(wrongKekMillis: number, struck: Struck): Effect.Effect<void> {
    const joining = Effect.gen({ self: this }, function* () {
      const name = yield* this.admitSpare(wrongKekMillis)
      if (name === undefined) return
      struck()
      yield* Effect.sleep(this.world.sim.numbers.below(300))
      yield* this.promotes(name)
    })
    return Effect.asVoid(Effect.forkDetach(joining))
  }

  promotes(name: NodeName): Effect.Effect<void> {
    return this.request({
      call: Effect.flatMap(ClusterAdmin, (admin) => admin.promote(name)),
      // Another fault can remove the node first.
      isDone: ({ byId, configuration: { voters } }) =>
        [...byId.values()].every(({ id, nodeName }) => nodeName !== name || voters.includes(id))
    })
  }

  /** Adds the next spare as a learner. Returns `undefined` if there is no spare or the run is over. */
  private admitSpare(wrongKekMillis: number): Effect.Effect<NodeName | undefined> {
    return Effect.suspend(() => {
      const { founders, spares } = this.world.program
      if (this.joinedCount === spares) return Effect.succeed(undefined)
      const name = this.world.names[founders + this.joinedCount] as NodeName
      this.joinedCount += 1
      return this.admitted(name, wrongKekMillis)
    })
  }

  /** Adds this node as a learner. Returns `undefined` if the run ends first. */
  admitted(name: NodeName, wrongKekMillis = 0): Effect.Effect<NodeName | undefined> {
    return Effect.gen({ self: this }, function* () {
      const { world } = this
      yield* this.startNewcomer(name, wrongKekMillis)
      const introduction = yield* this.introductionOf(name)
      const { address } = introduction
      yield* this.request({
        call: Effect.gen(function* () {
          const introductions = yield* Introductions
          // A real node repeats its introduction to every member that it contacts.
          introductions.answer(introduction)
          const admin = yield* ClusterAdmin
          return yield* admin.add({ nodeName: name, address, learner: true })
        }),
        // A node that has opened as a member never asks again, even if another fault has removed it.
        isDone: (members) =>
          Members.memberOf(members, name) !== undefined || [...world.nameOf.values()].includes(name)
      })
      while (world.node(name).phase !== "up" && !world.isOver) yield* Effect.sleep(10)
      return world.isOver ? undefined : name
    })
  }

  /** Starts a node that waits for admission. It has the wrong KEK for the first `wrongKekMillis`. */
  private startNewcomer(name: string, wrongKekMillis: number): Effect.Effect<void> {
    const { world } = this
    if (wrongKekMillis > 0) world.node(name).kek = "wrong"
    world.start(name)
    return wrongKekMillis === 0 ? Effect.void : world.givesRightKek(name, wrongKekMillis)
  }

  private introductionOf(name: string): Effect.Effect<Introduction> {
    const { cluster, names } = this.world
    return Effect.gen(function* () {
      let identity = cluster.introductionOf(name)
      for (; identity === undefined; identity = cluster.introductionOf(name)) {
        yield* Effect.sleep(10)
      }
      const address = { host: "127.0.0.1", port: 7_001 + names.indexOf(name) }
      return { ...identity, address, listDigest: undefined, hasKek: true, softwareVersion: version }
    })
  }

  /** Removes the node. If there are only three voters, promotes a spare first. */
  leaves(node: SimulatedNode | undefined, struck: Struck): Effect.Effect<void> {
    if (node === undefined || this.world.program.spares === 0) return Effect.void
    const leaving = Effect.gen({ self: this }, function* () {
      if (this.world.watch.voters.length <= 3) {
        const name = yield* this.admitSpare(0)
        if (name !== undefined) yield* this.promotes(name)
      }
      yield* this.removes(node.name, struck)
    })
    return Effect.asVoid(Effect.forkDetach(leaving))
  }

  /** Replaces `count` voters, starting with `node`, by learners. Admits the learners first if necessary. */
  replaces(node: SimulatedNode | undefined, count: number, struck: Struck): Effect.Effect<void> {
    if (node === undefined || this.world.program.spares < count) return Effect.void
    const replacing = Effect.gen({ self: this }, function* () {
      while (this.joinedCount < count) yield* this.admitSpare(0)
      let exchange: ReadonlyArray<MembershipChange.Step> | undefined
      yield* this.proposeChanges((members) => {
        const { byId, configuration } = members
        exchange ??= exchangeOf(members, node.name, count)
        const isKnown = exchange.every(({ member }) => byId.has(member))
        const isApplied = exchange.every(
          ({ action, member }) => configuration.voters.includes(member) === (action === "addVoter")
        )
        if (isApplied && exchange.length > 0) struck()
        return isApplied || !isKnown ? undefined : exchange
      })
    })
    return Effect.asVoid(Effect.forkDetach(replacing))
  }

  /**
   * Once the entry that ends a joint configuration is on a quorum, cuts the links from the leader to the
   * remaining voters. They do not learn that the entry is committed.
   */
  endsUnheard(millis: number, struck: Struck): Effect.Effect<void> {
    return Effect.sync(() => {
      this.unheard = { millis, struck }
    })
  }

  private onWritten(entries: LogChanges["entries"]): void {
    if (this.unheard === undefined) return
    for (const { index, record } of entries) {
      const { data, kind, term } = Result.getOrThrow(EntryRecord.decode(groupId, index, record))
      if (kind !== "membership") continue
      const change = MembershipChange.decode(data)
      if (change !== undefined && MembershipChange.isLeaving(change)) {
        this.end = { index, term }
      }
    }
    if (this.end !== undefined) this.cutOffLeader(this.unheard, this.end)
  }

  private cutOffLeader(
    { millis, struck }: NonNullable<MembershipFaults["unheard"]>,
    { index, term }: NonNullable<MembershipFaults["end"]>
  ): void {
    const { nameOf, network, watch } = this.world
    const leader = watch.watched().find(({ raft }) => {
      const { role, term: leaderTerm } = raft.standing()
      return role === "Leader" && leaderTerm === term
    })
    if (leader === undefined) return
    const { id, membership } = leader.raft.status()
    const holds = (member: number) => this.world.disk(nameOf.get(member)!).holds(index, term)
    const isOnQuorum = [membership.voters, membership.votersOutgoing].every(
      (half) => half.filter(holds).length > half.length / 2
    )
    if (!isOnQuorum) return
    this.unheard = undefined
    struck()
    for (const member of membership.voters) {
      this.world.endsAfter(millis, network.cut(id, member))
    }
  }

  /** Repeats an administrative call on the leader until `isDone` holds. */
  private request({ call, isDone }: AdminRequest): Effect.Effect<void> {
    return this.untilDone((members) => (isDone(members) ? undefined : call))
  }

  /** Removes the member. Retries until the leader no longer lists it or the run is over. */
  removes(name: string, struck: Struck): Effect.Effect<void> {
    return this.proposeChanges(({ byId, configuration: { voters } }) => {
      const row = [...byId.values()].find(({ nodeName }) => nodeName === name)
      if (row === undefined) return undefined
      // Never drop below three voters. Other tests cover smaller clusters.
      const staying = voters.filter((id) => id !== row.id && !this.leavingIds.has(id))
      if (voters.includes(row.id) && staying.length < 3) return undefined
      this.leavingIds.add(row.id)
      return [{ action: "remove", member: row.id }]
    }, struck)
  }

  /** Proposes changes directly to the leader's engine, bypassing `ClusterAdmin`, until none is left. */
  private proposeChanges(
    nextSteps: (members: Members.Members) => ReadonlyArray<MembershipChange.Step> | undefined,
    done?: Struck
  ): Effect.Effect<void> {
    return this.untilDone((members, leader) => {
      const steps = nextSteps(members)
      if (steps === undefined) return undefined
      const change = Members.changeOf({ transition: "auto", steps }, [])
      return this.world.cluster.engine(leader).changeMembership(change)
    }, done)
  }

  /**
   * Calls the leader repeatedly until `next` returns no call or the run is over. Invokes `done` after each
   * successful call.
   */
  private untilDone(
    next: (members: Members.Members, leader: string) => Call | undefined,
    done?: Struck
  ): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster, findings } = this.world
      while (!this.world.isOver) {
        const leader = cluster.readyLeader()
        if (leader !== undefined) {
          const call = next(cluster.applier(leader).members, leader)
          if (call === undefined) return
          const answer = yield* this.world.call(leader, call, 1_000)
          if (answer !== "lost" && Exit.isFailure(answer)) findings.reach(tagOf(answer.cause))
          if (answer !== "lost" && Exit.isSuccess(answer)) done?.()
        }
        yield* Effect.sleep(20)
      }
    })
  }
}

type Call = Effect.Effect<unknown, unknown, ClusterAdmin | Introductions>

/** An administrative call for the leader, and the condition that shows that it took effect. */
interface AdminRequest {
  readonly call: Call
  readonly isDone: (members: Members.Members) => boolean
}

/** Returns the steps that swap `count` learners for as many voters, starting with the named voter. */
function exchangeOf(
  { byId, configuration: { voters } }: Members.Members,
  name: string,
  count: number
): ReadonlyArray<MembershipChange.Step> {
  const incoming = [...byId.keys()].filter((id) => !voters.includes(id)).slice(0, count)
  const isNamed = (id: MemberId) => byId.get(id)?.nodeName === name
  const outgoing = voters.toSorted((a, b) => Number(isNamed(b)) - Number(isNamed(a)))
  return [
    ...incoming.map((member) => ({ action: "addVoter" as const, member })),
    ...outgoing.slice(0, incoming.length).map((member) => ({ action: "remove" as const, member }))
  ]
}
