/**
 * Damages the state files of three real nodes under load, one node in each round (SPEC §26).
 * Proof: `test/e2e/DamageRounds.test.ts`.
 */
import { randomBytes } from "node:crypto"
import { readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { open } from "lmdb"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import type * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as FileDamage from "./FileDamage.ts"
import { Owner } from "./Owner.ts"

export const outcomes = ["harmless", "repaired", "left to the operator", "wrong"] as const
export const roundsPerCluster = 12
const names = ["n1", "n2", "n3"] as const

export interface Options {
  /** An even seed encrypts the cluster. */
  readonly seed: number
  readonly roundCount: number
  /** The control: a plaintext cluster without checksums must give wrong answers. */
  readonly isPlanted: boolean
  readonly onRound?: (round: Round, number: number) => Effect.Effect<void>
}

export interface Round {
  readonly outcome: (typeof outcomes)[number]
  readonly text: string
  readonly writeCount: number
  readonly readCount: number
  /** What the damaged member has logged. */
  readonly log: string
}

/** The supervisor gives up after this many starts. */
const startsMax = 7
const writeMillisMax = 30_000
const roundMillisMax = 180_000

const makeStage = Effect.fnUntraced(function* ({ isPlanted, seed }: Options) {
  const directory = yield* TemporaryDirectory.make("damage-rounds")
  const kekFile = join(directory, "kek")
  writeFileSync(kekFile, randomBytes(32), { mode: 0o600 })
  const isEncrypted = seed % 2 === 0 && !isPlanted
  const environment = {
    SEALOG_TEST_LEVEL: `${isPlanted ? Level.rowChecksums - 1 : Level.newest}`,
    NODE_COMPILE_CACHE: join(directory, "cache")
  }
  // A crash must leave no core file. The optimizing compiler would cost more than it saves in such short
  // lives.
  const launch = {
    environment,
    beginsInPlaintext: !isEncrypted,
    wrapper: ["sh", "-c", 'ulimit -c 0; exec "$0" --max-opt=1 "$@"']
  }
  const cluster = yield* Cluster.start({ directory, names, kekFile, launch })
  yield* cluster.leader
  const members = yield* Effect.forEach(names, (name) =>
    Effect.map(PlainClient.connect(cluster.endpointOf(name)), (client) => {
      const lives: Array<NodeProcess.Running> = [cluster.nodes.get(name)!]
      return { name: name as NodeName, client, lives, logFrom: 0 }
    })
  )
  const endpoints = names.map((name) => Endpoint.format(cluster.endpointOf(name)))
  const client = yield* Layer.build(SealogClient.layer({ endpoints, deadline: writeMillisMax }))
  const store = Context.get(client, KvStore)
  const wrongs: Array<string> = []
  const onWrong = (text: string) => void wrongs.push(text)
  const owners = ["a/", "b/"].map(
    (prefix, at) => new Owner({ prefix, store, onWrong, numbers: seededNumbers(~seed - 1e6 * at) })
  )
  yield* owners[0]!.fill
  yield* Cluster.until("history", members[0]!.client.call("WatchKeep", { isRenewed: false }))
  yield* owners[1]!.fill
  const stage = { cluster, members, owners, wrongs, isEncrypted, isPlanted }
  // A check also makes each member write its rows to its file.
  yield* Cluster.until("clean check", cleanCheckAt(members[0]!.client))
  return stage
})

type Stage = Effect.Success<ReturnType<typeof makeStage>>
type Member = Stage["members"][number]

const cleanCheckAt = (client: PlainClient.Client) =>
  Effect.flatMap(client.call("ClusterCheck"), ({ isClean }) =>
    isClean ? Effect.succeed(true) : Effect.as(Effect.sleep(500), undefined)
  )

const logOf = ({ lives, logFrom }: Member): string =>
  lives
    .map((life) => life.stderr())
    .join("")
    .slice(logFrom)

const start = ({ cluster }: Stage, { lives, name }: Member, ...flags: ReadonlyArray<string>) =>
  Effect.map(cluster.attempt(name, { flags }), (life) => void lives.push(life))

const stop = ({ lives }: Member, signal: NodeJS.Signals) =>
  Effect.suspend(() => {
    lives.at(-1)!.kill(signal)
    return lives.at(-1)!.end
  })

/** Restarts the member whenever it is dead. Returns its last end when it gives up. */
const supervise = Effect.fnUntraced(function* (stage: Stage, member: Member) {
  for (;;) {
    const ended = member.lives.at(-1)!.ended()
    if (ended !== undefined && member.lives.length >= startsMax) return ended
    if (ended !== undefined) yield* Effect.uninterruptible(start(stage, member))
    yield* Effect.sleep(50)
  }
})

const isFrozen = (pid: number): boolean =>
  readdirSync(`/proc/${pid}/task`).every((thread) =>
    readFileSync(`/proc/${pid}/task/${thread}/stat`, "utf8").includes(") T ")
  )

/** A running member is frozen for a moment, so that the chosen place is still in use when it is damaged. */
const damage = Effect.fnUntraced(function* (
  stage: Stage,
  victim: Member,
  other: Member,
  seed: number
) {
  const numbers = seededNumbers(seed)
  const leader = numbers.below(2) === 0 ? victim : other
  yield* Cluster.until(
    "transfer",
    Effect.as(other.client.call("LeaderTransfer", { nodeName: leader.name }), true)
  )
  const state = (["running", "running", "stopped", "killed"] as const)[numbers.below(4)]!
  const kind = stage.isPlanted ? "value" : FileDamage.kinds[numbers.below(FileDamage.kinds.length)]!
  const { kill, pid } = victim.lives.at(-1)!
  if (state === "running") {
    kill("SIGSTOP")
    yield* Cluster.until(
      "frozen process",
      Effect.try(() => isFrozen(pid) || undefined)
    )
  } else yield* stop(victim, state === "stopped" ? "SIGTERM" : "SIGKILL")
  const folder = join(stage.cluster.directoryOf(victim.name), "state")
  const generation = Math.max(...readdirSync(folder).map(Number).filter(Number.isInteger))
  const what = FileDamage.inflict(join(folder, `${generation}`, "data.mdb"), kind, numbers)
  kill("SIGCONT")
  const role = leader === victim ? "leader" : "follower"
  return `${stage.isEncrypted ? "encrypted" : "plaintext"}, ${state} ${role}, ${what}`
})

/** Runs `work` while the owners write, and read at the victim. Their last calls end before this returns. */
const underLoad = <A, E>({ owners }: Stage, victim: Member, work: Effect.Effect<A, E>) =>
  Effect.gen(function* () {
    let isOver = false
    const load = Effect.fnUntraced(function* (owner: Owner) {
      for (let count = 0; !isOver || count < 10; count++) {
        yield* owner.step(victim.client)
        yield* Effect.sleep(count < 10 ? 0 : 150)
      }
    })
    const loading = yield* Effect.forkChild(Effect.forEach(owners, load, { concurrency: 2 }))
    const result = yield* work
    isOver = true
    yield* Fiber.join(loading)
    return result
  })

const readAllAt = ({ owners }: Stage, { client, name }: Member) =>
  Effect.forEach(owners, (owner) =>
    Cluster.until(`read at ${name}`, Effect.as(owner.readAll(client), true))
  )

/**
 * Returns the victim's last end if it does not become healthy. Clients meet the damage before a check does.
 */
const recover = (stage: Stage, victim: Member, other: Member) =>
  Effect.gen(function* () {
    const supervisor = yield* Effect.forkChild(supervise(stage, victim))
    const unlessGivenUp = <A, E>(work: Effect.Effect<A, E>) =>
      Effect.raceFirst(Effect.as(work, undefined), Fiber.join(supervisor))
    yield* unlessGivenUp(readAllAt(stage, victim))
    // A member that passes the check must also be able to copy its state.
    const check = victim.client.call("AdminStatus").pipe(
      Effect.andThen(cleanCheckAt(other.client)),
      Effect.tap((isClean) =>
        isClean ? victim.client.snapshotSave(() => Effect.void) : Effect.void
      ),
      Effect.tapError(() => Effect.sleep(250))
    )
    yield* underLoad(stage, victim, unlessGivenUp(Cluster.until("clean check", check)))
    const ended = yield* unlessGivenUp(readAllAt(stage, victim))
    yield* Fiber.interrupt(supervisor)
    return ended
  })

const judge = Effect.fnUntraced(function* (stage: Stage, victim: Member, other: Member) {
  const isRebuilt = () => logOf(victim).includes("event=StateRebuilt")
  let ended = yield* recover(stage, victim, other)
  if (ended === undefined && !isRebuilt()) {
    // Some pages are read only at a start.
    yield* stop(victim, "SIGTERM")
    ended = yield* recover(stage, victim, other)
  }
  if (ended !== undefined) {
    if (ended.signal !== null) stage.wrongs.push(`every start ends with ${ended.signal}`)
    yield* start(stage, victim, "--rebuild-state")
    if (yield* recover(stage, victim, other))
      return yield* Effect.fail(new Error("--rebuild-state does not help"))
  }
  for (const member of stage.members) {
    yield* readAllAt(stage, member)
    const [before = "", after = ""] = logOf(member).split("event=StateRebuilt")
    if ((member === victim ? after : before).includes("event=DamageMarked"))
      stage.wrongs.push(`${member.name} is healthy, but was marked`)
  }
  return ended ? "left to the operator" : isRebuilt() ? "repaired" : "harmless"
})

/** Gives the member a file without hidden damage, and lifts its limit of one automatic rebuild a day. */
const renew = Effect.fnUntraced(function* (stage: Stage, member: Member) {
  const isRebuilt = logOf(member).includes("event=StateRebuilt")
  // A running member also remembers its last rebuild.
  yield* stop(member, "SIGTERM")
  const log = open({
    path: join(stage.cluster.directoryOf(member.name), "log"),
    overlappingSync: false
  })
  log.openDB({ name: "meta", keyEncoding: "binary" }).removeSync(Buffer.from("note/rebuilt"))
  yield* Effect.promise(() => log.close())
  yield* start(stage, member, ...(isRebuilt ? [] : ["--rebuild-state"]))
  if (!isRebuilt) yield* member.lives.at(-1)!.said(/event=StateRebuilt/)
  yield* readAllAt(stage, member)
  member.lives.splice(0, member.lives.length - 1)
  member.logFrom = member.lives[0]!.stderr().length
})

/** Runs the rounds on a new cluster, and stops after a wrong one. */
export const run: (options: Options) => Effect.Effect<ReadonlyArray<Round>, Error> =
  Effect.fnUntraced(function* (options: Options) {
    const stage = yield* makeStage(options)
    const { members, owners, wrongs } = stage
    const rounds: Array<Round> = []
    for (let at = 0; at < options.roundCount; at++) {
      if (at > 0) yield* renew(stage, members[(at - 1) % members.length]!)
      const victim = members[at % members.length]!
      const other = members[(at + 1) % members.length]!
      for (const owner of owners) owner.writeCount = owner.readCount = 0
      const seed = options.seed * roundsPerCluster + at
      const what = yield* underLoad(stage, victim, damage(stage, victim, other, seed))
      const outcome = yield* judge(stage, victim, other).pipe(
        Effect.timeoutOrElse({
          duration: roundMillisMax,
          orElse: () => Effect.fail(new Error("the member neither recovers nor ends"))
        }),
        Effect.tapError(({ message }) => Effect.sync(() => wrongs.push(message))),
        Effect.option
      )
      const ends = victim.lives
        .flatMap((life) => life.ended() ?? [])
        .map(({ code, signal }) => signal ?? code)
      rounds.push({
        outcome: wrongs.length > 0 ? "wrong" : Option.getOrThrow(outcome),
        text: [
          what,
          ...(ends.length > 0 ? [`ends ${ends.join(" ")}`] : []),
          ...wrongs.slice(0, 3)
        ].join("; "),
        writeCount: owners.reduce((sum, owner) => sum + owner.writeCount, 0),
        readCount: owners.reduce((sum, owner) => sum + owner.readCount, 0),
        log: logOf(victim)
      })
      yield* options.onRound?.(rounds.at(-1)!, at + 1) ?? Effect.void
      if (wrongs.length > 0) break
    }
    return rounds
  }, Effect.scoped)
