/** An error that quotes a damage keeps the whole finding, and replaces only the advice. */

import { describe, expect, it } from "vitest"
import { damageAdvice, RecordCorrupted } from "../../src/domain/base/bytes/Errors.ts"
import * as Explanation from "../../src/domain/Explanation.ts"
import * as Encryption from "../../src/domain/encryption/Errors.ts"
import { GroupId, LogIndex, NodeName } from "../../src/domain/Ids.ts"
import { InvariantViolated } from "../../src/domain/Invariant.ts"
import * as RescueAdvice from "../../src/domain/RescueAdvice.ts"
import {
  asApplyFailure,
  thrownByMachine
} from "../../src/domain/replication/apply/ApplyErrorMapping.ts"
import { remedyOf } from "../../src/domain/replication/engine/Candidacy.ts"
import * as DamageHalt from "../../src/domain/replication/integrity/DamageHalt.ts"
import { rebuildAdvice, recoverAdvice } from "../../src/domain/replication/integrity/Mark.ts"
import { FileDamaged } from "../../src/domain/replication/integrity/StateDamage.ts"
import { LogCorrupted, LogWriteFailure } from "../../src/domain/replication/log/Errors.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import { StateDamaged } from "../../src/domain/replication/snapshot/Errors.ts"
import { AppliedIndexOutsideLog, StateWriteFailure } from "../../src/domain/storage/Errors.ts"
import { ValueCorrupted } from "../../src/domain/store/kv/Errors.ts"
import { NodeHalted } from "../../src/layers/node/NodeHalted.ts"
import { RecoveryIncomplete } from "../../src/layers/node/restore/Recovery.ts"

const groupId = GroupId.make(0)
const record = new RecordCorrupted({ record: "names", groupId, reason: "missing" })
const value = new ValueCorrupted({ groupId, revision: 3, reason: "badHeader" })
const file = new FileDamaged("/a; b/data.mdb is damaged (empty)", damageAdvice)
const applying = (error: Error) =>
  asApplyFailure(error, { index: 7, term: 2 } as Entry, groupId) as Error
const committing = (cause: Error) => new StateWriteFailure({ operation: "commit", cause })
const ofLmdb = Object.assign(new Error("a bad page in /a; b"), { code: -30796 })

const ofRecord = "the internal record names of group 0 is damaged (missing)"
const ofValue = "a value stored at revision 3 in group 0 is damaged (badHeader)"
const ofEntry = "log entry 7 of term 2 in group 0 cannot be applied"
const ofCommit = "the state could not be written (commit)"
const restart = "the node is stopping, so check the disk and then restart the node"

/** Each error with its finding, and with the advice that it has for a given advice on damage. */
const damages: ReadonlyArray<[string, Error, (onDamage: string) => string]> = [
  [ofRecord, record, (advice) => advice],
  ["/a; b/data.mdb is damaged (empty)", file, (advice) => advice],
  [`${ofEntry} (recordCorrupted): ${ofRecord}`, applying(record), (advice) => advice],
  [`${ofEntry} (valueCorrupted): ${ofValue}`, applying(value), () => value.explanation.advice[0]!],
  [
    `${ofCommit}: RecordCorrupted: ${ofRecord}`,
    committing(record),
    (advice) => `${advice}; ${restart}`
  ],
  [
    `${ofCommit}: Error: a bad page in /a; b`,
    committing(ofLmdb),
    (advice) => `${restart}; if it fails again, the file may be damaged: ${advice}`
  ]
]

describe.each(damages)(
  "the error for damaged stored data ('%s')",
  (finding, damage, adviceWith) => {
    it("has a message that first says what is damaged, and then advises what to do", () => {
      expect(damage.message).toBe(`${finding}; ${adviceWith(damageAdvice)}`)
    })

    it("gives a halt reason that advises a rebuild if the member does not have the last copy of the data", () => {
      expect(DamageHalt.reasonOf(damage, { isLastCopy: false })).toBe(
        `${finding}; ${adviceWith(rebuildAdvice)}`
      )
    })

    it("gives a halt reason that advises only a recovery if the member has the last copy of the data", () => {
      expect(DamageHalt.reasonOf(damage, { isLastCopy: true })).toBe(
        `${finding}; this node has the last copy, and now serves only stale reads. ${recoverAdvice}`
      )
    })
  }
)

it.each([
  new LogCorrupted({ groupId, index: 1, reason: "missing" }),
  new AppliedIndexOutsideLog({ appliedIndex: 1, firstIndex: 5, lastIndex: 9 }),
  new Encryption.SidecarInconsistent({ reason: "cutoverWithoutKey", keyId: 1 }),
  new Encryption.SidecarOfAnotherCommit({ appliedIndex: 1 }),
  new Encryption.SealedStateNotEnabled({ found: "value", appliedIndex: 1 })
])(
  "the damage error $_tag advises replacing the node in its message, but not in the `finding` field of its explanation",
  (damage) => {
    expect(Explanation.of(damage).finding).not.toContain("replace this node")
    expect(damage.message).toContain("replace this node")
  }
)

it.each([
  [file, "/a; b/data.mdb is damaged (empty)"],
  [applying(record), `${ofEntry} (recordCorrupted): ${ofRecord}`],
  [applying(value), applying(value).message],
  [ofLmdb, ofLmdb.message]
])(
  "the message of RecoveryIncomplete quotes the error that caused it, without that error's general advice on damaged data (case %#)",
  (cause, problem) => {
    const missing = { missingFrom: LogIndex.make(7), missingTo: LogIndex.make(9) }
    const place = { directory: "new", nodeName: NodeName.make("n1") }
    expect(new RecoveryIncomplete({ ...place, ...missing, cause }).message).toContain(
      `n1's log: ${problem}. Try to recover`
    )
  }
)

it.each([
  [new RangeError("offset is out of bounds"), true],
  [new TypeError("node is undefined"), true],
  [new InvariantViolated("only an existing name is removed"), true],
  [Object.assign(new Error("Input/output error"), { code: 5 }), false],
  [Object.assign(new Error("no space left on device"), { code: "ENOSPC" }), false]
])("a write that fails with %s blames either a bug or the disk", (cause, isBug) => {
  expect(new NodeHalted({ cause }).message.includes("a bug")).toBe(isBug)
  for (const { message } of [
    committing(cause),
    new LogWriteFailure({ operation: "append", cause })
  ])
    expect([message.includes("a bug"), message.includes("disk")]).toEqual([isBug, !isBug])
})

it.each([
  new RangeError("Array buffer allocation failed"),
  Object.assign(new RangeError("Failed to allocate memory"), {
    code: "ERR_MEMORY_ALLOCATION_FAILED"
  }),
  Object.assign(new Error("ENOMEM: not enough memory, write"), { code: "ENOMEM" }),
  Object.assign(new Error("Cannot allocate memory"), { code: 12 })
])("a write that fails with %s blames the memory, and neither a bug nor the disk", (cause) => {
  expect(new NodeHalted({ cause }).message).not.toContain("bug")
  const thrown = asApplyFailure(
    thrownByMachine(cause),
    { index: 1, term: 1 } as Entry,
    0 as GroupId
  )
  expect((thrown as Error).message).toContain("free some memory")
  for (const failure of [committing(cause), new LogWriteFailure({ operation: "append", cause })]) {
    const { message } = new NodeHalted({ cause: failure })
    expect(message).toContain("lack of memory")
    expect(message).not.toMatch(/bug|disk|damaged/)
  }
})

it.each([
  ["a lost KEK", RescueAdvice.withoutKek],
  ["a damaged last copy", recoverAdvice],
  ["a damaged value", new ValueCorrupted({ groupId: 0, revision: 1, reason: "truncated" }).message],
  ["a damaged state", new StateDamaged({ detail: "a row" }).message],
  ["the end of encryption", new Encryption.EncryptionDisableUnsupported().message],
  ["the last writer id", remedyOf("WriterIdsExhausted", { memberId: 1, members: [] })]
])("the advice to export at %s says that the file is plaintext", (_, advice) => {
  expect(advice).toMatch(/export.*the file is plaintext/)
})
