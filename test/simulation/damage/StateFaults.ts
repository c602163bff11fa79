/** Damages the stored rows of simulated disks, and remembers which damage is still there. */
import type { StoredTable } from "../../../src/domain/encryption/names/StoredRows.ts"
import { keyText } from "../../../src/domain/storage/Changes.ts"
import type { MemoryState } from "../../../src/layers/storage/MemoryDisk.ts"
import type { SortedTable } from "../../../src/layers/storage/MemoryTables.ts"
import type { World } from "../World.ts"

export const flips = ["key", "header", "body", "treeNode", "record"] as const

export interface Damage {
  readonly name: string
  readonly state: MemoryState
  readonly table: StoredTable
  readonly key: string
  /** What the damaged place holds. */
  readonly value: Buffer | undefined
}

/** A row's checksums and length, and the shortest header of a value. */
const headerBytes = 29

export const keysOf = (table: SortedTable): ReadonlyArray<string> =>
  table.range({}).map(({ key }) => keyText(key))

export class StateFaults {
  private readonly world: World
  private readonly all: Array<Damage> = []

  constructor(world: World) {
    this.world = world
  }

  /** The damage that neither a write nor a new state has replaced. */
  get standing(): ReadonlyArray<Damage> {
    return this.all.filter(
      ({ key, name, state, table, value }) =>
        this.world.disk(name).state === state && state.sealedTables[table].get(key) === value
    )
  }

  /** Returns a function that lists the damage that has stood at any time from now until it is called. */
  from(): () => ReadonlyArray<Damage> {
    const [standing, count] = [this.standing, this.all.length]
    return () => [...standing, ...this.all.slice(count)]
  }

  /** Flips a bit in a random row, or in this row of `kv`. Does nothing if the state has no such row. */
  flip(name: string, kind: (typeof flips)[number], storedKey?: string): void {
    const { world } = this
    const { below } = world.sim.numbers
    const tables: ReadonlyArray<StoredTable> =
      kind === "record"
        ? ["sidecar", "members", "writers", "sessions"]
        : ["kv", "kv", "kv", "history"]
    const table = kind === "treeNode" ? "names" : storedKey ? "kv" : world.pick(tables)!
    const rows = world.disk(name).state.sealedTables[table]
    const key = storedKey ?? world.pick(keysOf(rows))
    if (key === undefined) return
    const value = Buffer.from(rows.get(key)!)
    if (kind === "key") {
      // LMDB leaves a row in its place, so the new key must sort between the same neighbours.
      const flipped = key.slice(0, -1) + String.fromCharCode(key.charCodeAt(key.length - 1) ^ 1)
      if (rows.get(flipped) !== undefined) return
      this.write(name, table, key, undefined)
      return this.set(kind, { name, table, key: flipped, value })
    }
    const at = below(kind === "header" ? Math.min(headerBytes, value.length) : value.length)
    value[kind === "body" ? value.length - 1 : at]! ^= 1 << below(8)
    this.set(kind, { name, table, key, value })
  }

  set(kind: string, damage: Omit<Damage, "state">): void {
    const { key, name, table, value } = damage
    this.write(name, table, key, value)
    this.all.push({ ...damage, state: this.world.disk(name).state })
    this.record(name, kind, `${table} ${Buffer.from(key, "latin1").toString("hex")}`)
  }

  /** The node must be down. */
  loseFile(name: string): void {
    this.world.disk(name).loseState()
    this.record(name, "lostFile", "the state")
  }

  /** Changes a stored row, without counting that as damage. */
  write(name: string, table: StoredTable, key: string, value: Buffer | undefined): void {
    const { state } = this.world.disk(name)
    state.flush()
    for (const tables of [state.sealedTables, state.durableSealedTables])
      tables[table].set(key, value)
  }

  private record(name: string, kind: string, place: string): void {
    const disk = this.world.disk(name)
    disk.damagedStates.add(disk.state)
    this.world.findings.reach(kind)
    this.world.log(`damage: ${kind} in ${place} of ${name}`)
  }
}
