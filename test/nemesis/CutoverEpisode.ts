/**
 * An episode that performs the cutover under load. The leader is killed, paused or partitioned at one exact
 * step of the cutover program (SPEC §12, §20).
 *
 * The episode is undecided if the step was not reached, or if too few operations ran before or after the
 * cutover. `Episode` has the parts common to all episodes, and `CutoverFindings` has the final checks.
 * Proof: `test/nemesis/Cutover.test.ts`.
 */
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { answered } from "../../scripts/processes/Asking.ts"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as LogSides from "../../scripts/processes/LogSides.ts"
import * as Calls from "./Calls.ts"
import { Canaries, keptKey } from "./Canaries.ts"
import * as Findings from "./CutoverFindings.ts"
import type { CutoverPlan } from "./CutoverPlan.ts"
import * as Episode from "./Episode.ts"
import * as Failpoints from "./Failpoints.ts"
import * as Flowing from "./Flowing.ts"
import { founded } from "./Founding.ts"
import * as Healing from "./Healing.ts"
import * as Link from "./Link.ts"
import * as Load from "./Load.ts"
import { falseAlarms, type Nodes, type Place } from "./Nodes.ts"
import { type Operator, until } from "./Operator.ts"
import * as PeerLinks from "./PeerLinks.ts"
import type { PlantedCutoverLie } from "./Planted.ts"
import * as Stopped from "./Stopped.ts"
import * as Witnessed from "./Witnessed.ts"
import * as Witnesses from "./Witnesses.ts"

export interface Options extends Omit<Episode.Options, "plan" | "planted" | "turn"> {
  readonly plan: CutoverPlan
  readonly planted?: PlantedCutoverLie | undefined
}

export interface Outcome extends Episode.Judged {
  readonly plan: CutoverPlan
  /** The time from the fault to the next acknowledged write; `undefined` if there was no fault. */
  readonly flowMillis: number | undefined
  readonly clientErrors: ReadonlyArray<string>
}

const operationsAfter = 300

export const run = Effect.fnUntraced(function* ({ plan, planted, ...options }: Options) {
  const { finished, judged, recorder } = yield* Episode.judgedOf(
    { ...options, seed: plan.seed },
    (stage) => scenario(plan, stage, planted)
  )
  const outcome: Outcome = {
    ...{ ...judged, plan },
    flowMillis: finished?.flowMillis,
    clientErrors: Findings.clientErrors(recorder.calls, recorder.failedAttempts)
  }
  return outcome
})

const scenario = Effect.fnUntraced(function* (
  plan: CutoverPlan,
  stage: Episode.Stage,
  planted: PlantedCutoverLie | undefined
) {
  const { apartMillis, directory, recorder, say } = stage
  const failpoints = join(directory, "failpoints")
  yield* Failpoints.prepare(failpoints)
  const { nodeCount, seed } = plan
  // All nodes but one keep their whole log, so that the marker is still in it at the end.
  const keepsLog = (nodeName: string) => nodeName !== `n${nodeCount}`
  const isImpatient = planted === "impatient-node"
  const founding = { directory, nodeCount, seed, apartMillis, failpoints, keepsLog, isImpatient }
  const cluster = yield* founded({ ...founding, beginsInPlaintext: true })
  const { nodes, operator, places } = cluster
  say("the cluster has a leader")
  const witnesses = yield* Witnesses.begin({ ...cluster, ...stage, seed })
  const canaries = new Canaries(planted === "early-canary")
  const load = yield* Load.begin({
    ...{ recorder, endpoints: nodes.clientEndpoints, marks: canaries.marks },
    seed
  })
  yield* putCanary(canaries, operator, stage)
  yield* load.answered(Episode.operationsBeforeFaults, hangMillis)
  const before = recorder.answered
  say(`${before} operations before the cutover`)

  // Show that the search finds plaintext values now, before a snapshot can seal them.
  yield* until(Effect.map(searchNodes(canaries, places), Findings.hasTeeth)).pipe(
    Healing.within("a value of phase 0 is not found in every state")
  )
  yield* operator
    .order((client) => client.call("EnableStorageEnvelope"))
    .pipe(Healing.within("no answer to the storage envelope"))
  // From here on, a node that installs a snapshot has sealed the older values, and the others have not.
  yield* operator
    .order((client) => client.call("RewriteByCopy"))
    .pipe(Healing.within("no answer to the rewrite"))
  canaries.time = "phase 1"
  const cutover = yield* cutOver(plan, { nodes, operator, failpoints }, stage)
  canaries.time = "after the cutover"
  say(`the cutover index is ${cutover.cutoverIndex}`)
  yield* Healing.heal(nodes, operator, recorder)
  say("healed")
  yield* witnesses.healed
  const atCutover = recorder.answered
  yield* load.answered(atCutover + operationsAfter, hangMillis)
  const after = recorder.answered - atCutover
  const keys = yield* load.end
  const healedKeys = ["anybody", ...nodes.names()].map((name) => `healed-${name}`)
  yield* Healing.readAll(nodes, operator, recorder, [...keys, ...healedKeys, keptKey])
  yield* witnesses.settled
  const { differing, lastRevision } = yield* Healing.replicas(nodes, operator)
  yield* witnesses.ended(lastRevision)
  say(Witnessed.summary(stage.witnessed))
  const views = yield* viewsOf(nodes, operator, planted)
  const raftKeyId = yield* raftKeyOf(operator)
  const unexpectedExits = nodes.endedByThemselves()
  const stopped = withPlantedState(yield* Stopped.stop(nodes, operator), planted)
  const searches = yield* searchNodes(canaries, places)
  const marker = {
    raftKeyId,
    cutoverIndex: cutover.cutoverIndex - (planted === "other-marker" ? 1 : 0)
  }
  const logs = yield* Effect.forEach(places, (place) => LogSides.read(place, marker))
  const errors = Findings.clientErrors(recorder.calls, recorder.failedAttempts)
  say(
    `${recorder.calls.length} calls, revision ${lastRevision}, ${errors.length} client errors; ${JSON.stringify(Object.fromEntries(recorder.failures))}`
  )
  const observations = { cutoverIndex: cutover.cutoverIndex, views, searches, ...stopped }
  return {
    ...{ lastRevision, flowMillis: cutover.flowMillis, isToBeKept: errors.length > 0 },
    complaints: [
      ...[
        ...differing,
        ...unexpectedExits,
        ...falseAlarms(places),
        ...Findings.findings(observations)
      ],
      ...[...Stopped.findings(stopped), ...LogSides.findings(logs)]
    ],
    undecided: [
      ...Episode.tooFew(before),
      ...[...Stopped.undecided(stopped), ...LogSides.undecided(logs)],
      ...(cutover.flowMillis === undefined ? [`the step ${plan.step} was not reached`] : []),
      ...(after < operationsAfter ? [`only ${after} operations after the cutover`] : [])
    ]
  }
})

/** Writes a plaintext value that the search must find. Each attempt has its own value, as Elle requires. */
const putCanary = (canaries: Canaries, { way }: Operator, { recorder }: Episode.Stage) => {
  const attempt = Effect.suspend(() => {
    const value = `${canaries.plainValue}canary.${recorder.calls.length}`
    const request = {
      ...{ client: "canary", isInSession: false },
      writes: [{ _tag: "Put", key: keptKey, value } as const]
    }
    const put = way.call((client) => Calls.put(client, keptKey, value))
    return recorder.run(request, put)
  })
  const isPut = Effect.map(attempt, ({ answer }) => answer !== undefined)
  return until(isPut).pipe(Healing.within("no canary"))
}

interface Cluster {
  readonly nodes: Nodes
  readonly operator: Operator
  readonly failpoints: string
}

/** Requests the cutover from random nodes until one answers, and injects the fault at the planned step. */
const cutOver = Effect.fnUntraced(function* (
  plan: CutoverPlan,
  cluster: Cluster,
  stage: Episode.Stage
) {
  const { failpoints, nodes, operator } = cluster
  yield* Failpoints.arm(failpoints, plan.step)
  const cutoverFiber = yield* Effect.forkChild(
    operator.order((client) => client.call("EnableRaftEnvelope"))
  )
  const heldNode = yield* Effect.timeoutOption(
    Failpoints.reached(failpoints, plan.step, nodes),
    hangMillis
  )
  const flowMillis =
    heldNode._tag === "Some" ? yield* injectFault(plan, heldNode.value, nodes, stage) : undefined
  const result = yield* Fiber.join(cutoverFiber).pipe(Healing.within("no answer to the cutover"))
  return { cutoverIndex: result?.cutoverIndex ?? 0, flowMillis }
})

/** Injects the fault into `target`, which is stopped. Returns how long no write was acknowledged. */
const injectFault = Effect.fnUntraced(function* (
  { fault, isLost, millis, step }: CutoverPlan,
  target: string,
  nodes: Nodes,
  { recorder, say }: Episode.Stage
) {
  const heldAt = performance.now()
  say(`${target} is held at ${step}: ${fault}`)
  const others = nodes.names().filter((name) => name !== target)
  const flow = Effect.gen(function* () {
    const at = yield* Flowing.again(nodes, others, recorder).pipe(Healing.within("no write"))
    say(`writes flow again after ${(at - heldAt).toFixed(0)} ms`)
    yield* Effect.sleep(millis)
    return at - heldAt
  })
  const resume = nodes.signal(target, "SIGCONT")
  switch (fault) {
    case "kill":
      yield* nodes.kill(target)
      return yield* Effect.tap(flow, () => nodes.restart(target))
    case "pause":
      return yield* Effect.ensuring(flow, resume)
    case "partition": {
      const traffic = isLost ? Link.drop : Link.hold
      const trouble = { pairs: PeerLinks.between([target], others), traffic }
      nodes.links.begin(trouble)
      yield* resume
      const heal = Effect.sync(() => nodes.links.end(trouble))
      return yield* Effect.ensuring(flow, heal)
    }
  }
})

/** Requests the cutover again from each node, and then reads the node's encryption status. */
const viewsOf = (nodes: Nodes, operator: Operator, planted: PlantedCutoverLie | undefined) =>
  Effect.forEach(nodes.names(), (nodeName, at) =>
    Effect.gen(function* () {
      const endpoint = nodes.endpointOf(nodeName)
      const { call } = operator.way
      const withDeadline = Healing.within(`${nodeName} does not report its cutover`)
      const secondAnswer = yield* withDeadline(
        answered(call((client) => client.call("EnableRaftEnvelope"), endpoint))
      )
      const status = yield* withDeadline(
        answered(call((client) => client.call("EncryptionStatus"), endpoint))
      )
      const lie = planted === "other-index" && at === 0 ? 1 : 0
      const view: Findings.View = {
        ...{ ...status, nodeName, cutoverIndex: status.cutoverIndex + lie },
        answeredIndex: secondAnswer.cutoverIndex
      }
      return view
    })
  )

/** Returns the id of the key that encrypts the entries after the marker. No episode rotates it. */
const raftKeyOf = ({ way }: Operator) => {
  const active = way
    .call((client) => client.call("EncryptionStatus"))
    .pipe(
      Effect.map(({ keys }) => keys.find(({ isActive, purpose }) => isActive && purpose === "raft"))
    )
  return answered(Effect.map(active, (key) => key?.id)).pipe(Healing.within("no raft key"))
}

const withPlantedState = (stopped: Stopped.Stopped, planted: PlantedCutoverLie | undefined) => {
  const digestOf = ({ digest }: Stopped.State, at: number) => (at === 0 ? "another" : digest)
  const states = stopped.states.map((state, at) => ({ ...state, digest: digestOf(state, at) }))
  return planted === "other-state" ? { ...stopped, states } : stopped
}

const searchNodes = (canaries: Canaries, places: ReadonlyArray<Place>) =>
  Effect.promise(() => Promise.all(places.map((place) => canaries.search(place))))
