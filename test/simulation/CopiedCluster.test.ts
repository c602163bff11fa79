/**
 * Three nodes in phase 2 are stopped and copied, and every copy keeps running. No nonce may encrypt two
 * different things under one key (SPEC §6, §19: I9).
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { describe, expect, it } from "vitest"
import { SessionId } from "../../src/domain/replication/log/Request.ts"
import { clusterId } from "../support/TestCluster.ts"
import { Findings } from "./Findings.ts"
import { NoncesOnce } from "./invariants/NoncesOnce.ts"
import { SealedInAnyLife } from "./invariants/SealedInAnyLife.ts"
import { keks } from "./Keks.ts"
import { Life } from "./Life.ts"
import { noncesOfCounters } from "./PlantedNonceBugs.ts"
import { Sim } from "./Sim.ts"
import { SimulatedDisk } from "./SimulatedDisk.ts"

const names = ["n1", "n2", "n3"]
const sessionId = SessionId.make("5e".repeat(16))

/** Records every violation instead of only the first. */
class AllFindings extends Findings {
  readonly all: Array<string> = []

  override violated(invariant: string, text: string): void {
    this.all.push(`${invariant} ${text}`)
  }
}

const newTable = () => {
  const findings = new AllFindings(() => {})
  const nonces = new NoncesOnce(findings)
  const cluster = { clusterId, keks }
  return { findings, nonces, watch: new SealedInAnyLife(findings, nonces, cluster) }
}

/** Runs a cluster on these disks. `label` distinguishes its values from those of other copies. */
const runCluster = (disks: ReadonlyArray<SimulatedDisk>, seed: number, label: string) =>
  Effect.gen(function* () {
    const life = new Life({ disks, seed })
    expect(yield* life.start).toBe(true)
    expect(yield* life.cutsOver).toBe(true)
    for (let at = 0; at < 5; at++) {
      const read = `key ${at}`
      expect(yield* life.put(read, `value ${at} ${label}`)).toBe(true)
      const session = { sessionId, sequence: seed + at }
      expect(yield* life.putOnce(session, { key: "last", read, value: label })).toBe(true)
    }
    yield* life.stop
  })

/** Stops a cluster and runs two copies of it. Returns the violations and the number of sealed entries. */
function restoredTwice(seed: number) {
  const { findings, nonces, watch } = newTable()
  const exit = new Sim(seed).run(
    Effect.gen(function* () {
      const disks = names.map((name) => new SimulatedDisk(name, watch))
      yield* runCluster(disks, 10, "before")
      const copies = [1, 2].map(() => disks.map((disk) => disk.copy(watch)))
      const before = nonces.count
      yield* runCluster(copies[0]!, 20, "in one life")
      yield* runCluster(copies[1]!, 30, "in another life")
      expect(nonces.count).toBeGreaterThan(before)
    })
  )
  expect(Exit.isFailure(exit) ? exit.cause : undefined).toBeUndefined()
  return { violations: findings.all, sealedCount: watch.sealedCount }
}

describe("two running copies of one encrypted cluster", () => {
  it("never encrypt different data with the same DEK and nonce", () => {
    const { sealedCount, violations } = restoredTwice(1)
    expect(violations).toEqual([])
    expect(sealedCount).toBeGreaterThan(0)
  })

  it("are caught reusing nonces for entries, values and results if a planted bug takes nonces from counters", () => {
    const missing = new Set(["raft", "value", "result"])
    // Entry counters collide only if the same node leads both copies, which happens for one seed in three.
    for (let seed = 1; missing.size > 0 && seed <= 40; seed++) {
      const { violations } = noncesOfCounters.during(() => restoredTwice(seed))
      for (const text of violations) missing.delete(/^I9 (\w+):/.exec(text)?.[1] ?? "")
    }
    expect([...missing]).toEqual([])
  })
})
