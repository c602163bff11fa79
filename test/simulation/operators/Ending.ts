/** The checks at the end of a run with operators, once all faults are over and no operator acts. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Level from "../../../src/domain/level/Level.ts"
import { untilKnown } from "../../../src/layers/operations/ProcedureClient.ts"
import { NodeIdentity } from "../../../src/services/storage/NodeIdentity.ts"
import { memberOf, namesOf, usesExposedKey, votersOf } from "./ClusterHistory.ts"
import type { Stage } from "./Tasks.ts"

const endMillisMax = 45_000

/** The work that the cluster must finish without an operator. */
function pendingOf({ history, world }: Stage): ReadonlyArray<string> {
  const state = history.now
  const { members, resealing, sidecar } = state
  const pending: Array<string> = []
  if (world.cluster.readyLeader() === undefined) pending.push("there is no leader")
  if (usesExposedKey(state)) pending.push("a removed KEK has wrapped a key that is in use")
  if (resealing?.endedIndex === 0) pending.push("the rewrite has not ended")
  for (const name of namesOf(state)) {
    if (
      world.node(name).phase !== "up" ||
      world.cluster.applier(name).position.index < state.applied.index
    ) {
      pending.push(`${name} has not caught up`)
      continue
    }
    if (members.level < Level.sealedKeys || sidecar.storageEnvelopeIndex === 0) continue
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

export const check = Effect.fnUntraced(function* (stage: Stage) {
  const { history, joiners, world } = stage
  yield* settle(stage, "unfinished")
  const learners = () =>
    namesOf(history.now).filter(
      (name) => joiners.get(name) === "voter" && !votersOf(history.now).includes(name)
    )
  for (let millis = 0; learners().length > 0 && millis < endMillisMax; millis += 200)
    yield* Effect.sleep(200)
  const unpromoted = learners()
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
  // A violation ends the run, so this known fault comes last and hides no other.
  for (const name of unpromoted) world.findings.violated("learner", `${name} stays a learner`)
}, Effect.scoped)
