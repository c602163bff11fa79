/**
 * SPEC §11, with real processes: a node that cannot use an entry halts before that entry with exit code 70.
 * The other two nodes keep accepting writes. Once the cause is fixed, the node replays the entry and
 * catches up.
 */

import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Running } from "../../scripts/processes/NodeProcess.ts"
import { atLevel, inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import { DataKey } from "../../src/domain/encryption/DataKey.ts"
import * as WrappedDek from "../../src/domain/encryption/WrappedDek.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

const { environments, replace } = StoppedDirectory

const haltSentence = /^sealog: the node has halted: .* (\d+) of term \d+ .*$/m

/**
 * Asserts that the node exits with code 70, and returns the index that it reports: the first unapplied
 * entry.
 */
const haltsAlone = Effect.fnUntraced(function* (process: Running, directory: string, says: RegExp) {
  const { code, signal, stderr } = yield* process.end
  assert.strictEqual(signal, null)
  assert.strictEqual(code, 70, stderr)
  assert.match(stderr, says)
  assert.match(stderr, haltSentence)
  const index = Number(haltSentence.exec(stderr)![1])
  const { applied } = yield* StoppedDirectory.replicatedState(directory)
  assert.strictEqual(applied.index, index - 1, "it stays in front of the entry")
  return index
})

/** Asserts that the node has replayed the entry, holds what the others wrote, and can become the leader. */
const catchesUp = Effect.fnUntraced(function* (
  cluster: ProcessCluster.SealedCluster,
  { key, name }: { readonly name: ProcessCluster.Name; readonly key: string }
) {
  yield* cluster.restart(name)
  yield* cluster.holds(name, key, "taken by two")
  yield* cluster.handTo(name)
  const client = yield* cluster.clientOf(name)
  yield* client.put(`${key}, afterwards`, "led by it")
  for (const other of cluster.names) yield* cluster.holds(other, `${key}, afterwards`, "led by it")
})

/** Writes through the two remaining nodes. */
const writeWithout = Effect.fnUntraced(function* (
  cluster: ProcessCluster.SealedCluster,
  name: string,
  key: string
) {
  const others = yield* cluster.clientOf(...cluster.othersThan(name))
  yield* others.put(key, "taken by two")
}, Effect.scoped)

describe("one bad replica of three", () => {
  it.live(
    "halts at the entry that creates the data keys if it restarts with a wrong KEK or no KEK",
    () =>
      Effect.gen(function* () {
        // At higher levels the node's own key may already be sealed, and a wrong KEK is then refused at
        // start-up.
        const cluster = yield* ProcessCluster.startWithKek({
          ...atLevel(Level.sealedNodeKeys - 1),
          ...inPlaintext
        })
        const client = yield* cluster.clientOf(...cluster.names)
        yield* client.put("plain", "of phase 0")
        const bad = yield* cluster.follower
        const directory = cluster.directoryOf(bad)
        const { state } = environments(directory)
        yield* cluster.end(bad, "SIGTERM")
        yield* replace(`${directory}-state`, state)
        yield* cluster.restart(bad)
        yield* cluster.cutOver
        yield* client.put("k", "sealed")
        yield* cluster.holds(bad, "k", "sealed")
        yield* cluster.end(bad, "SIGTERM")

        // Restore the old state. It holds no key yet, so no start-up guard refuses the wrong KEK.
        yield* replace(state, `${directory}-state`)
        const wrong = yield* cluster.attempt(bad, ["--kek-file", cluster.otherKekFile])
        const at = yield* haltsAlone(wrong, directory, /cannot decrypt data keys \d+, \d+;/)
        yield* writeWithout(cluster, bad, "without it")
        const none = yield* cluster.attempt(bad, [])
        const again = yield* haltsAlone(none, directory, /notConfigured/)
        assert.strictEqual(again, at, "no entry is skipped")
        yield* catchesUp(cluster, { name: bad, key: "without it" })
        yield* cluster.holds(bad, "k", "sealed")
      })
  )

  it.live(
    "halts at a replicated entry that its keys cannot decrypt, while the others keep serving",
    () =>
      Effect.gen(function* () {
        const cluster = yield* ProcessCluster.startWithKek()
        const client = yield* cluster.clientOf(...cluster.names)
        yield* client.put("k", "sealed")
        const bad = yield* cluster.follower
        const directory = cluster.directoryOf(bad)
        const { state } = environments(directory)
        yield* cluster.holds(bad, "k", "sealed")
        yield* cluster.end(bad, "SIGTERM")
        yield* replace(`${directory}-state`, state)
        const { kek, row } = yield* StoppedDirectory.raftDek(directory, cluster.kekFile)
        const other = new DataKey(row, Buffer.alloc(32, 9))
        const wrapped = WrappedDek.wrap(kek, other)
        yield* StoppedDirectory.rewriteReplicatedState(directory, (replicated) => {
          const keys = replicated.sidecar.keys.map((key) =>
            key.id === row.id ? { ...key, wrapped } : key
          )
          replicated.sidecar = { ...replicated.sidecar, keys }
        })

        const serving = yield* cluster.attempt(bad, ["--kek-file", cluster.kekFile])
        yield* serving.firstLine
        yield* writeWithout(cluster, bad, "without it")
        const says = new RegExp(`cannot be decrypted under key ${row.id} \\(tagMismatch\\)`)
        const at = yield* haltsAlone(serving, directory, says)
        yield* writeWithout(cluster, bad, "still without it")
        const restarted = yield* cluster.attempt(bad, ["--kek-file", cluster.kekFile])
        assert.strictEqual(yield* haltsAlone(restarted, directory, says), at, "no entry is skipped")

        yield* replace(state, `${directory}-state`)
        yield* catchesUp(cluster, { name: bad, key: "still without it" })
      })
  )

  it.live(
    "halts at an entry that was tampered with in its own log, while the others keep serving",
    () =>
      Effect.gen(function* () {
        // At higher levels members get new keys in the background, so the last entry might be a key change.
        const cluster = yield* ProcessCluster.startWithKek(atLevel(Level.sealedNodeKeys - 1))
        const client = yield* cluster.clientOf(...cluster.names)
        const bad = yield* cluster.follower
        const directory = cluster.directoryOf(bad)
        const { state } = environments(directory)
        yield* cluster.end(bad, "SIGTERM")
        yield* replace(`${directory}-state`, state)
        yield* cluster.restart(bad)
        yield* client.put("k", "sealed")
        yield* cluster.holds(bad, "k", "sealed")
        yield* cluster.end(bad, "SIGTERM")
        yield* replace(state, `${directory}-state`)
        let whole: Entry | undefined
        yield* StoppedDirectory.rewriteLastEntries(directory, 1, ([last]) => {
          assert.strictEqual(last!.kind, "normal")
          whole = last!
          const data = Buffer.from(whole.data)
          data[data.length - 1]! ^= 1
          return Effect.succeed([{ ...whole, data }])
        })

        const says = /cannot be decrypted under key \d+ \(tagMismatch\)/
        const first = yield* cluster.attempt(bad, ["--kek-file", cluster.kekFile])
        const at = yield* haltsAlone(first, directory, says)
        yield* writeWithout(cluster, bad, "without it")
        // The peers do not repair the entry, because its term and index match their own.
        const restarted = yield* cluster.attempt(bad, ["--kek-file", cluster.kekFile])
        assert.strictEqual(yield* haltsAlone(restarted, directory, says), at, "no entry is skipped")

        // Repair the entry in place. Restoring an older copy of the log would be a disk rollback (SPEC §3).
        yield* StoppedDirectory.rewriteLastEntries(directory, 1, ([last]) => {
          assert.strictEqual(last!.index, whole!.index)
          return Effect.succeed([whole!])
        })
        yield* catchesUp(cluster, { name: bad, key: "without it" })
        yield* cluster.holds(bad, "k", "sealed")
      })
  )
})
