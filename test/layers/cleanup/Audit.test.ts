/** Runs the contract in `test/contracts/Audit.ts` against a node on LMDB and a node in memory. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll } from "@effect/vitest"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as DiskScan from "../../../scripts/processes/DiskScan.ts"
import type { NodeName, StateGeneration } from "../../../src/domain/Ids.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import * as Contract from "../../contracts/Audit.ts"
import { lmdbNode } from "../../support/LmdbNode.ts"
import { kek, memoryNode } from "../../support/MemoryNode.ts"

const root = mkdtempSync(join(tmpdir(), "sealog-audit-"))
let directoryCount = 0

afterAll(() => rmSync(root, { recursive: true, force: true }))

Contract.suite("LMDB", () => {
  directoryCount += 1
  const directory = join(root, String(directoryCount))
  return {
    open: () =>
      lmdbNode({ directory, nodeName: "n1" as NodeName }).pipe(
        Layer.provide(kek()),
        Layer.provide(Logger.layer([]))
      ),
    found: async (texts) => {
      const hits = await DiskScan.scan(directory, texts)
      return texts.filter((_, at) => hits[at]!.inState)
    },
    leaveState: () => {
      mkdirSync(join(directory, "state/7"))
      return "state/7"
    }
  }
})

Contract.suite("memory", () => {
  const disk = new MemoryDisk()
  return {
    open: () => memoryNode({ disk }),
    found: async (texts) => {
      const rows = (["kv", "sessions"] as const).flatMap((table) =>
        disk.durableTables[table].range({})
      )
      const all = Buffer.concat(rows.map(({ value }) => value))
      return texts.filter((text) => all.includes(text))
    },
    leaveState: () => {
      disk.stageState(7 as StateGeneration)
      return "state/7"
    }
  }
})
