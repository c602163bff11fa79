/**
 * Damages the state or the log of a single node, reads every key, and saves the rest (SPEC §26). Each round
 * works on a copy of a prepared directory. Proof: `test/e2e/LastCopy.test.ts`.
 */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync
} from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import type { SessionId } from "../../src/domain/replication/log/Request.ts"
import { copied } from "../support/CopiedDirectory.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as FileDamage from "./FileDamage.ts"

export const outcomes = ["all saved", "some saved", "nothing saved", "wrong"] as const
export const keyCount = 600
/** The latest writes, which use a session. After a kill, only the log has them. */
export const tailCount = 10
export const sessionId = "ab".repeat(16) as SessionId
/** The supervisor gives up after this many starts in a row. */
const startsMax = 6
/** After this many crashes, the remaining keys count as unreadable. */
const crashesMax = 3

export interface Round {
  readonly outcome: (typeof outcomes)[number]
  readonly text: string
  readonly readableCount: number
  readonly savedCount: number
}

export interface Variant {
  readonly isEncrypted: boolean
  readonly isKilled: boolean
}

/** In every round, the state lags behind the log. */
export const variantOf = (seed: number): Variant => ({
  isEncrypted: seed % 2 === 0,
  isKilled: true
})

const keys = Array.from({ length: keyCount }, (_, at) => `k/${1_000 + at}`)
const valueFor = (key: string): string => `value of ${key} `.repeat(key.endsWith("77") ? 400 : 8)

const nameOf = ({ isEncrypted, isKilled }: Variant): string =>
  `${isEncrypted ? "encrypted" : "plaintext"}-${isKilled ? "killed" : "stopped"}`

const launchIn = (folder: string): NodeProcess.Launch => ({
  environment: { NODE_COMPILE_CACHE: join(folder, "cache") },
  wrapper: ["sh", "-c", 'ulimit -c 0; exec "$0" --max-opt=1 "$@"']
})

export const optionsOf = (folder: string, directory: string): NodeProcess.ServeOptions => ({
  directory,
  nodeName: "n1",
  kekFile: join(folder, "kek"),
  launch: launchIn(folder)
})

export const fileOf = (directory: string, environment: "log" | "state"): string => {
  const generation = environment === "log" ? "" : readdirSync(join(directory, "state"))[0]!
  return join(directory, environment, generation, "data.mdb")
}

const stop = (node: NodeProcess.Running, signal: NodeJS.Signals) =>
  Effect.andThen(
    Effect.sync(() => node.kill(signal)),
    node.end
  )

/** Returns a sound directory. Its log is compacted, so that the log alone cannot save the keys. */
export const prepare = Effect.fnUntraced(function* (folder: string, variant: Variant) {
  const target = join(folder, nameOf(variant))
  if (existsSync(target)) return target
  const directory = `${target}.new`
  mkdirSync(folder, { recursive: true })
  rmSync(directory, { recursive: true, force: true })
  writeFileSync(join(folder, "kek"), "5a17".repeat(16), { mode: 0o600 })
  const launch = { ...launchIn(folder), beginsInPlaintext: !variant.isEncrypted }
  const node = yield* NodeProcess.serve({ ...optionsOf(folder, directory), launch })
  const client = yield* PlainClient.connect(node.endpoint)
  const putAll = (some: ReadonlyArray<string>, textOf: (key: string) => string) =>
    Effect.forEach(some, (key) => client.put(key, textOf(key)), { concurrency: 50 })
  yield* client.call("WatchKeep", { isRenewed: false })
  yield* client.openSession(sessionId)
  yield* client.put(keys[0]!, "first", { session: { sessionId, sequence: 1 } })
  yield* putAll(keys.slice(0, 300), valueFor)
  yield* NodeProcess.run("compact", "--endpoint", node.address)
  // A check writes the rows to the file. The old values then stay in free pages, and must never return.
  for (const textOf of [() => "old", valueFor]) {
    yield* putAll(keys.slice(300, -tailCount), textOf)
    yield* client.call("ClusterCheck")
  }
  const earlierState = readFileSync(fileOf(directory, "state"))
  for (const [at, key] of keys.slice(-tailCount).entries())
    yield* client.put(key, valueFor(key), { session: { sessionId, sequence: 2 + at } })
  yield* stop(node, variant.isKilled ? "SIGKILL" : "SIGTERM")
  // On a slow machine, the node may have written its state before the kill.
  if (variant.isKilled) writeFileSync(fileOf(directory, "state"), earlierState)
  renameSync(directory, target)
  return target
}, Effect.scoped)

/** What one round has seen. Mutable. */
interface Notes {
  readonly wrongs: Array<string>
  readonly events: Array<string>
}

const lastLineOf = (text: string): string => text.trim().split("\n").at(-1)!

/** Starts the node as a supervisor does. Returns `undefined` if it refuses to start. */
const supervise = Effect.fnUntraced(function* (
  options: NodeProcess.ServeOptions,
  { events, wrongs }: Notes
) {
  for (let starts = 0; starts < startsMax; starts++) {
    const life = yield* NodeProcess.start(NodeProcess.serveArguments(options), options.launch)
    const node = yield* Effect.option(
      Effect.flatMap(NodeProcess.ready(life), ({ endpoint }) => PlainClient.connect(endpoint))
    )
    if (Option.isSome(node)) return { ...life, client: node.value }
    const { code, signal, stderr } = yield* life.end
    events.push(`start ${signal ?? code}`)
    if (signal !== null) continue
    if (stderr.includes("this is a bug") || !stderr.includes("sealog recover"))
      wrongs.push(`no advice: ${lastLineOf(stderr)}`)
    return undefined
  }
  wrongs.push("every start ends with a signal")
  return undefined
})

/** Returns the keys that the damaged node serves. Then the node gets a write, a check and a restart. */
const serveDamaged = Effect.fnUntraced(function* (options: NodeProcess.ServeOptions, notes: Notes) {
  const readable = new Set<string>()
  let node = yield* supervise(options, notes)
  for (let from = 0, crashes = 0; node && from < keyCount && crashes < crashesMax; from += 50) {
    const { client, end } = node
    const read = (key: string) =>
      Effect.map(client.get(key, { stale: true }), (stored) => {
        if (stored && `${Buffer.from(stored.value)}` === valueFor(key))
          return void readable.add(key)
        return key
      }).pipe(
        // A stale read may lag behind. A linearizable one must be right, or fail.
        Effect.flatMap((other) =>
          other
            ? Effect.map(client.get(key), (stored) => judge(key, stored?.value, readable, notes))
            : Effect.void
        ),
        Effect.ignore
      )
    const reading = Effect.forEach(keys.slice(from, from + 50), read, { concurrency: 25 })
    const isUp = Effect.andThen(reading, Effect.isSuccess(client.call("AdminStatus")))
    if (yield* Effect.raceFirst(isUp, Effect.as(end, false))) continue
    const { code, signal } = yield* end
    notes.events.push(`read ${signal ?? code}`)
    crashes += 1
    node = yield* supervise(options, notes)
  }
  if (node === undefined) return readable
  const { client, end } = node
  const calls = [client.put(keys[0]!, valueFor(keys[0]!)), client.call("ClusterCheck")] as const
  yield* Effect.raceFirst(Effect.all(calls, { mode: "result" }), end)
  const { code, signal } = yield* stop(node, "SIGTERM")
  if (code === 0) return readable
  notes.events.push(`write or check ${signal ?? code}`)
  yield* supervise(options, notes)
  return readable
}, Effect.scoped)

function judge(
  key: string,
  value: Uint8Array | undefined,
  right: Set<string>,
  { wrongs }: Notes
): void {
  const text = value && `${Buffer.from(value)}`
  if (text === valueFor(key)) right.add(key)
  else wrongs.push(`${key} is ${text?.slice(0, 20) ?? "not found"}`)
}

interface Report {
  readonly lostCount: number
  readonly lostRecords: ReadonlyArray<string>
  readonly missingTo?: number
}

/** Recovers the directory, and returns the keys that the new node serves. */
const save = Effect.fnUntraced(function* (options: NodeProcess.ServeOptions, notes: Notes) {
  const into = `${options.directory}-saved`
  const line = [
    "recover",
    "--skip-damaged",
    "--json",
    "--data-dir",
    options.directory,
    "--into",
    into
  ]
  const recovery = yield* NodeProcess.start(
    [...line, "--kek-file", options.kekFile!],
    options.launch
  )
  const { signal, stderr, stdout } = yield* recovery.end
  const saved = new Set<string>()
  if (!existsSync(into)) {
    const list = stderr.includes("(SurvivorDamaged)") ? notes.events : notes.wrongs
    list.push(`recover: ${signal ?? lastLineOf(stderr)}`)
    return saved
  }
  const { lostCount, lostRecords, missingTo } = JSON.parse(stdout) as Report
  const mayLag = missingTo !== undefined || lostRecords.includes("log")
  notes.events.push(
    ...lostRecords.map((name) => `lost the ${name}`),
    ...(missingTo ? ["incomplete"] : [])
  )
  yield* NodeProcess.serve({ ...options, directory: into })
  const client = yield* PlainClient.connect({ path: join(into, "SOCKET") })
  const span = { _tag: "Prefix", prefix: Buffer.of() } as const
  for (const { key, value } of (yield* client.range({ span, limit: 1_000 })).entries) {
    if (!mayLag || `${Buffer.from(value)}` !== "old")
      judge(`${Buffer.from(key)}`, value, saved, notes)
  }
  if (!mayLag && saved.size + lostCount !== keyCount)
    notes.wrongs.push(`${lostCount} keys are counted as lost`)
  if (!(yield* client.call("ClusterCheck")).isClean) notes.wrongs.push("the new node is damaged")
  return saved
}, Effect.scoped)

/** Every third round damages the log. Half of the rounds give each kind of page the same chance. */
export const run: (folder: string, seed: number) => Effect.Effect<Round, Error> = Effect.fnUntraced(
  function* (folder: string, seed: number) {
    const directory = join(yield* TemporaryDirectory.make("damage-rounds"), "n1")
    copied(yield* prepare(folder, variantOf(seed)), directory)
    const numbers = seededNumbers(seed)
    const pick = <A>(list: ReadonlyArray<A>): A => list[numbers.below(list.length)]!
    const environment = seed % 3 === 0 ? "log" : "state"
    const what = FileDamage.inflict(
      fileOf(directory, environment),
      pick(FileDamage.kinds),
      numbers,
      (pages) => {
        const kind = pick([...new Set(pages.map((page) => page.what))])
        return pick(pick([pages, pages.filter((page) => page.what === kind)]))
      }
    )
    const notes: Notes = { wrongs: [], events: [] }
    const noteFailure = ({ message }: Error) =>
      Effect.as(
        Effect.sync(() => notes.wrongs.push(message)),
        new Set<string>()
      )
    const options = optionsOf(folder, directory)
    const readable = yield* Effect.catch(serveDamaged(options, notes), noteFailure)
    const saved = yield* Effect.catch(save(options, notes), noteFailure)
    const unsaved = [...readable].filter((key) => !saved.has(key))
    if (unsaved.length > 0) notes.wrongs.push(`${unsaved.length} readable keys are not saved`)
    const share = saved.size === keyCount ? "all" : saved.size > 0 ? "some" : "nothing"
    const facts = [
      `${nameOf(variantOf(seed))} ${environment}, ${what}`,
      `readable ${readable.size}, saved ${saved.size}`
    ]
    return {
      outcome: notes.wrongs.length > 0 ? "wrong" : `${share} saved`,
      text: [...facts, ...notes.events, ...notes.wrongs.slice(0, 3)].join("; "),
      readableCount: readable.size,
      savedCount: saved.size
    } satisfies Round
  },
  Effect.scoped
)
