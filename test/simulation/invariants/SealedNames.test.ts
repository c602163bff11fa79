/**
 * The checker of the invariant `names` accepts the sealed file of a real node, and reports each kind of
 * damage to its physical rows. `PlantedNameBugs.ts` covers the checks that run on every write.
 */

import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { describe, expect, it } from "vitest"
import * as RowChecksum from "../../../src/domain/encryption/names/RowChecksum.ts"
import { keyText } from "../../../src/domain/storage/Changes.ts"
import type { SealedTables } from "../../../src/layers/storage/MemoryTables.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { enableStorage, put, ready } from "../../support/NodeCalls.ts"
import { clusterId } from "../../support/TestCluster.ts"
import { keks } from "../Keks.ts"
import { Sim } from "../Sim.ts"
import { SimulatedDisk } from "../SimulatedDisk.ts"
import { NameWindows } from "./NameWindows.ts"
import { NoncesOnce } from "./NoncesOnce.ts"
import { SealedInAnyLife } from "./SealedInAnyLife.ts"
import { none, shows } from "./Shown.ts"

/** Runs a node whose state file is sealed in place, and then gets two keys. */
function sealedDisk() {
  const findings = none()
  const watch = new SealedInAnyLife(findings, new NoncesOnce(findings), { clusterId, keks })
  const disk = new SimulatedDisk("n1", watch)
  const life = Effect.gen(function* () {
    yield* ready
    yield* enableStorage
    for (const key of ["customer/ada", "customer/bob"]) yield* put(key, "value 1")
    yield* (yield* StateStore).flush
  })
  expect(new Sim(1).run(Effect.provide(life, memoryNode({ disk })))).toEqual(Exit.void)
  expect([...watch.files.reached]).toEqual(["sealedFile"])
  return { disk, findings }
}

type Damage = (tables: SealedTables, ids: ReadonlyArray<string>) => void

/** Computes a row's checksums again, as a faulty writer would. */
function withChecksums(id: string, row: Buffer): Buffer {
  const value = row.subarray(RowChecksum.overheadBytes)
  return Buffer.from(
    RowChecksum.added({ table: "kv", key: Buffer.from(id, "latin1"), value }).value!
  )
}

const damages: ReadonlyArray<readonly [what: string, damage: Damage, finding: RegExp]> = [
  [
    "a key name without a stored value",
    ({ kv }, [id]) => kv.set(id!, undefined),
    /kv\/.*\(missing\)/
  ],
  [
    "a stored value without a key name",
    ({ kv }, [id]) => kv.set("orphan", kv.get(id!)),
    /every row of kv/
  ],
  [
    "an unreachable node of the name tree",
    ({ names }) => names.set("orphan", names.get("\0".repeat(6))),
    /every row of names/
  ],
  [
    "a key name with the stored value of another key",
    ({ kv }, [first, second]) => kv.set(first!, withChecksums(first!, kv.get(second!)!)),
    /disagree about the revision/
  ],
  [
    "a stored value that differs from the value written",
    ({ kv }, [id]) => kv.set(id!, withChecksums(id!, Buffer.concat([kv.get(id!)!, Buffer.of(0)]))),
    /other rows of kv/
  ]
]

describe("the simulator's check of a state file with encrypted key names", () => {
  it.for(damages)("reports an inconsistency: %s", ([, damage, finding]) => {
    const { disk, findings } = sealedDisk()
    const tables = disk.state.durableSealedTables
    const ids = tables.kv.range({}).map(({ key }) => keyText(key))
    shows("names", {
      findings,
      right: () => disk.inspect("the run"),
      wrong: () => {
        damage(tables, ids)
        disk.inspect("the run")
      }
    })
    expect(findings.violation).toMatch(finding)
  })

  it("counts any 8 consecutive bytes of a key name as leaked plaintext, but not 7 bytes", () => {
    const windows = new NameWindows()
    windows.add("customer/ada")
    const isIn = (text: string) => windows.isIn(Buffer.from(text))
    expect(["customer", "..stomer/a..", "..omer/ada"].map(isIn)).toEqual([true, true, true])
    expect(["custome", "..mer/ada.."].map(isIn)).toEqual([false, false])
  })
})

it("the simulator reports a nonce that encrypts two contents in one sealed file, but allows it in files with different salts (I9)", () => {
  const findings = none()
  const nonces = new NoncesOnce(findings)
  const envelopeOf = (tag: number) => Buffer.concat([Buffer.alloc(18, 1), Buffer.alloc(16, tag)])
  shows("I9", {
    findings,
    right: () => {
      nonces.sealedInFile(Buffer.of(1), envelopeOf(1), "the root")
      nonces.sealedInFile(Buffer.of(1), envelopeOf(1), "the root")
      nonces.sealedInFile(Buffer.of(2), envelopeOf(2), "the root")
    },
    wrong: () => nonces.sealedInFile(Buffer.of(1), envelopeOf(2), "the root")
  })
})
