/** SPEC §18: which procedures count as unfinished. */
import { describe, expect, it } from "vitest"
import * as SidecarState from "../../../../src/domain/encryption/SidecarState.ts"
import * as SlottedDek from "../../../../src/domain/encryption/SlottedDek.ts"
import type { ClusterId } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import * as Unfinished from "../../../../src/domain/replication/engine/Unfinished.ts"
import * as Samples from "../../encryption/Samples.ts"

const initial = SidecarState.initial("ab".repeat(16) as ClusterId)
const sealed = { storageEnvelopeIndex: 5, raftEnvelopeCutoverIndex: 8 }

const of = ({
  resealing = undefined as object | undefined,
  files = {},
  members = {},
  sidecar = {}
}) =>
  Unfinished.of({
    nodeName: "n1",
    members: { ...Members.empty, level: Level.newest, ...members },
    sidecar: { ...initial, ...sidecar },
    resealing,
    writtenAnew: () => files,
    mayHoldNames: () => files.hasNames === true
  } as unknown as Unfinished.Facts)

describe("the list of administrative steps that a cluster has not finished", () => {
  const rewritten = {
    sidecar: sealed,
    resealing: { begunIndex: 12, endedIndex: 12, clearUntil: 12 }
  }
  it.each([
    ["has not begun", {}, []],
    ["lacks the cutover", { sidecar: { storageEnvelopeIndex: 5 } }, ["cutover"]],
    ["has not rewritten the old plaintext values", { sidecar: sealed }, ["rewrite"]],
    [
      "has a rewrite in steps that has not ended",
      { sidecar: sealed, resealing: { begunIndex: 10, endedIndex: 0, clearUntil: 0 } },
      ["rewrite"]
    ],
    ["has not scrubbed old plaintext from the files", rewritten, ["scrub"]],
    [
      "has scrubbed the state file but not the log",
      { ...rewritten, files: { state: 12 } },
      ["scrub"]
    ],
    [
      "scrubbed the files before all values were rewritten",
      { ...rewritten, files: { log: 9, state: 11 } },
      ["scrub"]
    ],
    ["is complete", { ...rewritten, files: { log: 9, state: 12 } }, []],
    ["was on from the start", { sidecar: sealed, members: { isSealedFromStart: true } }, []],
    [
      "has left names in a scrubbed file",
      { ...rewritten, files: { log: 9, state: 12, hasNames: true } },
      ["scrub"]
    ],
    [
      "was on from the start, but not for names",
      { sidecar: sealed, members: { isSealedFromStart: true }, files: { hasNames: true } },
      ["scrub"]
    ],
    [
      "is complete for a level without sealed names",
      { ...rewritten, files: { log: 9, state: 12 }, members: { level: Level.sealedNames - 1 } },
      ["scrub"]
    ],
    [
      "has a level without a rewrite",
      { sidecar: sealed, members: { level: Level.rewrite - 1 } },
      ["rewrite"]
    ]
  ])("names exactly the remaining steps if the cluster's encryption %s", (_, facts, steps) => {
    expect(of(facts).map(({ step }) => step)).toEqual(steps)
  })

  it.each([
    ["was left unfinished in steps", 0, 12, ["reseal"]],
    ["has ended in steps", 25, 12, []],
    ["waits for this member's copy", 20, 19, ["compact"]],
    ["was followed by this member's copy", 20, 20, []]
  ])("names exactly the remaining steps if a later rewrite %s", (_, endedIndex, state, steps) => {
    const resealing = { begunIndex: 20, endedIndex, clearUntil: 12 }
    for (const isSealedFromStart of [false, true]) {
      const facts = { sidecar: sealed, resealing, files: { log: 9, state } }
      expect(of({ ...facts, members: { isSealedFromStart } })).toMatchObject(
        steps.map((step) => ({ step, command: "sealog encryption rewrite" }))
      )
    }
  })
})

it("the list of unfinished administrative steps names the command to replace each DEK that is in use and that a removed KEK could unwrap", () => {
  const slots = [{ name: "kek", kind: "node", publicKey: Samples.kek.slotKey }] as const
  const commandsWith = (exposed: ReadonlyArray<number>) => {
    const keys = (["storage", "raft", "storage", "raft"] as const).map((purpose, at) => ({
      id: at + 1,
      purpose,
      createdIndex: at + 1,
      wrapped: SlottedDek.seal({ slots, isExposed: exposed.includes(at + 1) }, Samples.raftKey)
    }))
    const sidecar = { keys, active: { storage: 3, raft: 4 }, rewrappedIndex: 9 }
    return of({ sidecar }).map(({ command }) => command)
  }
  expect(commandsWith([2])).toEqual([])
  expect(commandsWith([1])).toEqual(["sealog access renew-key"])
  expect(commandsWith([3, 4])).toEqual([
    "sealog encryption rotate-dek --purpose storage",
    "sealog encryption rotate-dek --purpose raft"
  ])
})

it("the list of unfinished administrative steps includes a promotion only for learners that are to become voters", () => {
  const byId = new Map([
    [2, { nodeName: "n2" }],
    [3, { nodeName: "n3", isJoining: true }]
  ])
  expect(of({ members: { byId } })).toMatchObject([
    { step: "promotion", command: "sealog member promote n3" }
  ])
})

it("merging the members' lists of unfinished administrative steps takes pending scrubs from every member, and other steps from the most up-to-date member", () => {
  const step = (step: string, detail = "") => ({ step, detail, command: "" })
  const statuses = [
    { appliedIndex: 3, unfinished: [step("rewrite")] },
    { appliedIndex: 5, unfinished: [step("scrub", "n2"), step("promotion")] },
    { appliedIndex: 7, unfinished: [step("scrub", "n3"), step("keyReplacement")] },
    { appliedIndex: 9 }
  ]
  expect(Unfinished.among(statuses)).toEqual([
    step("scrub", "n3"),
    step("keyReplacement"),
    step("scrub", "n2")
  ])
})
