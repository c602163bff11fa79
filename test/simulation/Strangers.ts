/**
 * Nodes that are not members and speak to members: a node of another cluster, whose ids and names are the
 * same ones, and a node without a cluster, which introduces itself. Members accept no message of the first,
 * with pins or without (SPEC §3), and admit the second only once an operator has added it (SPEC §15).
 *
 * They draw from a stream of their own and take no turn of the scheduler. So a run in which members refuse
 * them is the same as a run without them.
 */
import * as Context from "effect/Context"
import type { ClusterId, MemberId, NodeName, Term } from "../../src/domain/Ids.ts"
import type { Introduction } from "../../src/domain/peer/Introduction.ts"
import { version } from "../../src/domain/Version.ts"
import { Introductions } from "../../src/services/admission/Introductions.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as Claims from "./Claims.ts"
import type { World } from "./World.ts"

const otherCluster = "d".repeat(32) as ClusterId
/** Of another cluster that has more members. */
const idsMax = 9

/** Until the run is over. */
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
      findings.violated("stranger", `${name} has admitted one as ${nodeName}`)
  }
}
