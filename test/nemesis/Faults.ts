/**
 * Injects the faults of a plan into the nodes and the network.
 *
 * Each fault undoes itself, even when it is interrupted. `Healing` deals with what cannot be undone in time:
 * a killed node, or a node that is joining or leaving. At most one fault acts on a process at a time.
 */
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as ClientLinks from "./ClientLinks.ts"
import * as Link from "./Link.ts"
import type { Nodes, Place } from "./Nodes.ts"
import { type Operator, until } from "./Operator.ts"
import * as PeerLinks from "./PeerLinks.ts"
import type { Fault, Kind } from "./Plan.ts"

export interface Context {
  readonly nodes: Nodes
  readonly operator: Operator
  /** Allocates the name, directory and ports of a joining node. */
  readonly nextPlace: Effect.Effect<Place, unknown>
  readonly say: (line: string) => void
}

/** After this many new entries, compaction has removed entries that an absent node needs. */
const forgottenEntries = 400
const awayMillisMax = 4_000
/** A removal that the cluster rejects for this long is left to `Healing`. */
const removalMillisMax = 4_000

/** Mutable: tracks the processes that faults are acting on. */
export class Faults {
  private readonly busy = new Set<string>()
  /** The `--join` target of each joining node. It is the only address that node knows, so it must stay. */
  private readonly hosts: Array<string> = []
  private readonly context: Context
  readonly done = new Map<Kind, number>()
  /**
   * Nodes whose removal was requested and whose process has not been ended. The removal can take effect at
   * any later time, so no other fault targets them, and `Healing` completes it.
   */
  readonly leaving = new Set<Place["nodeName"]>()

  constructor(context: Context) {
    this.context = context
  }

  /** Returns when the fault is over and undone. */
  run(fault: Fault): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      yield* Effect.sleep(fault.pauseMillis)
      const { say } = this.context
      // Waits for a free target. The episode's time-out for all faults bounds this wait.
      const target = yield* answered(this.target(fault))
      this.done.set(fault.kind, (this.done.get(fault.kind) ?? 0) + 1)
      say(`${fault.kind} of ${target}${fault.isOfLeader ? ", the leader if there is one" : ""}`)
      yield* this.inflict(fault, target)
      say(`${fault.kind} of ${target} is over`)
    }).pipe(
      Effect.catchCause((cause) =>
        Effect.sync(() => this.context.say(`${fault.kind}: ${String(cause).slice(0, 200)}`))
      )
    )
  }

  private target({ draw, isOfLeader, kind }: Fault): Effect.Effect<string | undefined> {
    return Effect.map(this.context.operator.leader, (leader) => {
      // Removals can pile up, and a cluster refuses to remove its last voter.
      const staying = this.context.nodes
        .names()
        .filter((name) => !this.leaving.has(name as Place["nodeName"]))
      if (kind === "replace" && staying.length < 2) return undefined
      // A transfer targets the new leader, so the current leader is not a candidate.
      const candidates = this.free().filter((name) =>
        kind === "transfer" ? name !== leader : kind !== "replace" || !this.hosts.includes(name)
      )
      if (isOfLeader && leader !== undefined && candidates.includes(leader)) return leader
      return candidates[Math.floor(draw * candidates.length)]
    })
  }

  private free(): ReadonlyArray<string> {
    const { nodes } = this.context
    const isAvailable = (name: string) =>
      nodes.isRunning(name) && !this.busy.has(name) && !this.leaving.has(name as Place["nodeName"])
    return nodes.names().filter(isAvailable)
  }

  private inflict(fault: Fault, target: string): Effect.Effect<void, unknown> {
    const { nodes, operator } = this.context
    const faultDuration = Effect.sleep(fault.millis)
    const others = nodes.names().filter((name) => name !== target)
    const traffic = fault.draw < 0.5 ? Link.hold : Link.drop
    switch (fault.kind) {
      case "kill":
        return this.killAndRestart([target], faultDuration)
      case "kill all":
        return this.killAndRestart(this.free(), faultDuration)
      case "away":
        return this.killAndRestart([target], this.awaitCompaction())
      case "stop":
        return this.reserve(
          [target],
          Effect.acquireUseRelease(
            nodes.signal(target, "SIGSTOP"),
            () => faultDuration,
            () => nodes.signal(target, "SIGCONT")
          )
        )
      case "partition":
        return this.disturbPeerLinks(
          { pairs: PeerLinks.between([target], others), traffic },
          faultDuration
        )
      case "one way": {
        const isOutgoing = Math.floor(fault.draw * 4) % 2 === 0
        const pairs = isOutgoing
          ? PeerLinks.oneWay([target], others)
          : PeerLinks.oneWay(others, [target])
        return this.disturbPeerLinks({ pairs, traffic }, faultDuration)
      }
      case "slow": {
        const pairs = PeerLinks.between([target], others)
        return this.disturbPeerLinks(
          { pairs, traffic: Link.slow(5_000 + 100_000 * fault.draw) },
          faultDuration
        )
      }
      case "delay": {
        const pairs = PeerLinks.between(nodes.names(), nodes.names())
        const traffic = Link.delay(5 + 60 * fault.draw, 40)
        return this.disturbPeerLinks({ pairs, traffic }, faultDuration)
      }
      case "clients":
        return this.disturbClientLinks(fault, target)
      case "transfer":
        return operator.way.call((client) =>
          client.call("LeaderTransfer", { nodeName: target as Place["nodeName"] })
        )
      case "join":
        return this.joinNode(target, fault)
      case "replace":
        return this.replaceMember(target as Place["nodeName"], fault)
      case "encrypt":
        return Effect.andThen(
          operator.order((client) => client.call("EnableStorageEnvelope")),
          operator.order((client) => client.call("EnableRaftEnvelope"))
        ).pipe(Effect.timeout(8_000))
    }
  }

  private reserve<A, E>(names: ReadonlyArray<string>, use: Effect.Effect<A, E>) {
    return Effect.acquireUseRelease(
      Effect.sync(() => {
        for (const name of names) this.busy.add(name)
      }),
      () => use,
      () =>
        Effect.sync(() => {
          for (const name of names) this.busy.delete(name)
        })
    )
  }

  private killAndRestart(
    names: ReadonlyArray<string>,
    meanwhile: Effect.Effect<void>
  ): Effect.Effect<void, unknown> {
    const { nodes } = this.context
    const all = { concurrency: "unbounded", discard: true } as const
    return this.reserve(
      names,
      Effect.gen(function* () {
        yield* Effect.uninterruptible(Effect.forEach(names, nodes.kill, all))
        yield* meanwhile
        yield* Effect.uninterruptible(Effect.forEach(names, nodes.restart, all))
        yield* Effect.forEach(names, nodes.ready, all)
      })
    )
  }

  /** Waits until the others have committed so many entries that a returning node needs a snapshot. */
  private awaitCompaction(): Effect.Effect<void> {
    const commit = Effect.map(this.context.operator.statuses, (all) =>
      Math.max(0, ...all.map(({ commitIndex }) => commitIndex))
    )
    return Effect.gen(function* () {
      const before = yield* commit
      yield* until(Effect.map(commit, (now) => now >= before + forgottenEntries))
    }).pipe(Effect.timeoutOption(awayMillisMax), Effect.asVoid)
  }

  private disturbPeerLinks(trouble: PeerLinks.Trouble, meanwhile: Effect.Effect<void>) {
    const { links } = this.context.nodes
    return Effect.acquireUseRelease(
      Effect.sync(() => links.begin(trouble)),
      () => meanwhile,
      () => Effect.sync(() => links.end(trouble))
    )
  }

  /** Also affects requests that are already in flight. */
  private disturbClientLinks({ draw, isOfAll, millis }: Fault, target: string) {
    const { clientLinks, names } = this.context.nodes
    const nodeNames = isOfAll ? names() : [target]
    const trouble: ClientLinks.Trouble = { nodeNames, link: ClientLinks.linkOf(draw) }
    return Effect.acquireUseRelease(
      Effect.sync(() => clientLinks.begin(trouble)),
      () => Effect.sleep(millis),
      () => Effect.sync(() => clientLinks.end(trouble))
    )
  }

  /** Adds a new node that joins through the member `by`, first as a learner and then as a voter. */
  private addNodeThrough(by: string): Effect.Effect<Place["nodeName"], unknown> {
    return Effect.acquireUseRelease(
      Effect.sync(() => void this.hosts.push(by)),
      () => this.startAndPromote(["--join", Endpoint.format(this.context.nodes.peerOf(by))]),
      () => Effect.sync(() => void this.hosts.splice(this.hosts.indexOf(by), 1))
    )
  }

  private startAndPromote(join: ReadonlyArray<string>): Effect.Effect<Place["nodeName"], unknown> {
    const { nextPlace, nodes, operator, say } = this.context
    return Effect.gen({ self: this }, function* () {
      const place = yield* nextPlace
      const { nodeName, peer: address } = place
      this.busy.add(nodeName)
      yield* Effect.uninterruptible(
        nodes.start(place, [...join, "--peer-listen", Endpoint.format(address)])
      )
      const isAlreadyMember = ({ _tag }: { readonly _tag: string }) => _tag === "MemberNameTaken"
      yield* operator.order(
        (to) =>
          to.call("MemberAdd", { nodeName, address: Endpoint.format(address), learner: true }),
        isAlreadyMember
      )
      yield* nodes.ready(nodeName)
      say(`${nodeName} is a learner`)
      this.busy.delete(nodeName)
      const isVoter = ({ _tag }: { readonly _tag: string }) => _tag === "NotALearner"
      yield* operator.order((to) => to.call("MemberPromote", { nodeName }), isVoter)
      say(`${nodeName} is a voter`)
      return nodeName
    })
  }

  /** Retries until the node is removed. The cluster rejects a removal while too few other nodes are up. */
  private removeMember(nodeName: Place["nodeName"]): Effect.Effect<void> {
    const { operator, say } = this.context
    return Effect.gen({ self: this }, function* () {
      this.leaving.add(nodeName)
      yield* operator.removed(nodeName)
      say(`${nodeName} is removed`)
    })
  }

  /** Kills the node's process and drops the node from the episode. */
  private dismiss(nodeName: Place["nodeName"]): Effect.Effect<void, unknown> {
    const clearLeaving = Effect.sync(() => void this.leaving.delete(nodeName))
    return Effect.uninterruptible(
      Effect.andThen(this.context.nodes.dismiss(nodeName), clearLeaving)
    )
  }

  /** Adds a node as a learner, promotes it, and in 70% of cases removes it again. */
  private joinNode(by: string, fault: Fault): Effect.Effect<void, unknown> {
    return Effect.gen({ self: this }, function* () {
      const nodeName = yield* this.addNodeThrough(by)
      yield* Effect.sleep(fault.millis)
      if (fault.draw > 0.7) return
      const isFree = () => this.free().includes(nodeName) && !this.hosts.includes(nodeName)
      yield* until(Effect.sync(isFree))
      yield* this.reserve(
        [nodeName],
        Effect.andThen(this.removeMember(nodeName), this.dismiss(nodeName))
      )
    })
  }

  /**
   * Removes a member permanently. Its process runs a little longer, and must not serve the clients that
   * still call it. Then a new node joins through another member.
   */
  private replaceMember(
    target: Place["nodeName"],
    { draw, millis }: Fault
  ): Effect.Effect<void, unknown> {
    return Effect.gen({ self: this }, function* () {
      const removal = Effect.timeout(this.removeMember(target), removalMillisMax)
      const linger = Effect.sleep(millis / 4)
      const departure = Effect.andThen(Effect.andThen(removal, linger), this.dismiss(target))
      yield* this.reserve([target], departure)
      const pickHost = Effect.sync(() => {
        const free = this.free()
        return free[Math.floor(draw * free.length)]
      })
      yield* this.addNodeThrough(yield* answered(pickHost))
    })
  }
}
