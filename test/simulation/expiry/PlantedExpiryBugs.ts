/** Bugs in the expiry of keys, planted as in `PlantedFaults`. Proof: `PlantedExpiryBugs.test.ts`. */
import { type Edit, type PlantedFault, withoutProof } from "../operators/PlantedFaults.ts"

const edit = (file: string, from: string, to: string): Edit => ({ file: `${file}.ts`, from, to })
const store = "domain/replication/apply/SealedValueStore"

export const all: Readonly<Record<string, PlantedFault>> = {
  leaderTrustsOwnClock: {
    edits: [
      edit("layers/store/expiry/ClusterClock", "voters.length === 1 && voters[0] === self", "true")
    ],
    violation: /^(early|deadline):/
  },
  overwriteLeavesRow: {
    edits: [edit(store, "moveDeadline(key, before?.expiresAt,", "moveDeadline(key, undefined,")],
    violation: /^index:/
  },
  rewriteDropsDeadline: {
    edits: [
      edit(
        "domain/replication/snapshot/RowCopy",
        "seal({ createRevision, expiresAt,",
        "seal({ createRevision,"
      ),
      withoutProof
    ],
    violation: /^(I6|index):/
  },
  applyReadsClock: {
    edits: [
      edit(store, "\nimport ", '\nimport { Clock } from "effect/Clock"\nimport '),
      edit(store, "\nimport ", '\nimport { getCurrent } from "effect/Fiber"\nimport '),
      edit(
        store,
        "const isDue =",
        "if (getCurrent().getRef(Clock).currentTimeMillisUnsafe() < deadline.expiresAt) return false\nconst isDue ="
      )
    ],
    violation: /^I6:/
  },
  hidesOverdueKey: {
    edits: [
      edit(
        "layers/store/KvReads",
        "refusalOf(() => [key]) ??",
        "(refusalOf(() => [key]) && Uint8Array.of(4 /* NotFound */)) ??"
      )
    ],
    violation: /^hidden:/
  },
  noOverdueCheck: {
    edits: [edit("layers/store/expiry/KeyExpiryLive", "deadlines.keysMax > 0 &&", "false &&")],
    violation: /^overdue:/
  }
}
