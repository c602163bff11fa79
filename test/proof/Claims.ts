/**
 * The claims of `npm run proof`, and the command that tries each of them (docs/internals/proof.md).
 *
 * A control runs the same judge with a planted bug. If the judge misses that bug, the claim does not hold.
 */

/** A script of `package.json` with its arguments. */
export type Line = readonly [script: string, ...flags: ReadonlyArray<string>]

export interface Control {
  /** Describes the planted bug. */
  readonly bug: string
  readonly line: Line
  /** The output that shows that the judge found this bug, and did not fail for another reason. */
  readonly finding: RegExp
}

export interface Claim {
  /** The name for `--only`. */
  readonly name: string
  readonly claim: string
  readonly method: string
  /** Returns the command. `folder` receives the files that the command writes. */
  readonly lineOf: (seed: number, folder: string) => Line
  /** Whether another seed tries something new. */
  readonly isSeeded: boolean
  /** The counts in the last line of output that must be above 0, so that an empty run proves nothing. */
  readonly work: ReadonlyArray<string>
  /** The counts in the last line of output that must be 0. */
  readonly faults: ReadonlyArray<string>
  /** The part of the output that says what a run covered. It must be present, and the table quotes it. */
  readonly coverage?: RegExp
  readonly control?: Control
  /** A command that must succeed on this machine, or the claim cannot be tried. */
  readonly needs?: { readonly what: string; readonly probe: ReadonlyArray<string> }
}

const tests = (...paths: ReadonlyArray<string>) => ({
  lineOf: (): Line => ["test", ...paths],
  isSeeded: false,
  work: ["tests passed"],
  faults: ["failed", "skipped"]
})

const episodes = (...flags: ReadonlyArray<string>) => ({
  lineOf: (seed: number, folder: string): Line => [
    "verify",
    "nemesis",
    ...[...flags, "--episodes", "3", "--seed", `${seed}`, "--histories", folder]
  ],
  isSeeded: true,
  work: ["episodes", "operations"]
})

const notLinearizable = /VIOLATION .*no order/

export const all: ReadonlyArray<Claim> = [
  {
    name: "cutover",
    claim: "The cutover loses no acknowledged write",
    method:
      "Real processes cut over under load. The leader is killed, paused or cut off at one exact step. Every key is read back on every node.",
    ...episodes("--cutover"),
    faults: ["violations", "undecided", "client errors"],
    coverage: /^[1-9]\d* of \d+ pairs of step and fault$/m,
    control: {
      bug: "lost writes, in the recorded history of a run without a cutover",
      line: ["verify", "nemesis", "--episodes", "1", "--nodes", "3", "--planted", "lost-write"],
      finding: notLinearizable
    }
  },
  {
    name: "states",
    claim: "The cutover is safe in every order of events, within bounds",
    method:
      "Five searches visit every state of three real cores, with at least two terms, one crash and one cutover. Elections and replication are simplified.",
    lineOf: () => ["verify", "explore"],
    isSeeded: false,
    work: ["states", "transitions"],
    faults: ["violations"],
    control: {
      bug: "broken rules of the cutover",
      line: ["verify", "explore", "--planted"],
      finding: /^planted bugs ([1-9]\d*), found \1$/m
    }
  },
  {
    name: "histories",
    claim: "Reads and writes are linearizable",
    method:
      "Real processes suffer random faults under load, such as kills, pauses and partitions. A checker judges what eight clients saw.",
    ...episodes(),
    faults: ["violations", "undecided"],
    coverage: /^faults: [^;]*[1-9][^;]*/m,
    control: {
      bug: "stale reads, in the recorded history",
      line: ["verify", "nemesis", "--episodes", "1", "--nodes", "3", "--planted", "stale-read"],
      finding: notLinearizable
    }
  },
  {
    name: "simulation",
    claim: "Whole nodes keep their invariants under faults",
    method:
      "Simulated clusters suffer crashes, torn writes, lost messages and wrong keys. Each seed runs twice, with the same trace.",
    lineOf: (seed) => ["verify", "simulate", "--seeds", "40", "--seed", `${seed}`],
    isSeeded: true,
    work: ["seeds"],
    faults: ["violations", "replay mismatches"],
    coverage: /faults [1-9]\d* kinds, unreached \d+$/m,
    control: {
      bug: "a log that accepts plaintext after the cutover",
      line: ["verify", "simulate", "--planted", "--bug", "guardOff"],
      finding: /^planted 1, caught 1$/m
    }
  },
  {
    name: "power-loss",
    claim: "A power loss takes no acknowledged write",
    method:
      "A real node's system calls are recorded. The node must recover from disk images in which unsynced writes are torn or missing.",
    lineOf: (seed) => ["verify", "power-loss", "--images", "50", "--seed", `${seed}`],
    isSeeded: true,
    work: ["images"],
    faults: ["acknowledged lost", "state mismatches", "aborted"],
    control: {
      bug: "a log that is never synced",
      line: ["verify", "power-loss", "--images", "15", "--bug", "logNotSynced"],
      finding: /^images \d+, acknowledged lost [1-9]/m
    },
    needs: {
      what: "strace, with permission to trace",
      probe: ["strace", "-o", "/dev/null", "true"]
    }
  },
  {
    name: "damage",
    claim: "From level 12 on, one damaged state file causes no wrong answer",
    method:
      "A bit is flipped, a block is overwritten or the file is cut, in one of three real nodes under load. Clients check every answer, until all members are healthy again.",
    lineOf: (seed) => ["verify", "damage-rounds", "--rounds", "6", "--seed", `${seed}`],
    isSeeded: true,
    work: ["rounds", "writes", "reads", "repaired"],
    faults: ["wrong"],
    coverage: /harmless \d+, repaired \d+, left to the operator \d+/,
    control: {
      bug: "changed values in a file without checksums",
      line: ["verify", "damage-rounds", "--rounds", "1", "--planted"],
      finding: /: wrong: .* returned \S+ valuE/
    }
  },
  {
    name: "disks",
    claim: "An encrypted cluster's files show no key name and no value",
    method:
      "Random names and values are searched for in raw files, logs and metrics. Before encryption, the same search must find them all.",
    ...tests("test/e2e/SealedNames.test.ts")
  },
  {
    name: "purge",
    claim: "After a purge, even the KEK finds no deleted name or value",
    method:
      "An independent reader decrypts every raw page of four real members, and a new backup. Before the purge, the same search must find the deleted data.",
    ...tests("test/e2e/Purge.test.ts"),
    control: {
      bug: "a purge that leaves small results behind, in the simulator",
      line: [
        "verify",
        "simulate",
        "--operators",
        "--purge",
        "--seeds",
        "2",
        "--seed",
        "1000000",
        "--bug",
        "purgeKeepsSmallResults"
      ],
      finding: /^seed \d+: erasure: .* holds /m
    }
  },
  {
    name: "releases",
    claim: "Data of earlier formats opens with every key and value",
    method:
      "Directories written by each release and each format version are opened, compared key by key, written to and encrypted.",
    ...tests("test/releases/StoredDirectories.test.ts")
  },
  {
    name: "strangers",
    claim: "Strangers stay out",
    method:
      "Every operation is tried on a stub node with no rights, too few and enough. Access files, forged and removed members, stolen directories and forged backups are tried on real nodes.",
    ...tests("test/security", "test/layers/server/rpc/KvFrames.test.ts", "test/e2e/Access.test.ts")
  },
  {
    name: "known-bugs",
    claim: "Selected bugs of other Raft implementations are absent",
    method:
      "The cause of each published bug is replayed on this code. One more test checks the list of the bugs.",
    ...tests("test/known-bugs")
  }
]
