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
  ["opens them after an orderly stop", {}, "open both, count 1"],
  ["opens them after one crash", { uncleanCount: 1 }, "open both, count 2"],
  ["opens intact files after two crashes", crashed, "open both, count 1"],
  [
    "opens them after two crashes if the probe is inconclusive",
    { ...crashed, state: "unknown", log: "unknown" },
    "open both, count 1"
  ],
  [
    "opens a truncated state file that has all its rows",
    { isShort: true, uncleanCount: 1 },
    "open both, count 2"
  ],
  [
    "refuses a truncated state file that lacks rows",
    { ...sole, isShort: true, state: "incomplete" },
    refusedState
  ],
  [
    "a node with peers refuses a state file that crashes the probe",
    { ...crashed, state: "SIGBUS" },
    refusedState
  ],
  [
    "a node with peers tries a state file that lacks rows, and marks it as damaged",
    { ...crashed, state: "incomplete" },
    "try state, count 3, mark"
  ],
  [
    "a single node tries a state file that crashes the probe",
    { ...sole, state: "SIGBUS" },
    "try state, count 3, mark, proven"
  ],
  [
    "a single node tries a damaged state file a second time",
    { ...sole, uncleanCount: 3, state: "SIGBUS" },
    "try state, count 4, mark, proven"
  ],
  [
    "a single node refuses a damaged state file after two failed tries",
    { ...sole, uncleanCount: 4, state: "SIGBUS" },
    "refuse state, count 2, mark"
  ],
  ["tries a log file that crashes the probe", { ...crashed, log: "SIGSEGV" }, "try log, count 3"],
  [
    "refuses a damaged log file after two failed tries",
    { uncleanCount: 4, log: "incomplete" },
    "refuse log, count 2"
  ],
  [
    "tries two damaged files, and marks the state as damaged",
    { ...crashed, state: "incomplete", log: "SIGBUS" },
    "try state, count 3, mark"
  ],
  [
    "opens intact files after a crash during a scan of the state",
    { ...scanning, isSole: true },
    "open both, count 1"
  ],
  [
    "a node with peers opens them after a crash during a state scan if the probe is inconclusive",
    { ...scanning, state: "unknown" },
    "open both, count 1"
  ],
  [
    "a single node opens them, but suspects damage, after a crash during a state scan if the probe is inconclusive",
    { ...scanning, isSole: true, state: "unknown" },
    "open both, count 1, scan note, suspected"
  ],
  [
    "a single node tries a state file that lacks rows after a crash during a state scan",
    { ...scanning, isSole: true, state: "incomplete" },
    "try state, count 3, mark, scan note, suspected"
  ],
  [
    "opens an intact state file for a forced rebuild",
    { ...crashed, isForced: true },
    "open both, count 1"
  ],
  [
    "refuses a damaged state file for a forced rebuild",
    { isForced: true, state: "incomplete" },
    refusedState
  ],
  [
    "opens them for a forced rebuild if the probe is inconclusive",
    { isForced: true, state: "unknown" },
    "open both, count 1"
  ],
  [
    "refuses the state file for a forced rebuild after a crash if the probe is inconclusive",
    { isForced: true, uncleanCount: 1, state: "unknown" },
    refusedState
  ],
  [
    "refuses a truncated state file for a forced rebuild if the probe is inconclusive",
    { isForced: true, isShort: true, state: "unknown" },
    refusedState
  ]
])(
  "a starting node decides from its crash count and a probe of its LMDB files whether to open them: %s",
  (_name, facts, expected) => {
    expect(summaryOf(facts)).toBe(expected)
  }
)
