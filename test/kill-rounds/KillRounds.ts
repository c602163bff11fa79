/**
 * Repeatedly kills a real node with SIGKILL while clients write, and reads everything back each time
 * (SPEC §19, I10). No acknowledged write may be lost. An unanswered write may or may not be applied.
 *
 * An acknowledged phase change must survive too, at the same index. At the end of a life, the raw files are
 * searched for data written in phase 2. The plan decides when to kill, but which system call the kill
 * interrupts depends on the machine. A seed therefore repeats a run only roughly.
 */
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as DiskScan from "../../scripts/processes/DiskScan.ts"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import { Ledger } from "./Ledger.ts"
import * as Load from "./Load.ts"
import * as Plan from "./Plan.ts"
import type { Report } from "./Report.ts"

export interface Options {
  readonly rounds: number
  readonly seed: string
  readonly say: (line: string) => Effect.Effect<void>
}

/** The rounds cannot continue. This error does not imply that an acknowledged write was lost. */
export class RoundsEnded extends Data.TaggedError("RoundsEnded")<{ readonly message: string }> {}

const clientCount = 8

/** Counts over all lives. */
class Tally {
  lost = 0
  wrong = 0
  startsKilled = 0
  readonly acknowledgedInRounds: Array<number> = []
  readonly kills: Record<Plan.Course, number> = {
    "phase 0": 0,
    "enabling storage": 0,
    "phase 1": 0,
    "cutting over": 0,
    "phase 2": 0
  }
  readonly examples: Array<string> = []
  readonly complaints: Array<string> = []
}

/** One data directory, from its creation to phase 2. */
interface Life {
  readonly options: NodeProcess.ServeOptions
  readonly seed: string
  readonly ledger: Ledger
  readonly tally: Tally
  /** The indexes of phase changes that were acknowledged or seen after a restart. They must never change. */
  storageIndex: number | undefined
  cutoverIndex: number | undefined
  /** The log must contain `plainToken`, and must not contain the sealed keys and values. */
  plainToken: string | undefined
  readonly sealedKeys: Array<string>
  readonly sealedValues: Array<string>
}

type Node = Effect.Success<ReturnType<typeof NodeProcess.serve>>
type Client = PlainClient.Client

const enableStorage = (life: Life, client: Client) =>
  Effect.map(client.call("EnableStorageEnvelope"), ({ index }) => {
    life.storageIndex = index
  })

const cutOver = (life: Life, client: Client) =>
  Effect.map(client.call("EnableRaftEnvelope"), ({ cutoverIndex }) => {
    life.cutoverIndex = cutoverIndex
  })

/** Checks everything that was acknowledged before the last kill. Returns the node's phase. */
const judge = Effect.fnUntraced(function* (life: Life, node: Node, client: Client) {
  const { tally } = life
  const { examples, lost, wrong } = yield* Load.readBack(node.endpoint, life.ledger)
  tally.lost += lost
  tally.wrong += wrong
  tally.examples.push(...examples)
  const status = yield* client.call("EncryptionStatus")
  const changes = [
    ["storage envelope", life.storageIndex, status.storageEnvelopeIndex],
    ["cutover", life.cutoverIndex, status.cutoverIndex]
  ] as const
  for (const [name, acknowledged, observedIndex] of changes) {
    if (acknowledged === undefined || acknowledged === observedIndex) continue
    if (observedIndex === 0) tally.lost += 1
    else tally.wrong += 1
    tally.examples.push(`the ${name} was at index ${acknowledged}, and is at ${observedIndex}`)
  }
  // A phase change that has been observed must persist, even if it was never acknowledged.
  if (status.storageEnvelopeIndex !== 0) life.storageIndex = status.storageEnvelopeIndex
  if (status.cutoverIndex !== 0) life.cutoverIndex = status.cutoverIndex
  return status.phase
})

/** Picks this round's course, given the node's current phase, and enters the phase that the course needs. */
const courseOf = Effect.fnUntraced(function* (
  life: Life,
  client: Client,
  { course, found }: { readonly course: Plan.Course; readonly found: number }
) {
  switch (course) {
    case "phase 0":
      return { course, phase: found }
    case "enabling storage":
      return found === 0 ? { course, phase: 0 } : { course: "phase 1" as const, phase: found }
    case "phase 1":
      yield* enableStorage(life, client)
      return { course, phase: 1 }
    case "cutting over":
      yield* enableStorage(life, client)
      return found === 2 ? { course: "phase 2" as const, phase: 2 } : { course, phase: 1 }
    case "phase 2":
      yield* enableStorage(life, client)
      yield* cutOver(life, client)
      return { course, phase: 2 }
  }
})

/** Starts the node and kills it before, during or after its log replay. */
const killStart = Effect.fnUntraced(function* (life: Life, afterMillis: number) {
  const node = yield* NodeProcess.start(
    NodeProcess.serveArguments(life.options),
    life.options.launch
  )
  yield* Effect.sleep(afterMillis)
  yield* kill(life, node)
  life.tally.startsKilled += 1
}, Effect.scoped)

const kill = Effect.fnUntraced(function* (
  life: Life,
  node: Pick<NodeProcess.Running, "kill" | "end">
) {
  node.kill("SIGKILL")
  const { code, signal, stderr } = yield* node.end
  if (signal === "SIGKILL") return
  life.tally.complaints.push(`the node ended by itself with ${code ?? signal}: ${stderr.trim()}`)
})

const playRound = Effect.fnUntraced(function* (life: Life, round: Plan.Round) {
  const { ledger, seed, tally } = life
  const { delayMillis, keyToken, startKilledAfterMillis, valueToken } = round
  if (startKilledAfterMillis !== undefined) yield* killStart(life, startKilledAfterMillis)
  const node = yield* NodeProcess.serve(life.options)
  const client = yield* PlainClient.connect(node.endpoint)
  const found = yield* judge(life, node, client)
  const { course, phase } = yield* courseOf(life, client, { course: round.course, found })

  let acknowledged = 0
  let isEnough: () => void = () => {}
  const enough = Effect.callback<void>((resume) => {
    isEnough = () => resume(Effect.void)
  })
  const onAcknowledged = () => {
    acknowledged += 1
    if (acknowledged >= round.acknowledgedMin) isEnough()
  }
  const load = { endpoint: node.endpoint, clientCount, seed, valueToken, keyToken, ledger }
  const writing = yield* Effect.forkChild(Load.run({ ...load, onAcknowledged }))
  const clientsEnded = new RoundsEnded({ message: "the clients ended before the kill" })
  yield* Effect.raceFirst(enough, Effect.andThen(Fiber.join(writing), clientsEnded))
  if (course === "enabling storage") yield* Effect.forkChild(enableStorage(life, client))
  if (course === "cutting over") yield* Effect.forkChild(cutOver(life, client))
  yield* Effect.sleep(delayMillis)
  yield* kill(life, node)
  yield* Fiber.join(writing)

  tally.kills[course] += 1
  tally.acknowledgedInRounds.push(acknowledged)
  if (phase === 0) life.plainToken ??= valueToken
  if (phase === 2) {
    life.sealedKeys.push(keyToken)
    life.sealedValues.push(valueToken)
  }
  return { course, acknowledged }
}, Effect.scoped)

/** Restarts the node a last time, reads everything back, and stops it cleanly. */
const finalCheck = Effect.fnUntraced(function* (life: Life) {
  const node = yield* NodeProcess.serve(life.options)
  const client = yield* PlainClient.connect(node.endpoint)
  yield* judge(life, node, client)
  // Read twice, to check that an unanswered write keeps the outcome that was first observed.
  yield* judge(life, node, client)
  node.kill("SIGTERM")
  const { code, signal } = yield* node.end
  if (code !== 0) life.tally.complaints.push(`ended with ${code ?? signal} on SIGTERM`)
}, Effect.scoped)

/** Checks that a stopped node has no plaintext phase 2 key in its log, and no such value in any file. */
const searchFiles = Effect.fnUntraced(function* (life: Life) {
  const { plainToken, sealedKeys, sealedValues, tally } = life
  const scan = (needles: ReadonlyArray<string>) =>
    Effect.promise(() => DiskScan.scan(life.options.directory, needles))
  const plain = plainToken === undefined ? [] : yield* scan([plainToken])
  const matches = yield* scan([...sealedKeys, ...sealedValues])
  const complainIf = (condition: boolean, complaint: string) => {
    if (condition) tally.complaints.push(complaint)
  }
  complainIf(
    plain.some(({ inLog }) => !inLog),
    "a value of phase 0 is not found in the log: the search proves nothing"
  )
  complainIf(
    matches.some(({ inLog }) => inLog),
    "a key or value of phase 2 is in plaintext in a file of the log"
  )
  complainIf(
    matches.slice(sealedKeys.length).some(({ inState }) => inState),
    "a value of phase 2 is in plaintext in a file of the state"
  )
})

const playLife = Effect.fnUntraced(function* (rounds: Plan.Life, options: Options, tally: Tally) {
  const directory = yield* TemporaryDirectory.make("kill-rounds")
  const kekFile = join(directory, "kek")
  const kekRun = yield* CommandInProcess.run(["kek", "generate", "--out", kekFile])
  if (kekRun.code !== 0) return yield* new RoundsEnded({ message: kekRun.stderr })
  const life: Life = {
    options: {
      directory: join(directory, "data"),
      nodeName: "killed",
      kekFile,
      launch: NodeProcess.inPlaintext
    },
    seed: options.seed,
    ledger: new Ledger(),
    tally,
    storageIndex: undefined,
    cutoverIndex: undefined,
    plainToken: undefined,
    sealedKeys: [],
    sealedValues: []
  }
  for (const round of rounds) {
    const { acknowledged, course } = yield* playRound(life, round).pipe(
      Effect.timeoutOrElse({
        duration: hangMillis,
        orElse: () => new RoundsEnded({ message: `round ${round.number} does not end` })
      })
    )
    yield* options.say(
      `round ${round.number}: killed in ${course} after ${acknowledged} acknowledged writes`
    )
  }
  yield* searchFiles(life)
  yield* finalCheck(life)
  yield* searchFiles(life)
  return life.ledger
}, Effect.scoped)

export const run = Effect.fnUntraced(function* (options: Options) {
  const lives = yield* Plan.make(options)
  const tally = new Tally()
  const ledgers = yield* Effect.forEach(lives, (rounds) => playLife(rounds, options, tally))
  const sum = (count: (ledger: Ledger) => number) =>
    ledgers.reduce((total, ledger) => total + count(ledger), 0)
  const { acknowledgedInRounds, ...counts } = tally
  const report: Report = {
    ...counts,
    rounds: acknowledgedInRounds.length,
    lives: lives.length,
    acknowledged: sum((ledger) => ledger.acknowledged),
    acknowledgedInRoundMin: Math.min(...acknowledgedInRounds),
    open: sum((ledger) => ledger.open),
    openFoundNew: sum((ledger) => ledger.openFoundNew),
    openFoundOld: sum((ledger) => ledger.openFoundOld),
    refused: sum((ledger) => ledger.refused)
  }
  return report
})
