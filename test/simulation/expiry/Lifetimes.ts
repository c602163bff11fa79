/** Follows each version of each key from its put to its end, and checks the invariants of SPEC §28. */
import * as Result from "effect/Result"
import * as DeadlineIndex from "../../../src/domain/store/expiry/DeadlineIndex.ts"
import * as Value from "../../../src/domain/store/kv/Value.ts"
import * as DeletedSecrets from "../../support/DeletedSecrets.ts"
import { mark } from "../invariants/ChangesTold.ts"
import { appliedIn, type SimulatedDisk } from "../SimulatedDisk.ts"
import * as Quota from "../story/Quota.ts"
import type { World } from "../World.ts"
import type { WallClocks } from "./WallClocks.ts"

export const deletedKey = "k0"
/** Clients delete no other key, so every other deletion is the sweep's. */
const isDeletedByClient = (key: string): boolean =>
  [deletedKey, DeletedSecrets.deleted.name, ...Quota.keys].includes(key) || key.startsWith(mark)

const graceMillis = 2_000
const never = Number.POSITIVE_INFINITY

export interface Version {
  readonly key: Uint8Array | string
  readonly revision: number
}

export interface Call {
  readonly startMillis: number
  /** The nodes whose clocks may have judged the call. */
  readonly judges: ReadonlyArray<string>
  readonly isStale: boolean
}

interface Life extends Version {
  readonly key: string
  readonly expiresAt: number
  readonly createRevision: number
}

const textOf = (key: Uint8Array | string): string => Buffer.from(key).toString()
const idOf = ({ key, revision }: Version): string => `${textOf(key)}@${revision}`

export const livesOn = (disk: SimulatedDisk): ReadonlyArray<Life> =>
  disk.tables.kv.range({}).map(({ key, value }) => {
    const { createRevision, expiresAt = never, revision } = Result.getOrThrow(Value.decode(value))
    return { key: textOf(key), revision, expiresAt, createRevision }
  })

export class Lifetimes {
  private readonly world: World
  private readonly clocks: WallClocks
  /** A version that its own entry replaces is never stored, so it is missing here. */
  private readonly deadlines = new Map<string, number>()
  private readonly ends = new Map<string, number>()
  /** Since when each stored key has existed without a break. */
  private readonly births = new Map<string, number>()
  private newest = { index: 0, lives: [] as ReadonlyArray<Life> }

  constructor(world: World, clocks: WallClocks) {
    this.world = world
    this.clocks = clocks
    for (const disk of world.names.map((name) => world.disk(name))) {
      const { onCommit } = disk
      disk.onCommit = (changes) => {
        onCommit(changes)
        const lives = livesOn(disk)
        this.checkIndex(disk, lives)
        const index = appliedIn(disk.tables)?.index ?? 0
        if (index <= this.newest.index) return
        this.checkStep(this.newest.lives, lives)
        this.newest = { index, lives }
      }
    }
  }

  /** Checks the deadline of an acknowledged put. */
  written(version: Version, startMillis: number, ttlMillis = never): void {
    const { lagMillisMax, spreadMillis, trueMillis } = this.clocks
    const expiresAt = this.deadlines.get(idOf(version))
    if (expiresAt === undefined) return
    const earliest = startMillis + ttlMillis - lagMillisMax
    this.world.findings.expect(
      expiresAt >= earliest && expiresAt <= trueMillis + ttlMillis + spreadMillis.ahead,
      "deadline",
      () => `${idOf(version)} gets ${expiresAt - startMillis} ms instead of ${ttlMillis} ms`
    )
  }

  /** Checks a version that a call has returned. */
  seen(version: Version, { isStale, judges, startMillis }: Call): void {
    const { findings } = this.world
    const id = idOf(version)
    const hasEnded = (this.ends.get(id) ?? never) < startMillis
    findings.expect(isStale || !hasEnded, "returned", () => `a call sees ${id} after its end`)
    if (judges.some((name) => this.clocks.wasBehind(name, startMillis))) return
    const lateMillis = startMillis - (this.deadlines.get(id) ?? never)
    findings.expect(
      lateMillis < graceMillis + this.clocks.lagMillisMax + this.clocks.spreadMillis.behind,
      "overdue",
      () => `a call at ${judges} sees ${id} ${lateMillis} ms after its deadline`
    )
  }

  /** Checks a key that a linearizable call has reported absent. */
  missed(key: string, startMillis: number): void {
    const { findings } = this.world
    const isStored = (this.births.get(key) ?? never) < startMillis
    findings.expect(!isStored, "hidden", () => `a call misses ${key}, which no entry has deleted`)
    const { trueMillis } = this.clocks
    const overdue = this.newest.lives.filter(
      ({ expiresAt }) => expiresAt + graceMillis < trueMillis
    )
    if (overdue.length > 10) findings.reach("absent beside a backlog")
  }

  private checkIndex(disk: SimulatedDisk, lives: ReadonlyArray<Life>): void {
    const rows = disk.tables.leases.range({}).flatMap((row) => DeadlineIndex.deadlineIn(row) ?? [])
    const [actual, expected] = [rows, lives.filter(({ expiresAt }) => expiresAt !== never)].map(
      (all) => `[${all.map(({ expiresAt, key }) => `${textOf(key)} ${expiresAt}`).sort()}]`
    )
    this.world.findings.expect(
      actual === expected,
      "index",
      () => `${disk.name} has the rows ${actual} for the deadlines ${expected}`
    )
  }

  private checkStep(before: ReadonlyArray<Life>, after: ReadonlyArray<Life>): void {
    const { findings } = this.world
    const { trueMillis } = this.clocks
    for (const life of after) {
      const id = idOf(life)
      const isKept = (this.deadlines.get(id) ?? life.expiresAt) === life.expiresAt
      findings.expect(isKept, "deadline", () => `${id} gets another deadline`)
      findings.expect(!this.ends.has(id), "returned", () => `${id} is stored again`)
      this.deadlines.set(id, life.expiresAt)
    }
    const byKey = new Map(after.map((life) => [life.key, life]))
    for (const life of before) {
      const next = byKey.get(life.key)
      if (next?.createRevision !== life.createRevision) this.births.delete(life.key)
      if (next?.revision !== life.revision) this.ends.set(idOf(life), trueMillis)
      if (next !== undefined || isDeletedByClient(life.key)) continue
      const leftMillis = life.expiresAt - trueMillis
      findings.expect(leftMillis <= 0, "early", () => `${idOf(life)} had ${leftMillis} ms left`)
      findings.reach(-leftMillis < graceMillis ? "sweep" : "late sweep")
    }
    for (const { key } of after) if (!this.births.has(key)) this.births.set(key, trueMillis)
  }
}
