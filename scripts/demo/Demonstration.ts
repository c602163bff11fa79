/**
 * The script of `npm run demo`: three nodes, their clients, the cutover, and the faults that follow it.
 * Proof: `test/demo/Demo.test.ts`.
 */
import { join } from "node:path"
import { performance } from "node:perf_hooks"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"
import * as Cluster from "../processes/Cluster.ts"
import { hangMillis } from "../processes/HangGuard.ts"
import * as NodeProcess from "../processes/NodeProcess.ts"
import * as PlainClient from "../processes/PlainClient.ts"
import * as TemporaryDirectory from "../processes/TemporaryDirectory.ts"
import * as Report from "./Report.ts"
import * as Scenes from "./Scenes.ts"
import * as Verification from "./Verification.ts"
import * as WholeWay from "./WholeWay.ts"
import * as Writers from "./Writers.ts"

const { NotAsItMustBe } = Scenes

export const names = ["n1", "n2", "n3"]
const clientCount = 24
const demoMillisMax = 2 * hangMillis

type Say = Scenes.Stage["say"]

/** Options for running the demo on other hosts than loopback, and with extra scenes. */
export interface Setting {
  readonly cluster?: Pick<Cluster.Options, "flags" | "places">
  /** Whether the nodes run on separate hosts, where they join by invitation. */
  readonly isApart?: boolean
  /** Extra scenes, which run while the clients are still writing. */
  readonly beforeTheEnd?: (
    stage: Scenes.Stage
  ) => Effect.Effect<void, { readonly _tag: string; readonly message: string }, Scope.Scope>
}

const generateKek = Effect.fnUntraced(function* (path: string) {
  const { code, stderr } = yield* NodeProcess.run("kek", "generate", "--out", path)
  if (code !== 0) return yield* new NotAsItMustBe({ message: stderr.trim() })
  return path
})

/** Starts the three nodes. No client writes yet. */
const openStage = Effect.fnUntraced(function* (say: Say, { cluster: options, isApart }: Setting) {
  const directory = yield* TemporaryDirectory.make("demo")
  const [kekFile, wrongKekFile] = yield* Effect.all(
    [generateKek(join(directory, "kek")), generateKek(join(directory, "wrong-kek"))],
    { concurrency: "unbounded" }
  )
  const launch = NodeProcess.inPlaintext
  const cluster = yield* Cluster.start({ directory, names, kekFile, launch, ...options })
  const operator = yield* PlainClient.connect(names.map(cluster.endpointOf))
  const leader = yield* cluster.leader
  yield* say(`${names.join(", ")} are one cluster, ${leader} leads; ${clientCount} clients begin`)
  const ledger = new Writers.Ledger()
  const stage: Scenes.Stage = {
    ...{ cluster, ledger, operator, say, kekFile, wrongKekFile },
    isApart: isApart === true
  }
  return stage
})

/** Runs all the scenes that happen while the clients write. */
const play = Effect.fnUntraced(function* (stage: Scenes.Stage, { beforeTheEnd }: Setting) {
  const { cluster, ledger, say } = stage
  const { control, nameFoundOn } = yield* Scenes.enterPhaseOne(stage, names)
  const isRehearsed = yield* Scenes.rehearse(stage)
  const cutover = yield* Scenes.cutOver(stage)
  const { again, canary, restart } = yield* Scenes.survive(stage, cutover.leader)
  const keys = yield* Scenes.raftKeyOf(stage)
  const needles = { control, canary, sealedMark: cutover.sealedMark }
  const disks = new Verification.Disks(needles, { cutoverIndex: cutover.cutoverIndex, ...keys })
  yield* disks.inspect(cluster.directoryOf(cutover.leader), { hasWholeLog: true })
  yield* restart
  yield* say(`${cutover.leader} is back`)

  const wrongKek = yield* Scenes.giveWrongKek(stage, cutover.leader)
  const lastNode = names.find((name) => name !== cutover.leader && name !== wrongKek.nodeName)!
  yield* cluster.stop(lastNode)
  yield* disks.inspect(cluster.directoryOf(lastNode), { hasWholeLog: true })
  yield* Scenes.wipe(stage, lastNode)
  const hasCaughtUp = yield* Scenes.rejoin(stage, lastNode)
  if (beforeTheEnd !== undefined) yield* beforeTheEnd(stage)
  yield* ledger.until(() => ledger.acknowledged.length >= Report.acknowledgedMin)
  ledger.isOver = true
  const isWrongKekRefused = wrongKek.isRefused
  const checks = { isRehearsed, isWrongKekRefused, hasCaughtUp }
  return { again, control, cutover, disks, markedWrites: 2, nameFoundOn, ...checks }
})

/** Runs the demo, printing its progress with `say`. Fails if the demo cannot run to its end. */
export const run = Effect.fnUntraced(
  function* (say: Say, setting: Setting = {}) {
    const startedAt = performance.now()
    const stage = yield* openStage(say, setting)
    const { cluster, ledger } = stage
    const writing = yield* Effect.forkScoped(
      Writers.run(names.map(cluster.endpointOf), clientCount, ledger)
    )
    const outcome = yield* Effect.raceFirst(
      play(stage, setting),
      Effect.andThen(Fiber.join(writing), new NotAsItMustBe({ message: "all clients have ended" }))
    )
    yield* Fiber.join(writing)
    yield* Scenes.settle(stage)
    yield* say(
      `${ledger.acknowledged.length} writes were acknowledged; each is read back on every node`
    )
    const verdict = yield* Verification.verify(stage, outcome)
    yield* say("all nodes have stopped; their files were compared and searched")
    const wholeWay = stage.isApart ? {} : yield* WholeWay.go(stage, outcome.control, names)
    const [alarm] = cluster.ended.flatMap(({ stderr }) => Cluster.restartAlarmsIn(stderr))
    if (alarm !== undefined) return yield* new NotAsItMustBe({ message: `a false alarm: ${alarm}` })
    yield* say("the restart check has raised no alarm on any node")
    const { again, cutover } = outcome
    const { slowest } = ledger
    const before = ledger.countBefore(cutover.interval)
    const after = ledger.countAfter(cutover.interval)
    const report: Report.Report = {
      phase: verdict.phase,
      cutoverIndex: verdict.cutoverIndex,
      acknowledged: ledger.acknowledged.length,
      acknowledgedBeforeCutover: before,
      acknowledgedAfterCutover: after,
      acknowledgedDuringCutover: ledger.acknowledged.length - before - after,
      refused: ledger.clientErrors - ledger.unanswered,
      unanswered: ledger.unanswered,
      lost: verdict.lost,
      wrong: verdict.wrong,
      barrierClosedMillis: cutover.barrierClosedMillis,
      ...outcome.disks.findings(),
      wasAlreadyActiveOnRetry:
        again.wasAlreadyActive &&
        again.cutoverIndex === cutover.cutoverIndex &&
        verdict.cutoverIndex === cutover.cutoverIndex,
      nodes: verdict.nodes,
      leaderChanges: verdict.leaderChanges,
      clientErrors: ledger.clientErrors,
      pauseMillisMax: slowest.answeredAt - slowest.sentAt,
      pauseBeganAtMillis: slowest.sentAt - startedAt,
      dryRunAccepted: outcome.isRehearsed,
      wrongKekRefused: outcome.isWrongKekRefused,
      learnerCaughtUp: outcome.hasCaughtUp,
      twice: verdict.twice,
      statesEqual: verdict.statesEqual,
      nameFoundOn: outcome.nameFoundOn,
      ...wholeWay,
      elapsedMillis: performance.now() - startedAt
    }
    return { report, errors: ledger.errors }
  },
  Effect.scoped,
  Effect.timeoutOrElse({
    duration: demoMillisMax,
    orElse: () => new NotAsItMustBe({ message: `not finished after ${demoMillisMax} ms` })
  })
)
