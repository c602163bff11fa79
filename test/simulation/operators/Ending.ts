/** The checks at the end of a run with operators, once all faults are over and no operator acts. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Unfinished from "../../../src/domain/engine/Unfinished.ts"
import * as Level from "../../../src/domain/level/Level.ts"
import * as Compact from "../../../src/layers/operations/Compact.ts"
import * as EncryptEverything from "../../../src/layers/operations/EncryptEverything.ts"
import * as Procedure from "../../../src/layers/operations/Procedure.ts"
import { untilKnown } from "../../../src/layers/operations/ProcedureClient.ts"
import { NodeIdentity } from "../../../src/services/storage/NodeIdentity.ts"
import { hasPlaintext } from "../SimulatedDisk.ts"
import { keysInUse, memberOf, namesOf, usesExposedKey, votersOf } from "./ClusterHistory.ts"
import type { Stage } from "./Tasks.ts"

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
  const { members, resealing, sidecar } = state
  const pending: Array<string> = []
  if (world.cluster.readyLeader() === undefined) pending.push("there is no leader")
  if (usesExposedKey(state)) pending.push("a removed KEK has wrapped a key that is in use")
  if (resealing?.endedIndex === 0) pending.push("the rewrite has not ended")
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

/**
 * `status --check` fails if a cluster has begun to encrypt and a disk still holds plaintext. The command that
 * it names ends that. After the removal of a KEK it may name `compact`. Everything else has ended by itself.
 */
const checkStatus = Effect.fnUntraced(function* ({ history, world }: Stage) {
  const { findings } = world
  const client = yield* world.rpc.connect(namesOf(history.now))
  const unfinished = Effect.map(Effect.all([client.status, client.statusSurvey]), ([own, others]) =>
    Unfinished.among([own, ...others])
  )
  const holdsPlaintext = () =>
    namesOf(history.now).some((name) => {
      const { entries, heldPlaintext, state } = world.disk(name)
      return heldPlaintext.has(state) || [...entries.values()].some(hasPlaintext)
    })
  if ((yield* unfinished).some(({ command }) => command === "sealog compact")) {
    findings.expect(
      history.now.sidecar.rewrappedIndex !== 0,
      "status",
      () => "it names compact, but no KEK was removed"
    )
    yield* Procedure.run(Compact.make(client))
  }
  const reported = yield* unfinished
  const text = JSON.stringify(reported)
  if (reported.length === 0) {
    const isHidden = history.now.sidecar.storageEnvelopeIndex !== 0 && holdsPlaintext()
    return findings.expect(!isHidden, "status", () => "it passes, but a disk holds plaintext")
  }
  findings.reach("status names a command")
  const isEncryption = reported.every(({ command }) => command === "sealog encryption enable")
  findings.expect(isEncryption, "status", () => `it reports what has ended: ${text}`)
  findings.expect(
    !findings.reached.has("clean audit"),
    "status",
    () => `it fails after a clean audit: ${text}`
  )
  world.log(`status: ${text}`)
  yield* Procedure.run(EncryptEverything.make(client))
  const remaining = yield* unfinished
  findings.expect(
    remaining.length === 0 && !holdsPlaintext(),
    "status",
    () => `the command that it named has not ended the procedure: ${JSON.stringify(remaining)}`
  )
})

export const check = Effect.fnUntraced(function* (stage: Stage) {
  const { history, joiners, world } = stage
  yield* settle(stage, "unfinished")
  yield* checkStatus(stage)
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
