/**
 * An operator who purges and then compacts, while the leader is killed at one exact step (SPEC §27). The
 * second operator and the random faults of the run continue meanwhile.
 */
import * as Effect from "effect/Effect"
import { ScrubNotDone } from "../../../src/domain/encryption/scrub/Errors.ts"
import * as Compact from "../../../src/layers/procedures/Compact.ts"
import * as Procedure from "../../../src/layers/procedures/Procedure.ts"
import { type Client, untilKnown } from "../../../src/layers/procedures/ProcedureClient.ts"
import * as Purge from "../../../src/layers/procedures/Purge.ts"
import type { MemoryState } from "../../../src/layers/storage/MemoryDisk.ts"
import * as DeletedSecrets from "../../support/DeletedSecrets.ts"
import { KekHolder } from "../../support/KekHolder.ts"
import * as Keks from "../Keks.ts"
import type { SimulatedDisk } from "../SimulatedDisk.ts"
import type { Observer } from "../SimulatedRpc.ts"
import { namesOf } from "./ClusterHistory.ts"
import { type Stage, tasks } from "./Tasks.ts"

/** The tasks of the second operator with `--purge`. */
export const theme = ["addMember", "transfer", "rotateDek", "scrub", "encrypt"] as const

/** The requests of both procedures, and the stages that the leader passes by itself. */
export const steps: ReadonlyArray<string> = [
  ...["PurgeBegin", "grace", "results", "history", "files"].map((step) => `purge ${step}`),
  ...["ScrubPlan", "ScrubMember", "ClusterAudit", "PurgeFinish"].map((step) => `purge ${step}`),
  ...["ScrubPlan", "ScrubMember"].map((step) => `compact ${step}`)
]

const attemptsMax = 8

/** Returns the secrets that any KEK of the cluster finds. */
type Search = (...files: Array<Buffer>) => ReadonlyArray<string>

const statesOf = (disk: SimulatedDisk): ReadonlyArray<MemoryState> => [
  disk.state,
  ...disk.oldStates
]

/** The log and the rows of all state files. A memory disk has no free pages. */
const bytesOf = (disk: SimulatedDisk): Buffer =>
  Buffer.concat([
    ...disk.entries.values(),
    ...statesOf(disk)
      .flatMap((state) => [
        state.tables,
        state.sealedTables,
        state.durableTables,
        state.durableSealedTables
      ])
      .flatMap((tables) => Object.values(tables))
      .flatMap((table) => table.range({}).flatMap(({ key, value }) => [key, value]))
  ])

/** Plants the secrets while there are no faults. Returns the operator's work. */
export const prepare = Effect.fnUntraced(function* (stage: Stage, mayFillHistory: boolean) {
  const { history, world } = stage
  const step = steps[world.program.seed % steps.length]!
  const client = yield* world.rpc.connect(namesOf(history.now))
  if (world.sim.numbers.below(2) === 0) yield* Effect.ignore(tasks.addMember(stage, client))
  if (step === "purge history" && mayFillHistory) yield* fillHistory(client)
  yield* DeletedSecrets.plant(client)
  const holders = Keks.values.map(
    (value) => new KekHolder(Buffer.alloc(32, value), DeletedSecrets.all)
  )
  const search: Search = (...files) => [
    ...new Set(holders.flatMap((each) => each.search(...files)))
  ]
  const found = search(...namesOf(history.now).map((name) => bytesOf(world.disk(name))))
  world.findings.expect(
    found.length === DeletedSecrets.all.length,
    "run",
    () => `the search finds only ${found}`
  )
  return Effect.orDie(operate(stage, step, search))
}, Effect.scoped)

/** Writes more history than one step of a purge drops. */
const fillHistory = Effect.fnUntraced(function* (client: Client) {
  yield* untilKnown(client, client.call("WatchKeep", { isRenewed: false }))
  const onSuccess = Array.from(
    { length: 128 },
    (_, at) => ({ _tag: "Put", key: Buffer.of(1, at), value: Buffer.of(at) }) as const
  )
  yield* Effect.replicateEffect(
    untilKnown(client, client.call("KvTxn", { compares: [], onSuccess, onFailure: [] })),
    9
  )
})

/** Returns a function that is told each step, and kills the leader once `aim` has come. */
const makeKiller = Effect.fnUntraced(function* ({ faults, history, world }: Stage, aim: string) {
  const { cluster, findings, sim } = world
  let isDue = false
  const kill = () => {
    const leader = cluster.leader()
    if (leader === undefined || world.node(leader).isOff) return void sim.after(10, kill)
    findings.reach(`leader killed at ${aim}`)
    faults.strike("crash", leader, 50 + sim.numbers.below(3_000))
  }
  const reach = (step: string): void => {
    if (isDue || step !== aim) return
    isDue = true
    world.endsAfter(sim.numbers.below(step.endsWith("ScrubMember") ? 400 : 6), kill)
  }
  const look = Effect.sync(() => {
    const stage = history.now.purge?.stage
    reach(`purge ${stage === "results" ? "grace" : stage}`)
    const leader = cluster.readyLeader()
    if (aim !== "purge results" || leader === undefined || world.node(leader).isOff) return
    if (cluster.applier(leader).newestWrite(DeletedSecrets.sessionId) === undefined) reach(aim)
  })
  const isOver = () => isDue || (history.now.purge?.endedIndex ?? 0) > 0
  yield* Effect.forkScoped(Effect.repeat(Effect.delay(look, 4), { until: isOver }))
  return reach
})

const repaired = ({ history, world }: Stage) =>
  world.until(
    () => namesOf(history.now).every((name) => world.disk(name).mark === undefined),
    "no member has a mark",
    { invariant: "repair", millisMax: 60_000 }
  )

const operate = Effect.fnUntraced(function* (stage: Stage, aim: string, search: Search) {
  const { claims, history, world } = stage
  const { findings } = world
  const reach = yield* makeKiller(stage, aim)
  let procedure = ""
  const observer: Observer = (request, handling) =>
    Effect.suspend(() => {
      reach(`${procedure} ${request.tag}`)
      return claims.observer(request, handling)
    })
  const client = yield* world.rpc.connect(namesOf(history.now), observer)
  /** Repeats the procedure until it succeeds. No member may then have a state file from before. */
  const complete = Effect.fnUntraced(function* (
    name: string,
    attempt: () => Effect.Effect<unknown, unknown>
  ) {
    procedure = name
    const names = namesOf(history.now).filter((member) => world.disk(member).generations.length > 0)
    const oldStates = names.flatMap((member) => statesOf(world.disk(member)))
    for (let count = 1; ; count++) {
      const outcome = yield* Effect.result(attempt())
      world.log(`${name} ends: ${outcome._tag === "Success" ? "done" : outcome.failure}`)
      if (outcome._tag === "Success") break
      if (count === attemptsMax)
        return findings.violated("erasure", `${name} does not end: ${outcome.failure}`)
      yield* Effect.sleep(1_000)
      // This refusal advises to try again after the repair.
      if (outcome.failure instanceof ScrubNotDone && outcome.failure.isDamaged)
        yield* repaired(stage)
    }
    findings.reach(name)
    // A purge does not reach a member that is removed meanwhile.
    for (const member of namesOf(history.now)) {
      const hasOld = statesOf(world.disk(member)).some((state) => oldStates.includes(state))
      findings.expect(!hasOld, "erasure", () => `${member} has its old state file after ${name}`)
    }
  })
  const requireNamed = Effect.map(
    client.call("AdminStatus"),
    ({ appliedIndex, unfinished = [] }) => {
      const { purge } = history.now
      const isOpen =
        purge !== undefined && purge.stage !== "finished" && appliedIndex >= purge.begunIndex
      const isNamed = unfinished.some(({ command }) => command === "sealog purge --resume")
      findings.expect(!isOpen || isNamed, "status", () => "it hides an unfinished purge")
    }
  )
  const purge = () =>
    Procedure.run(
      Purge.make(client, { graceMillis: 1_000, resume: history.now.purge !== undefined }),
      ({ _tag }) => (_tag === "Step" ? Effect.ignore(requireNamed) : Effect.void)
    )
  yield* complete("purge", purge)
  requireErased(stage, search)
  const retry = yield* Effect.result(untilKnown(client, DeletedSecrets.firstWrite(client)))
  findings.expect(retry._tag === "Failure", "erasure", () => "a retry is accepted after the purge")
  yield* complete("compact", () => Procedure.run(Compact.make(client)))
}, Effect.scoped)

function requireErased({ history, world }: Stage, search: Search): void {
  for (const name of namesOf(history.now)) {
    const disk = world.disk(name)
    if (disk.generations.length === 0) continue
    const found = search(bytesOf(disk))
    const kept = Object.values(DeletedSecrets.deleted).filter((secret) => found.includes(secret))
    world.findings.expect(
      kept.length === 0,
      "erasure",
      () => `${name} holds ${kept} after the purge`
    )
  }
}
