/** SPEC §26: what a start does with the findings of the crash probe. */
import { expect, it } from "@effect/vitest"
import { decide, type Facts } from "../../../src/layers/storage/CrashProbe.ts"

const member = {
  uncleanCount: 0,
  isForced: false,
  isShort: false,
  isSole: false,
  wasScanning: false
}

function summaryOf(facts: Partial<Facts>): string {
  const decision = decide({ ...member, ...facts })
  return [
    `${decision.action} ${decision.culprit?.environment ?? "both"}`,
    `count ${decision.uncleanCount}`,
    ...(decision.marksState ? ["mark"] : []),
    ...(decision.keepsScanNote ? ["scan note"] : []),
    ...(decision.walkRisk === undefined ? [] : [decision.walkRisk])
  ].join(", ")
}

const crashed = { uncleanCount: 2 }
const sole = { ...crashed, isSole: true }
const scanning = { uncleanCount: 1, wasScanning: true }
const refusedState = "refuse state, count 2, scan note"

it.each<[string, Partial<Facts>, string]>([
  ["an orderly stop", {}, "open both, count 1"],
  ["one crash", { uncleanCount: 1 }, "open both, count 2"],
  ["two crashes, and sound files", crashed, "open both, count 1"],
  [
    "walks that prove nothing",
    { ...crashed, state: "unknown", log: "unknown" },
    "open both, count 1"
  ],
  ["a short file that is sound", { isShort: true, uncleanCount: 1 }, "open both, count 2"],
  ["a short file that lacks rows", { ...sole, isShort: true, state: "incomplete" }, refusedState],
  ["a signal at a member", { ...crashed, state: "SIGBUS" }, refusedState],
  ["lost rows at a member", { ...crashed, state: "incomplete" }, "try state, count 3, mark"],
  ["a signal at the only node", { ...sole, state: "SIGBUS" }, "try state, count 3, mark, proven"],
  [
    "the only node's second trial",
    { ...sole, uncleanCount: 3, state: "SIGBUS" },
    "try state, count 4, mark, proven"
  ],
  [
    "two failed trials of the only node",
    { ...sole, uncleanCount: 4, state: "SIGBUS" },
    "refuse state, count 2, mark"
  ],
  ["a damaged log", { ...crashed, log: "SIGSEGV" }, "try log, count 3"],
  ["two failed trials of a log", { uncleanCount: 4, log: "incomplete" }, "refuse log, count 2"],
  [
    "two damaged files",
    { ...crashed, state: "incomplete", log: "SIGBUS" },
    "try state, count 3, mark"
  ],
  ["a crash in a scan, and a sound file", { ...scanning, isSole: true }, "open both, count 1"],
  ["a crash in a member's scan", { ...scanning, state: "unknown" }, "open both, count 1"],
  [
    "a crash in the only node's scan",
    { ...scanning, isSole: true, state: "unknown" },
    "open both, count 1, scan note, suspected"
  ],
  [
    "a crash in a scan, and lost rows",
    { ...scanning, isSole: true, state: "incomplete" },
    "try state, count 3, mark, scan note, suspected"
  ],
  ["a forced rebuild of a sound file", { ...crashed, isForced: true }, "open both, count 1"],
  ["a forced rebuild of a damaged file", { isForced: true, state: "incomplete" }, refusedState],
  [
    "a forced rebuild without a finding",
    { isForced: true, state: "unknown" },
    "open both, count 1"
  ],
  [
    "a forced rebuild without a finding, and a crash",
    { isForced: true, uncleanCount: 1, state: "unknown" },
    refusedState
  ],
  [
    "a forced rebuild without a finding, and a short file",
    { isForced: true, isShort: true, state: "unknown" },
    refusedState
  ]
])("the crash probe makes the expected decision at a start after %s", (_name, facts, expected) => {
  expect(summaryOf(facts)).toBe(expected)
})
