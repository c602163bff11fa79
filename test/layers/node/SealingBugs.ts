/**
 * Bugs that weaken the encryption of a log in a database. `npm run -s verify -- sealing-bugs` plants each in
 * a copy of the sources, so that the package holds no switch for them. Proof: `SealingBugs.test.ts`.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"

export interface Bug {
  /** A path from `src/layers/replication/postgres`. */
  readonly file: string
  /** Occurs exactly once in that file. */
  readonly text: string
  readonly instead: string
  /** The title of the scenario that must fail. */
  readonly noticedBy: string
}

export const testFile = "test/layers/node/SharedSealing.test.ts"

export const all: Readonly<Record<string, Bug>> = {
  writesPlaintextSnapshot: {
    file: "Snapshot.ts",
    text: "isSealed ? yield* seal(source) : source.bytes",
    instead: "source.bytes",
    noticedBy: "never contain a plaintext key name if sealing is required"
  },
  unsealsWithoutOption: {
    file: "Snapshot.ts",
    text: " || stored.hasSealedSnapshot",
    instead: "",
    noticedBy: "stay sealed if the log is later opened without the option `sealing`"
  },
  ignoresSlots: {
    file: "Snapshot.ts",
    text: "keys[0]?.wrapped",
    instead: "undefined",
    noticedBy: "can be decrypted with a newly added KEK, and no longer with a removed KEK"
  },
  acceptsPlaintextLog: {
    file: "SharedSealingLive.ts",
    text: "if (cutover === 0)",
    instead: "if (false)",
    noticedBy: "refuses to start on rows from before the cutover"
  },
  acceptsPlaintextEntries: {
    file: "SharedSealingLive.ts",
    text: 'mode === "required" && hasPlaintext',
    instead: "false",
    noticedBy:
      "is refused by `sealing: required` until `sealing: convert` has removed its plaintext entries"
  },
  acceptsPlaintextSnapshot: {
    file: "Stores.ts",
    text: 'mode === "required" && !isSealed',
    instead: "false",
    noticedBy: "refuses to start on a plaintext snapshot"
  },
  acceptsFileWithoutKey: {
    file: "Snapshot.ts",
    text: "if (head !== undefined) key",
    instead: "if (head?.slot !== undefined) key",
    noticedBy: "refuses to start on a plaintext snapshot"
  },
  acceptsMissingEnd: {
    file: "Snapshot.ts",
    text: "file.isComplete",
    instead: "true",
    noticedBy:
      "refuses to start on a sealed snapshot that is truncated, altered, outdated or from another cluster"
  },
  compactsRejectedLog: {
    file: "SharedSealingLive.ts",
    text: "Latch.makeUnsafe(mode === undefined)",
    instead: "Latch.makeUnsafe(true)",
    noticedBy:
      "is not compacted into a snapshot by a node that refuses it because sealing is required"
  },
  keepsPlaintext: {
    file: "SharedSealingLive.ts",
    text: 'if (mode === "convert")',
    instead: "if (false)",
    noticedBy:
      "is refused by `sealing: required` until `sealing: convert` has replaced its plaintext snapshot"
  },
  movesPlaintextLog: {
    file: "LogMoveLive.ts",
    text: "if (cutover === 0)",
    instead: "if (false)",
    noticedBy:
      "moves to a database under `sealing: required` only after the cutover, and without its plaintext entries"
  },
  movesPlaintextEntries: {
    file: "LogMoveLive.ts",
    text: "yield* (yield* LogCompaction).forget(cutover)",
    instead: "",
    noticedBy:
      "moves to a database under `sealing: required` only after the cutover, and without its plaintext entries"
  },
  countsFreedEntryAsSealed: {
    file: "../../encryption/cleanup/AuditLive.ts",
    text: "stored.add(entry)",
    instead:
      "entry.index > state.applied.index ? stored.add(entry) : stored.sealedUnder(state.sidecar.active.raft)",
    noticedBy: "counts each plaintext entry that the node has freed"
  },
  auditIgnoresOutage: {
    file: "Contents.ts",
    text: "Effect.andThen(inspectEntries, readRest)",
    instead: "Effect.andThen(Effect.ignore(inspectEntries), readRest)",
    noticedBy: "has no result after a long outage, and the node serves on"
  },
  auditEndsAtCompaction: {
    file: "LeaderLog.ts",
    text: "trimmed as Position.Position",
    instead: "this.last",
    noticedBy: "counts what a compaction leaves, and reports its snapshot"
  },
  auditReadsSnapshotFirst: {
    file: "Contents.ts",
    text: "Effect.andThen(inspectEntries, readRest)",
    instead: "Effect.tap(readRest, inspectEntries)",
    noticedBy: "counts what a compaction leaves, and reports its snapshot"
  }
}

export const pathOf = (root: string, { file }: Bug): string =>
  join(root, "src/layers/replication/postgres", file)

/** Returns the bug's file with the bug in it. Throws unless the text to replace occurs exactly once. */
export function plantedIn(root: string, bug: Bug): string {
  const parts = readFileSync(pathOf(root, bug), "utf8").split(bug.text)
  if (parts.length !== 2) {
    throw new Error(`${bug.file} has ${parts.length - 1} matches of \`${bug.text}\`, instead of 1`)
  }
  return parts.join(bug.instead)
}
