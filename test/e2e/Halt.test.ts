/**
 * SPEC §11: a real node halts with exit code 70 at an entry that it cannot decrypt or understand. It halts
 * there on every start until the cause is fixed, and then replays the entry.
 */

import { mkdirSync } from "node:fs"
import { rm } from "node:fs/promises"
import { join } from "node:path"
import { assert, layer } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import { DataKey } from "../../src/domain/encryption/DataKey.ts"
import * as WrappedDek from "../../src/domain/encryption/WrappedDek.ts"
import type { ProposalId, Term } from "../../src/domain/Ids.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import * as Encoders from "../support/Encoders.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

const { serve, stop } = Process
const { environments, replace } = StoppedDirectory

/**
 * The directory of an encrypted node that was stopped, restarted and given two writes. The log is complete,
 * but the state dates from before the restart, as after a crash. The node replays all later entries.
 */
class Crashed extends Context.Service<
  Crashed,
  { readonly directory: string; readonly kekFile: string; readonly nodeName: string }
>()("test/Crashed") {
  static readonly layer = Layer.effect(
    Crashed,
    Effect.gen(function* () {
      const options = yield* Process.fresh
      const { state } = environments(options.directory)
      const first = yield* serve(options)
      // The change of the node's key ends with an entry, which must not come after the two puts.
      yield* Quiet.wait([first])
      yield* stop(first, "SIGTERM")
      yield* replace(`${state}-old`, state)

      const second = yield* serve(options)
      const after = yield* PlainClient.connect(second.endpoint)
      yield* after.put("k", "sealed value")
      yield* after.put("l", "another")
      yield* stop(second, "SIGTERM")
      yield* replace(state, `${state}-old`)
      return options
    })
  )
}

/** Makes a copy of that directory, which a test may damage. */
const crashed = Effect.gen(function* () {
  const { directory, kekFile, nodeName } = yield* Crashed
  const copy = join(yield* Process.temporaryDirectory, "data")
  mkdirSync(copy, { mode: 0o700 })
  for (const name of ["log", "state"]) yield* replace(join(copy, name), join(directory, name))
  return { directory: copy, whole: directory, kekFile, nodeName }
})

const flipLastBit = (bytes: Uint8Array): Buffer => {
  const flipped = Buffer.from(bytes)
  flipped[flipped.length - 1]! ^= 1
  return flipped
}

const withBody = (entry: Entry, body: Uint8Array): Entry => ({
  ...entry,
  data: ProposalEnvelope.encode({ proposalId: 1n as ProposalId, body })
})

/** A replacement for the last two entries, which are sealed puts. */
interface Falsified {
  readonly what: string
  readonly edit: (
    entries: readonly [Entry, Entry],
    dek: StoppedDirectory.RaftDek
  ) => ReadonlyArray<Entry>
  /** The entry at which the node halts. `says` matches its error message. */
  readonly haltsAt: 0 | 1
  readonly says: RegExp
}

const falsified: ReadonlyArray<Falsified> = [
  {
    what: "with one bit flipped",
    edit: ([first, second]) => [{ ...first, data: flipLastBit(first.data) }, second],
    haltsAt: 0,
    says: /cannot be decrypted under key \d+ \(tagMismatch\).* \(RaftUnwrapFailed\)$/
  },
  {
    what: "moved to the next index",
    edit: ([first, second]) => [first, { ...second, data: first.data }],
    haltsAt: 1,
    says: /cannot be decrypted under key \d+ \(tagMismatch\).* \(RaftUnwrapFailed\)$/
  },
  {
    what: "swapped with the next one",
    edit: ([first, second]) => [
      { ...first, data: second.data },
      { ...second, data: first.data }
    ],
    haltsAt: 0,
    says: /\(tagMismatch\)/
  },
  {
    what: "that is truncated",
    edit: ([first, second]) => [{ ...first, data: first.data.subarray(0, 9 + 33) }, second],
    haltsAt: 0,
    says: /\(truncated\)/
  },
  {
    what: "in plaintext above the cutover",
    edit: ([first, second]) => [withBody(first, Buffer.from("00", "hex")), second],
    haltsAt: 0,
    says: /\(badVersion\)/
  },
  {
    what: "that is correctly sealed but has a later release's opcode",
    edit: ([first, second], { key }) => {
      const { index, term } = second
      const body = Buffer.from("7f01", "hex")
      return [first, withBody(second, Encoders.sealEntry({ key, groupId, term, index }, body))]
    },
    haltsAt: 1,
    says: /cannot be applied \(unknownOpcode\): .*opcode 127.* \(ApplyFailed\)$/
  },
  {
    what: "that is correctly sealed but has a later release's encryption sub-tag",
    edit: ([first, second], { key }) => {
      const { index, term } = first
      const body = Buffer.from("05ff", "hex")
      return [withBody(first, Encoders.sealEntry({ key, groupId, term, index }, body)), second]
    },
    haltsAt: 0,
    says: /\(unknownOpcode\): .*opcode 5, sub-tag 255/
  }
]

type Node = Effect.Success<typeof crashed>

/** Starts the node twice. Both times it must halt at the entry, with exactly the earlier entries applied. */
const assertHalts = Effect.fnUntraced(function* (
  {
    directory,
    kekFile,
    nodeName
  }: Pick<Node, "directory" | "nodeName"> & {
    readonly kekFile: string | undefined
  },
  at: Pick<Entry, "index" | "term">,
  says: RegExp
) {
  for (const start of ["first", "again, nothing mended"]) {
    const ended = yield* Process.sealogProcess(
      ...["serve", "--data-dir", directory, "--name", nodeName],
      ...["--listen", "127.0.0.1:0"],
      ...(kekFile === undefined ? [] : ["--kek-file", kekFile])
    )
    assert.strictEqual(ended.signal, null, start)
    assert.strictEqual(ended.code, 70, `${start}: ${ended.stderr}`)
    const complaint = ended.stderr.split("\n").filter((line) => line.startsWith("sealog: "))
    assert.strictEqual(complaint.length, 1, ended.stderr)
    assert.match(complaint[0]!, new RegExp(`halted: .* ${at.index} of term ${at.term} `))
    assert.match(complaint[0]!, says)
    assert.notMatch(ended.stderr, /\.[jt]s:\d+/)
    assert.strictEqual(ended.stdout, "", "it does not say that it is ready")
    const { applied } = yield* StoppedDirectory.replicatedState(directory)
    assert.strictEqual(applied.index, at.index - 1, `${start}: it stays in front of the entry`)
  }
})

/** Asserts that the node replays the entry at which it had halted, and continues. */
const assertContinues = Effect.fnUntraced(function* (options: Node, at: Pick<Entry, "index">) {
  const node = yield* serve(options)
  const client = yield* PlainClient.connect(node.endpoint)
  const read = (key: string) =>
    Effect.map(client.get(key), (entry) => Buffer.from(entry!.value).toString())
  assert.strictEqual(yield* read("k"), "sealed value")
  assert.strictEqual(yield* read("l"), "another")
  yield* client.put("m", "written on")
  assert.strictEqual(yield* read("m"), "written on")
  yield* stop(node, "SIGTERM")
  const { applied } = yield* StoppedDirectory.replicatedState(options.directory)
  assert.isAbove(applied.index, at.index)
})

layer(Crashed.layer, { excludeTestServices: true })(
  "sealog serve with a bad log entry (SPEC §11)",
  (it) => {
    it.effect.each(falsified)(
      "halts at every start until the log is repaired, given an entry $what",
      (row) =>
        Effect.gen(function* () {
          const node = yield* crashed
          const dek = yield* StoppedDirectory.raftDek(node.directory, node.kekFile)
          let halting: Entry | undefined
          yield* StoppedDirectory.rewriteLastEntries(node.directory, 2, (entries) => {
            assert.deepStrictEqual(
              entries.map(({ kind }) => kind),
              ["normal", "normal"]
            )
            halting = entries[row.haltsAt]
            return Effect.succeed(row.edit(entries as unknown as readonly [Entry, Entry], dek))
          })
          yield* assertHalts(node, halting!, row.says)
          yield* replace(environments(node.directory).log, environments(node.whole).log)
          yield* assertContinues(node, halting!)
        })
    )

    it.effect(
      "halts if the sidecar has the wrong DEK for the entry, until the sidecar is repaired",
      () =>
        Effect.gen(function* () {
          const node = yield* crashed
          const { kek, row } = yield* StoppedDirectory.raftDek(node.directory, node.kekFile)
          const other = new DataKey(row, Buffer.alloc(32, 9))
          const wrapped = WrappedDek.wrap(kek, other)
          yield* StoppedDirectory.rewriteReplicatedState(node.directory, (state) => {
            const keys = state.sidecar.keys.map((key) =>
              key.id === row.id ? { ...key, wrapped } : key
            )
            state.sidecar = { ...state.sidecar, keys }
          })
          let first: Entry | undefined
          yield* StoppedDirectory.rewriteLastEntries(node.directory, 2, (entries) => {
            first = entries[0]
            return Effect.succeed(entries)
          })
          yield* assertHalts(node, first!, new RegExp(`under key ${row.id} \\(tagMismatch\\)`))
          yield* replace(environments(node.directory).state, environments(node.whole).state)
          yield* assertContinues(node, first!)
        })
    )

    it.effect("halts if it cannot unwrap the entry's DEKs, with a wrong KEK or no KEK", () =>
      Effect.gen(function* () {
        const node = yield* crashed
        const { directory, nodeName } = node
        const { sidecar } = yield* StoppedDirectory.replicatedState(directory)
        const ids = sidecar.keys.map(({ id }) => id).join(", ")
        // The founding entries, which have term 1, create the data keys.
        const at = { index: sidecar.keys[0]!.createdIndex, term: 1 as Term }
        // Simulate a state that was lost before its first flush. The node recreates it from the log.
        yield* Effect.promise(() => rm(environments(directory).state, { recursive: true }))
        const otherKek = join(yield* Process.temporaryDirectory, "kek")
        yield* Process.sealog("kek", "generate", "--out", otherKek)
        const other = new RegExp(`cannot decrypt data keys ${ids};`)
        yield* assertHalts({ directory, nodeName, kekFile: otherKek }, at, other)
        yield* assertHalts({ directory, nodeName, kekFile: undefined }, at, /notConfigured/)
        yield* assertContinues(node, at)
      })
    )
  }
)
