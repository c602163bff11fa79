/**
 * Checks that a node can recover from a power-loss image.
 *
 * It inspects the stores as they are, starts the node twice, and compares the results with the history of the
 * run. Only production code opens the stores: the check repairs nothing.
 * Proof: the planted bugs of `test/power-loss/PowerLoss.test.ts`.
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import * as StorageEnvelope from "../../src/domain/encryption/StorageEnvelope.ts"
import * as ReplicatedState from "../../src/domain/replication/apply/ReplicatedState.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import * as Value from "../../src/domain/store/kv/Value.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import * as StoppedNode from "../../src/layers/node/StoppedNode.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { Boot } from "../../src/services/node/Boot.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { ready, text } from "../support/NodeCalls.ts"
import type * as Mark from "./Mark.ts"
import * as NameCheck from "./NameCheck.ts"
import * as PowerLossNode from "./Node.ts"
import { type Expected, entriesOf, keysOf, type RunHistory } from "./RunHistory.ts"

export interface Verdict {
  /** The number of acknowledged writes and phase changes whose entry is not in the log. */
  readonly acknowledgedLost: number
  /** One sentence for each mismatch with the history. */
  readonly mismatches: ReadonlyArray<string>
  /** Why the directory could not be opened, or the node could not start. */
  readonly refused: string | undefined
  /** The log's last index and the state's applied index, before any replay. */
  readonly lastIndex: number
  readonly appliedIndex: number
  /** How the state file holds its names, before any replay. `damaged` is also listed as a mismatch. */
  readonly names: NameCheck.Form | "damaged"
}

export interface Question {
  /** The data directory of the image. */
  readonly directory: string
  /** The marks that the process wrote before the power loss. */
  readonly marks: ReadonlyArray<Mark.Mark>
}

export const check = (question: Question, history: RunHistory): Effect.Effect<Verdict> => {
  const findings = new Findings()
  return new ImageCheck(question, history, findings).run.pipe(
    Effect.catchCause((cause) =>
      Effect.sync(() => {
        findings.refused = String(Cause.squash(cause)).split("\n")[0]
      })
    ),
    Effect.map(() => ({ ...findings }))
  )
}

class Findings implements Verdict {
  acknowledgedLost = 0
  readonly mismatches: Array<string> = []
  refused: string | undefined = undefined
  lastIndex = 0
  appliedIndex = 0
  names: Verdict["names"] = "plaintext"

  expect(holds: boolean, otherwise: string): void {
    if (!holds) this.mismatches.push(otherwise)
  }
}

const probeKey = "probe"

class ImageCheck {
  private readonly question: Question
  private readonly history: RunHistory
  private readonly findings: Findings

  constructor(question: Question, history: RunHistory, findings: Findings) {
    this.question = question
    this.history = history
    this.findings = findings
  }

  get run() {
    const { directory } = this.question
    return Effect.gen({ self: this }, function* () {
      // A node treats a directory without a log as new, but the offline tools refuse to open it.
      if (existsSync(join(directory, "log"))) {
        yield* this.inspect.pipe(Effect.provide(StoppedNode.stores({ directory })), Effect.scoped)
      }
      this.countLost()
      const expected = this.history.at(this.findings.lastIndex)
      if (expected === undefined || this.findings.names === "damaged") return
      for (const start of ["first", "second"] as const) {
        yield* this.checkStartedNode(start, expected).pipe(
          Effect.timeout(hangMillis),
          Effect.provide(PowerLossNode.layer(directory)),
          Effect.scoped
        )
      }
    })
  }

  /** Checks the stores as the power loss left them, before any replay. */
  private get inspect() {
    return Effect.gen({ self: this }, function* () {
      const { findings, history } = this
      const entries = entriesOf(yield* RaftLogStore)
      findings.lastIndex = entries.length
      const isPrefix = entries.every((entry, at) => isSameEntry(entry, history.entries[at]))
      findings.expect(isPrefix, "the log is not a prefix of the run's")
      const { reader, unlock } = yield* StateStore
      const state = yield* Effect.fromResult(ReplicatedState.loadHead(reader, groupId))
      const applied = state?.applied.index ?? 0
      findings.appliedIndex = applied
      findings.expect(
        applied <= entries.length,
        `applied ${applied}, log ends at ${entries.length}`
      )
      const expected = history.at(applied)
      if (expected === undefined)
        return findings.expect(false, `applied index ${applied} never existed`)
      if (state === undefined) {
        return findings.expect(reader.range("kv", {}).length === 0, "values without a state")
      }
      this.compareState(state, expected)
      const { sidecar } = state
      const names = yield* NameCheck.check({ ...this.question, sidecar, expected })
      findings.names = Result.getOrElse(names, () => "damaged" as const)
      if (Result.isFailure(names)) return findings.expect(false, names.failure)
      unlock(keysOf(sidecar))
      const whole = yield* Effect.fromResult(ReplicatedState.load(reader, groupId))
      findings.expect(whole?.members.level === expected.level, `another level at ${applied}`)
      this.compareValues(reader, state, expected)
    })
  }

  private compareState({ applied, sidecar }: ReplicatedState.Head, expected: Expected) {
    const { findings } = this
    const { raftEnvelopeCutoverIndex: cutover, storageEnvelopeIndex: storage } = sidecar
    const at = `at applied index ${expected.index}`
    findings.expect(applied.revision === expected.revision, `revision ${applied.revision} ${at}`)
    findings.expect(cutover === expected.cutoverIndex, `cutover index ${cutover} ${at}`)
    findings.expect(storage === expected.storageEnvelopeIndex, `storage index ${storage} ${at}`)
    findings.expect(sidecar.keys.length === expected.keyCount, `${sidecar.keys.length} keys ${at}`)
  }

  private compareValues(
    reader: StateStore["Service"]["reader"],
    { sidecar }: ReplicatedState.Head,
    { index, values }: Expected
  ) {
    const { findings } = this
    const keys = keysOf(sidecar)
    const rows = reader.range("kv", {})
    findings.expect(rows.length === values.size, `${rows.length} values at applied index ${index}`)
    for (const row of rows) {
      const expected = values.get(Buffer.from(row.key).toString())
      const stored = Result.getOrThrow(Value.decode(row.value))
      const value = stored.isSealed
        ? Result.getOrThrow(
            StorageEnvelope.open({ keys, groupId, storeKey: row.key, ...stored }, stored.bytes)
          )
        : stored.bytes
      findings.expect(
        expected?.isSealed === stored.isSealed && isSameValue({ ...stored, value }, expected),
        `a wrong value at applied index ${index}`
      )
    }
  }

  private countLost(): void {
    const { findings, history, question } = this
    const lostMarks = question.marks.filter((mark) => history.indexOf(mark) > findings.lastIndex)
    findings.acknowledgedLost = lostMarks.length
    findings.expect(
      history.at(findings.lastIndex) !== undefined,
      `the log ends at ${findings.lastIndex}, above the run's own`
    )
  }

  /** Checks a node started on the image: it serves what the log says, keeps its identity, and can write. */
  private checkStartedNode(start: "first" | "second", expected: Expected) {
    return Effect.gen({ self: this }, function* () {
      yield* ready
      this.compareIdentity(yield* Boot)
      yield* this.compareAnswers(start, expected)
      const status = (yield* EncryptionAdmin).status()
      const { findings } = this
      const { cutoverIndex, isWrapFlagSet, phase } = status
      const expectedPhase = phaseOf(expected)
      findings.expect(
        cutoverIndex === expected.cutoverIndex,
        `cutover index ${cutoverIndex} served`
      )
      findings.expect(phase === expectedPhase, `phase ${phase} served, not ${expectedPhase}`)
      findings.expect(isWrapFlagSet === (phase === 2), `wrap flag ${isWrapFlagSet}, phase ${phase}`)
      const store = yield* KvStore
      yield* store.put(text(probeKey), text(start))
      const log = yield* RaftLogStore
      this.compareNonces(entriesOf(log), expected)
    })
  }

  private compareIdentity({ bootCount, clusterId }: Boot["Service"]) {
    const lastOpening = this.question.marks.findLast(({ _tag }) => _tag === "Opened")
    if (lastOpening?._tag !== "Opened") return
    this.findings.expect(clusterId === lastOpening.clusterId, "the node belongs to another cluster")
    this.findings.expect(bootCount > lastOpening.bootCount, `boot count ${bootCount} is reused`)
  }

  private compareAnswers(start: "first" | "second", { values }: Expected) {
    return Effect.gen({ self: this }, function* () {
      const store = yield* KvStore
      for (const key of this.history.keys) {
        const stored = yield* store.get(text(key))
        this.findings.expect(
          isSameValue(stored, values.get(key)),
          `a value differs from the log after the ${start} start`
        )
      }
      const probe = yield* store.get(text(probeKey))
      const expectedProbe = start === "first" ? undefined : "first"
      const actualProbe = probe === undefined ? undefined : Buffer.from(probe.value).toString()
      this.findings.expect(
        actualProbe === expectedProbe,
        "the write of the first start is not read back"
      )
    })
  }

  /**
   * The node must not reuse the nonce of any entry that the run may have encrypted. The power loss can remove
   * such an entry from the log and still leave its bytes on the disk (I9). A node encrypts nothing in a term
   * until the term's registration is durable, so only registered terms count.
   */
  private compareNonces(entries: ReadonlyArray<Entry>, { cutoverIndex, index }: Expected) {
    const survivors = entries.slice(0, index)
    const registeredTerms = new Set(
      survivors.filter(({ kind }) => kind === "registration").map(({ term }) => term)
    )
    const earlierNonces = this.history.sealed
      .filter(({ term }) => registeredTerms.has(term))
      .flatMap(nonceOf)
    const newNonces = cutoverIndex === 0 ? [] : entries.slice(index).flatMap(nonceOf)
    const isFresh =
      new Set([...earlierNonces, ...newNonces]).size === earlierNonces.length + newNonces.length
    this.findings.expect(isFresh, "a nonce is used twice")
    this.findings.expect(cutoverIndex === 0 || newNonces.length > 0, "the new write is not sealed")
  }
}

const phaseOf = ({ cutoverIndex, storageEnvelopeIndex }: Expected): number => {
  if (cutoverIndex !== 0) return 2
  return storageEnvelopeIndex === 0 ? 0 : 1
}

const isSameEntry = (one: Entry, other: Entry | undefined): boolean =>
  other !== undefined &&
  one.index === other.index &&
  one.term === other.term &&
  one.kind === other.kind &&
  Buffer.compare(one.data, other.data) === 0

interface StoredValue {
  readonly value: Uint8Array
  readonly revision: number
  readonly createRevision: number
}

const isSameValue = (
  stored: StoredValue | undefined,
  expected: StoredValue | undefined
): boolean =>
  stored === undefined || expected === undefined
    ? stored === expected
    : stored.revision === expected.revision &&
      stored.createRevision === expected.createRevision &&
      Buffer.compare(stored.value, expected.value) === 0

/** Returns the key id and nonce of an encrypted entry: `version ‖ flag ‖ keyId(4) ‖ nonce(12)`. */
const nonceOf = ({ data, kind }: Entry): ReadonlyArray<string> => {
  const body = kind === "normal" ? ProposalEnvelope.bodyOf(data) : undefined
  return body === undefined ? [] : [Buffer.from(body.subarray(2, 18)).toString("hex")]
}
