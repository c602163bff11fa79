/** The checks at the end of the story, once all faults are over and no operator acts. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as Health from "../../../src/domain/server/api/Health.ts"
import * as Compact from "../../../src/layers/procedures/Compact.ts"
import * as EncryptEverything from "../../../src/layers/procedures/EncryptEverything.ts"
import * as Procedure from "../../../src/layers/procedures/Procedure.ts"
import { type Client, untilKnown } from "../../../src/layers/procedures/ProcedureClient.ts"
import * as Purge from "../../../src/layers/procedures/Purge.ts"
import * as RotateDataKeys from "../../../src/layers/procedures/RotateDataKeys.ts"
import { NodeIdentity } from "../../../src/services/storage/NodeIdentity.ts"
import type { Scene } from "../damage/Scene.ts"
import {
  keysInUse,
  memberOf,
  namesOf,
  usesExposedKey,
  votersOf
} from "../operators/ClusterHistory.ts"
import { rewrite, type Stage } from "../operators/Tasks.ts"
import { hasPlaintext } from "../SimulatedDisk.ts"
import type { Watchers } from "../Watchers.ts"

const endMillisMax = 45_000

/** The work that the cluster must finish without an operator. */
function pendingOf({
  compromised,
  history,
  joiners,
  removedPlainly,
  world
}: Stage): ReadonlyArray<string> {
  const state = history.now
  const { members, sidecar } = state
  const pending: Array<string> = []
  if (world.cluster.readyLeader() === undefined) pending.push("there is no leader")
  if (usesExposedKey(state)) pending.push("a removed KEK has wrapped a key that is in use")
  for (const [name, knownKeys] of compromised) {
    if (removedPlainly.has(name) || namesOf(state).includes(name as never)) continue
    if (keysInUse(state).some(({ id }) => knownKeys.includes(id)))
      pending.push(`${name} is removed as compromised, but knows a key that is in use`)
  }
  for (const name of namesOf(state)) {
    if (joiners.get(name) === "voter" && !votersOf(state).includes(name))
      pending.push(`${name} stays a learner`)
    if (
      world.node(name).phase !== "up" ||
      world.cluster.applier(name).position.index < state.applied.index
    ) {
      pending.push(`${name} has not caught up`)
      continue
    }
    if (members.level < Level.sealedNodeKeys || sidecar.storageEnvelopeIndex === 0) continue
    const sealing = Context.get(world.cluster.services(name), NodeIdentity).sealing!
    const isSealed =
      !world.disk(name).nodeKey!.includes("PRIVATE KEY") &&
      sealing.isSealedFor(sidecar.keys[0]!.wrapped)
    if (!isSealed || sealing.newestPin() !== memberOf(state, name)!.pin)
      pending.push(`${name} has not changed its key`)
  }
  return pending
}

const settle = Effect.fnUntraced(function* (stage: Stage, invariant: string) {
  for (let millis = 0; pendingOf(stage).length > 0; millis += 200) {
    if (millis > endMillisMax) stage.world.findings.violated(invariant, pendingOf(stage).join("; "))
    yield* Effect.sleep(200)
  }
})

/** Returns the procedure that a remedy names, if the run explains it. Other work must end by itself. */
function procedureOf(
  { history, world }: Stage,
  client: Client,
  remedy: string
): Effect.Effect<unknown, unknown> | undefined {
  const { purge, resealing, rotation, sidecar } = history.now
  if (remedy === "run: sealog compact" && sidecar.rewrappedIndex !== 0)
    return Procedure.run(Compact.make(client))
  if (remedy === "run: sealog encryption enable" && !world.findings.reached.has("clean audit"))
    return Procedure.run(EncryptEverything.make(client))
  if (remedy === "run: sealog encryption rewrite" && resealing !== undefined) return rewrite(client)
  if (remedy === "run: sealog encryption rotate" && rotation !== undefined)
    return RotateDataKeys.run(
      client,
      () => Effect.void,
      () => Effect.void
    )
  // A delayed copy of `PurgeBegin` begins another purge.
  if (remedy === "run: sealog purge --resume" && purge?.stage !== "finished")
    return Procedure.run(Purge.make(client, { resume: true }))
  return undefined
}

/** Follows the advice of `status --check` until it passes. No command may be needed twice. */
const followAdvice = Effect.fnUntraced(function* (stage: Stage) {
  const { history, world } = stage
  const { findings } = world
  const client = yield* world.rpc.connect(namesOf(history.now))
  const remedies = new Set<string>()
  for (let millis = 0; ; millis += 1_000) {
    const [members, own, others] = yield* Effect.all([
      client.call("MemberList"),
      client.call("AdminStatus"),
      client.call("StatusSurvey")
    ])
    const finding = Health.of({ members, statuses: [own, ...others] }).find(
      ({ isUrgent }) => isUrgent
    )
    if (finding === undefined) break
    const { kind, remedy, text } = finding
    world.log(`status: ${text}; ${remedy}`)
    const procedure = remedies.has(remedy) ? undefined : procedureOf(stage, client, remedy)
    remedies.add(remedy)
    if (procedure !== undefined) findings.reach("status names a command")
    else if (kind === "unfinished" || millis > endMillisMax)
      findings.violated("status", `it still fails: ${text}; ${remedy}`)
    yield* procedure ?? Effect.sleep(1_000)
  }
  const holdsPlaintext = namesOf(history.now).some((name) => {
    const { entries, heldPlaintext, state } = world.disk(name)
    return heldPlaintext.has(state) || [...entries.values()].some(hasPlaintext)
  })
  const isHidden = history.now.sidecar.storageEnvelopeIndex !== 0 && holdsPlaintext
  findings.expect(!isHidden, "status", () => "it passes, but a disk holds plaintext")
})

export const check = Effect.fnUntraced(function* (scene: Scene, watchers: Watchers | undefined) {
  const { stage } = scene
  const { history, joiners, world } = stage
  yield* settle(stage, "unfinished")
  yield* scene.checkedClean
  if (watchers !== undefined) yield* watchers.judge(scene.members)
  yield* followAdvice(stage)
  yield* settle(stage, "unfinished")
  world.log("every node loses power")
  const names = namesOf(history.now)
  yield* world.crash(names, 0)
  for (const name of names) world.start(name)
  yield* settle(stage, "restart")
  for (const name of votersOf(history.now)) {
    world.findings.expect(
      joiners.get(name) !== "learner",
      "success",
      () => `${name} was to stay a learner`
    )
    const client = yield* world.rpc.connect([name])
    for (const key of world.watch.reads.keys) {
      const reading = world.watch.reads.begin(key)
      const found = yield* untilKnown(client, client.get(key))
      world.watch.reads.end(
        reading,
        found ? Number(Buffer.from(found.value).toString().split(" ")[1]) : 0,
        name
      )
    }
  }
}, Effect.scoped)
