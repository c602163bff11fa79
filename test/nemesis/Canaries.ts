/**
 * Marks that clients put in keys and values, so that the nodes' files can be searched for them
 * (SPEC §19, I12).
 *
 * Values written in phase 0 start with one mark. After the cutover is acknowledged, values start with a
 * second mark and keys with a third. The search also looks for marks that must be present, so a broken
 * search cannot pass by finding nothing. Proof: `test/nemesis/CutoverFindings.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as DiskScan from "../../scripts/processes/DiskScan.ts"
import type { Marks } from "./Clients.ts"
import type { Place } from "./Nodes.ts"

export type Time = "phase 0" | "phase 1" | "after the cutover"

/** Where each mark occurs in one node's directory. `isTold` is true if its stderr contains a mark. */
export interface Search {
  readonly nodeName: string
  readonly plainValue: DiskScan.Found
  readonly sealedValue: DiskScan.Found
  readonly sealedKey: DiskScan.Found
  readonly isTold: boolean
}

const randomMark = (name: string): string => `${name}${randomBytes(8).toString("hex")}.`

/** Mutable: the episode advances `time`, which selects the marks. */
export class Canaries {
  time: Time = "phase 0"
  readonly plainValue = randomMark("plain")
  readonly sealedValue = randomMark("value")
  readonly sealedKey = randomMark("key")
  private readonly isEarly: boolean

  /** `isEarly` plants a bug: clients use the marks that must be encrypted as early as phase 1. */
  constructor(isEarly: boolean) {
    this.isEarly = isEarly
  }

  readonly marks = (): Marks => {
    if (this.time === "phase 0") return { key: "", value: this.plainValue }
    const isSealed = this.isEarly || this.time === "after the cutover"
    return isSealed ? { key: this.sealedKey, value: this.sealedValue } : { key: "", value: "" }
  }

  async search({ directory, log, nodeName }: Place): Promise<Search> {
    const needles = [this.plainValue, this.sealedValue, this.sealedKey]
    const [plainValue, sealedValue, sealedKey] = await DiskScan.scan(directory, needles)
    const stderrHits = await DiskScan.scanFile(log, needles)
    return {
      nodeName,
      plainValue: plainValue!,
      sealedValue: sealedValue!,
      sealedKey: sealedKey!,
      isTold: stderrHits.includes(true)
    }
  }
}

/** A key that is written in phase 0 and never again. */
export const keptKey = "canary-of-phase-0"
