/**
 * The extra scenes for a cluster on several hosts: a host is partitioned, two hosts change their address, and
 * a removed member keeps running as if it were still a member.
 */
import * as Effect from "effect/Effect"
import type { Stage } from "../../scripts/demo/Scenes.ts"
import * as Scenes from "../../scripts/demo/Scenes.ts"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import { NodeName } from "../../src/domain/Ids.ts"
import type { Hosts } from "./Hosts.ts"

const writesPerScene = 120

/** Waits until the node is listed at this address and has caught up with another node that leads. */
const awaitReachable = ({ cluster, operator }: Stage, nodeName: string, address: string) =>
  Cluster.until(
    `way to ${nodeName}`,
    Effect.gen(function* () {
      const leader = yield* cluster.leader
      if (leader === nodeName) return undefined
      const members = yield* operator.call("MemberList")
      const member = members.find((candidate) => candidate.nodeName === nodeName)
      const status = yield* Cluster.statusAt(cluster.endpointOf(nodeName))
      const { commitIndex } = yield* Cluster.statusAt(cluster.endpointOf(leader))
      const hasCaughtUp = status.appliedIndex + writesPerScene > commitIndex
      return member?.address === address && hasCaughtUp ? true : undefined
    })
  )

const cutOff = Effect.fnUntraced(function* (stage: Stage, hosts: Hosts) {
  const { cluster, ledger, say } = stage
  const leader = yield* cluster.leader
  yield* hosts.cut(leader, true)
  yield* say(`${leader}, which leads, is cut off from the others`)
  yield* ledger.more(writesPerScene)
  yield* say(`${yield* cluster.leader} leads now; the writes went on`)
  yield* hosts.cut(leader, false)
  yield* awaitReachable(stage, leader, cluster.peerOf(leader))
  yield* say(`${leader} is connected again`)
})

const moveHosts = Effect.fnUntraced(function* (stage: Stage, hosts: Hosts) {
  const { cluster, ledger, say } = stage
  const leader = yield* cluster.leader
  const [renumbered, moved] = Scenes.otherThan(stage, leader) as [string, string]
  yield* cluster.stop(renumbered)
  yield* hosts.move(renumbered, "10.77.0.101")
  yield* cluster.restart(renumbered, { flags: [] })
  yield* awaitReachable(stage, renumbered, cluster.peerOf(renumbered))
  yield* say(`${renumbered} has another address, and was found by its name`)
  yield* ledger.more(writesPerScene)

  yield* cluster.stop(moved)
  yield* hosts.move(moved, "10.77.0.102")
  const address = Endpoint.format({ host: "10.77.0.102", port: 7171 })
  yield* cluster.restart(moved, { flags: ["--peer-listen", address] })
  yield* awaitReachable(stage, moved, address)
  yield* say(`${moved} was started at ${address}, and has announced its address`)
  yield* ledger.more(writesPerScene)
})

const removeOne = Effect.fnUntraced(function* (stage: Stage, nodeName: string) {
  const { cluster, ledger, operator, say } = stage
  const newcomer = yield* cluster.attempt(nodeName, {
    flags: yield* Scenes.invitedFlags(stage, nodeName, yield* cluster.leader)
  })
  yield* cluster.admit(nodeName, newcomer)
  yield* Scenes.votes(stage, nodeName)
  yield* say(`${nodeName} was invited, and votes`)
  yield* ledger.more(writesPerScene)
  yield* Cluster.until(
    "removal",
    Effect.as(operator.call("MemberRemove", { nodeName: NodeName.make(nodeName) }), true)
  )
  yield* newcomer.said(/it is not a member, or was removed/)
  yield* ledger.more(writesPerScene)
  const { unready } = yield* Cluster.statusAt(cluster.endpointOf(nodeName))
  if (unready?.reason !== "Removed") {
    const message = `${nodeName} was removed and says that it is ${unready?.reason}`
    return yield* new Scenes.NotAsItMustBe({ message })
  }
  yield* cluster.kill(nodeName)
  yield* say(`${nodeName} was removed; it kept trying, and every member refused it`)
})

/** Runs these scenes while the clients write. `spare` is a host without a node. */
export const endure = Effect.fnUntraced(function* (stage: Stage, hosts: Hosts, spare: string) {
  yield* removeOne(stage, spare)
  yield* cutOff(stage, hosts)
  yield* moveHosts(stage, hosts)
})
