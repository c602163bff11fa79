/**
 * Free space as the file system tells it (SPEC §8).
 *
 * Read on this thread: `statfs` of a local file system reads a counter. Requests that arrive together
 * share a reading; it is gone at the end of the turn, when something that was promised is given back, and
 * for each commit, so that it needs no reserve for what happened since. Only where there is far more room
 * than anybody could use up meanwhile is it kept for some milliseconds. `log` and `state` may be mount points
 * of their own; the smallest counts. What must never happen: a write let in that the file system's own answer
 * would keep out. Proof: `test/layers/storage/FreeSpace.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { SpaceBudget } from "../../domain/engine/SpaceBudget.ts"
import * as Limits from "../../domain/Limits.ts"
import type { DiskFullFailure } from "../../domain/state/Errors.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { OwnName } from "../../services/node/OwnName.ts"
import { DataDirectory } from "../../services/storage/DataDirectory.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import * as DataDisks from "./DataDisks.ts"
import * as FreeSpaceUnit from "./FreeSpaceUnit.ts"

/** Fails with `DiskFullFailure` if an opening, which writes, has no room to. */
export const layer: Layer.Layer<FreeSpace, DiskFullFailure, DataDirectory | NodeConfig> =
  Layer.effect(
    FreeSpace,
    Effect.gen(function* () {
      const { path } = yield* DataDirectory
      const { freeBytesMin } = yield* NodeConfig
      const disks = DataDisks.pathsOf(path).map((disk) => FreeSpaceUnit.reader(disk))
      const read = () => Math.min(...disks.map((freeBytes) => freeBytes()))
      return yield* make(readingOfTurn(read, { freeBytesMin }))
    })
  )

/** How free space is read. */
export interface Reading {
  /** As of the call, or of an earlier one that still holds. */
  readonly freeBytes: () => number
  /** Something has been written since. */
  readonly outdate: () => void
  readonly forget: () => void
}

/** Above the mark for users' requests; nobody writes that much to a disk in the time. */
const ample = { bytes: 4 * 1024 * Limits.mebibyte, keptMillis: 20 }

/** What is read once is the answer until the turn of the event loop is over, or for the time above. */
export function readingOfTurn(
  read: () => number,
  { freeBytesMin }: { readonly freeBytesMin: number } = { freeBytesMin: Number.POSITIVE_INFINITY }
): Reading {
  let known: number | undefined
  let keptUntil = 0
  const forget = () => {
    known = undefined
  }
  const outdate = () => {
    if (performance.now() >= keptUntil) forget()
  }
  const freeBytes = () => {
    if (keptUntil > 0) outdate()
    if (known !== undefined) return known
    known = read()
    const isAmple = known >= freeBytesMin + ample.bytes
    keptUntil = isAmple ? performance.now() + ample.keptMillis : 0
    if (!isAmple) setImmediate(forget)
    return known
  }
  return { freeBytes, outdate, forget }
}

/** The service over a way to read free space; for its twin as well. */
export const make = Effect.fnUntraced(function* ({ forget, freeBytes, outdate }: Reading) {
  const budget = new SpaceBudget(yield* NodeConfig, freeBytes, yield* OwnName)
  const anew = <A>(read: () => A): A => {
    outdate()
    return read()
  }
  const tooFull = budget.shortage(0)
  if (tooFull !== undefined) return yield* tooFull
  return FreeSpace.of({
    freeBytes: () => {
      forget()
      return freeBytes()
    },
    reserve: (requestBytes, recordedBytes) => budget.reserve(requestBytes, recordedBytes),
    release: (requestBytes, recordedBytes) =>
      anew(() => budget.release(requestBytes, recordedBytes)),
    refusal: () => anew(() => budget.refusal()),
    shortage: (commitBytes) => anew(() => budget.shortage(commitBytes))
  })
})
