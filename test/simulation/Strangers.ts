/**
 * Non-members that contact members: a node of another cluster that has the same ids and names, and a node
 * without a cluster that introduces itself. Members accept no message from the first, with or without pins
 * (SPEC §3). They admit the second only after an operator has added it (SPEC §15).
 *
 * Strangers use a separate random stream and take no scheduler turn. A run in which the members refuse them
 * is therefore identical to a run without them.
 */
import * as Context from "effect/Context"
import type { ClusterId, MemberId, NodeName, Term } from "../../src/domain/Ids.ts"
import type { Introduction } from "../../src/domain/replication/peer/Introduction.ts"
import { version } from "../../src/domain/Version.ts"
import { Introductions } from "../../src/services/node/Introductions.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as Claims from "./Claims.ts"
import type { World } from "./World.ts"

const otherCluster = "d".repeat(32) as ClusterId
/** The other cluster has more members than the simulated cluster. */
const idsMax = 9

/** Sends messages and introductions until the run is over. */
export function speak(world: World): void {
  const numbers = seededNumbers(world.program.seed ^ 0x57a46e)
  const next = () => {
    if (world.isOver) return
    speakAsMember(world, (1 + numbers.below(idsMax)) as MemberId)
    introduce(world, numbers.below(2) === 0 ? "stranger" : `n${1 + numbers.below(3)}`)
    world.sim.after(20 + numbers.below(100), next)
  }
  world.sim.after(numbers.below(100), next)
}

function speakAsMember(world: World, from: MemberId): void {
  const { findings, network, watch } = world
  const caller = { ...Claims.callerOf(from), clusterId: otherCluster }
  for (const { name, raft } of watch.watched()) {
    const status = raft.status()
    if (status.id === from) continue
    const isLeader = status.role === "Leader"
    const claim = isLeader
      ? Claims.asFollower(from, status)
      : Claims.asLeader(from, status, world.disk(name).termAt(status.lastIndex) as Term)
    network.speak(claim, caller)
    findings.reach("strangerSpoke")
  }
}

function introduce({ cluster, findings }: World, nodeName: string): void {
  const introduction: Introduction = {
    ...{ nodeName: nodeName as NodeName, incarnation: Claims.incarnation },
    ...{ listDigest: undefined, hasKek: true },
    ...{ address: { host: "127.0.0.1", port: 6_999 }, softwareVersion: version }
  }
  for (const name of cluster.openNames) {
    const { _tag } = Context.get(cluster.services(name), Introductions).answer(introduction)
    findings.reach("strangerIntroduced")
    if (_tag === "Admitted")
      findings.violated("stranger", `${name} has admitted a stranger as ${nodeName}`)
  }
}
