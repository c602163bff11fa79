/**
 * Situations that random tasks and faults seldom produce. Each has a seed of its own, and takes the place of
 * the two operators. Proof: `Operators.test.ts`, `PlantedFaults.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type { NodeName } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as Procedure from "../../../src/layers/procedures/Procedure.ts"
import { untilKnown } from "../../../src/layers/procedures/ProcedureClient.ts"
import * as RenewKey from "../../../src/layers/procedures/RenewKey.ts"
import * as ReplaceMember from "../../../src/layers/procedures/ReplaceMember.ts"
import type { Program } from "../Program.ts"
import { namesOf } from "./ClusterHistory.ts"
import type { Stage } from "./Tasks.ts"

export interface Situation {
  readonly founding: NonNullable<Program["founding"]>
  readonly upgrade?: Program["upgrade"]
  readonly play: (stage: Stage) => Effect.Effect<void, unknown, Scope.Scope>
}

const sealed = { isSealed: true }

const followersOf = ({ history, world }: Stage) =>
  namesOf(history.now).filter((name) => name !== world.cluster.leader()) as [NodeName, NodeName]

const connect = ({ claims, world }: Stage, name: string) =>
  world.rpc.connect([name], claims.observer)

/** The operator's node cannot reach the member that is to be replaced, but the leader can. */
const replaceBehindCut: Situation = {
  founding: sealed,
  play: Effect.fnUntraced(function* (stage) {
    const [entry, name] = followersOf(stage)
    stage.faults.cut(entry, name, 8_000)
    yield* Effect.sleep(1_500)
    yield* Effect.ignore(Procedure.run(ReplaceMember.make(yield* connect(stage, entry), name)))
    stage.world.findings.expect(
      namesOf(stage.history.now).includes(name),
      "success",
      () => `${name} was replaced, although the leader reached it all the time`
    )
  })
}

/** Between two of the leader's own attempts, so that the operator's request raises the level. */
const upgradeMillis = 5_000

/** A member loses power after the first of several rises of the level, for longer than the request waits. */
const upgradeStopsHalfway: Situation = {
  founding: sealed,
  upgrade: { level: Level.commonToPinned, node: 1, atMillis: upgradeMillis },
  play: Effect.fnUntraced(function* (stage) {
    const { faults, history, world } = stage
    yield* world.sleepUntil(upgradeMillis)
    const [entry, victim] = followersOf(stage)
    const { level } = history.now.members
    history.listeners.push((before, after) => {
      if (before.members.level === level && after.members.level > level)
        world.sim.afterTurn(() => faults.strike("crash", victim, 20_000))
    })
    yield* Effect.ignore((yield* connect(stage, entry)).call("UpgradeToNewest"))
  })
}

/** A request to renew the cluster key arrives after a later renewal. */
const lateRenewal: Situation = {
  founding: sealed,
  play: Effect.fnUntraced(function* (stage) {
    const client = yield* connect(stage, followersOf(stage)[0])
    yield* RenewKey.run(client)
    const keyId = stage.history.now.sidecar.active.storage
    yield* RenewKey.run(client)
    yield* Effect.ignore(client.call("AccessRenewKey", { keyId }))
  })
}

/** A member is asked to scrub its files before it has applied the rewrite. */
const scrubBeforeRewrite: Situation = {
  founding: { isSealed: false },
  play: Effect.fnUntraced(function* (stage) {
    const { history, world } = stage
    const [entry, laggard] = followersOf(stage)
    const client = yield* connect(stage, entry)
    yield* untilKnown(client, client.call("EnableStorageEnvelope"))
    yield* untilKnown(client, client.call("EnableRaftEnvelope"))
    yield* Effect.sleep(1_000)
    const memberId = world.cluster.memberId(laggard)
    world.network.lateMillis.set(memberId, 800)
    world.endsAfter(2_000, () => world.network.lateMillis.delete(memberId))
    yield* untilKnown(client, client.call("RewriteByCopy"))
    yield* world.until(() => history.now.resealing !== undefined, "the rewrite's entry")
    yield* Effect.ignore(
      (yield* connect(stage, laggard)).call("ScrubMember", { memberId, again: true })
    )
  })
}

/**
 * The storage key changes between a rewrite's entry and its copies. An operator tries to retire the first key
 * and the rewrite's key before any member has copied, and again after each member's copy.
 */
const rotationBeforeCopies: Situation = {
  founding: sealed,
  play: Effect.fnUntraced(function* (stage) {
    const { history, world } = stage
    const client = yield* connect(stage, world.cluster.leader()!)
    const rotate = untilKnown(client, client.call("RotateDek", { purpose: "storage" }))
    const { keyId, replacedKeyId } = yield* rotate
    yield* untilKnown(client, client.call("RewriteByCopy"))
    yield* rotate
    const retireBoth = Effect.forEach([keyId, replacedKeyId], (id) =>
      Effect.ignore(client.call("RetireDek", { keyId: id }))
    )
    // The names of the keys must move to the active key first.
    yield* Effect.sleep(2_000)
    yield* retireBoth
    for (const name of namesOf(history.now)) {
      const memberId = world.cluster.memberId(name)
      yield* untilKnown(client, client.call("ScrubMember", { memberId, again: true }))
      yield* retireBoth
    }
  })
}

const situations = {
  replaceBehindCut,
  upgradeStopsHalfway,
  lateRenewal,
  scrubBeforeRewrite,
  rotationBeforeCopies
}

const firstSeed = 2_000_000

export const seeds: ReadonlyArray<number> = Object.keys(situations).map((_, at) => firstSeed + at)

export const seedOf = (name: keyof typeof situations): number =>
  firstSeed + Object.keys(situations).indexOf(name)

export const situationOf = (seed: number): Situation | undefined =>
  Object.values(situations)[seed - firstSeed]
