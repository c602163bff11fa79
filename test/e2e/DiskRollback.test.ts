/**
 * SPEC §3, §6, with real processes in phase 2: a node whose disk was rolled back to before it last led
 * never reuses a nonce. Its peers refuse it. If they cannot detect the rollback, the node is refused as a
 * writer.
 */
import { rm } from "node:fs/promises"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

type Cluster = ProcessCluster.SealedCluster

/** Makes the named node the leader, so that it seals this write. */
const sealAt = Effect.fnUntraced(function* (
  cluster: Cluster,
  name: ProcessCluster.Name,
  key: string
) {
  yield* cluster.handTo(name)
  const client = yield* cluster.clientOf(name)
  yield* client.put(key, `sealed by ${name}`)
  return yield* client.call("EncryptionStatus")
}, Effect.scoped)

/** Asserts that no nonce sealed two different things in these logs, and returns the number of nonces. */
const assertNoncesUnique = Effect.fnUntraced(function* (directories: ReadonlyArray<string>) {
  const logs = yield* Effect.forEach(directories, StoppedDirectory.sealedUnder)
  const sealedByNonce = new Map<string, string>()
  for (const [nonce, sealed] of logs.flat()) {
    assert.strictEqual(
      sealed,
      sealedByNonce.get(nonce) ?? sealed,
      `nonce ${nonce} has sealed two things`
    )
    sealedByNonce.set(nonce, sealed)
  }
  for (const log of logs) {
    assert.lengthOf(log, new Set(log.map(([nonce]) => nonce)).size, "no nonce twice in one log")
  }
  return sealedByNonce.size
})

describe("a node of a cluster in phase 2 whose disk was rolled back", () => {
  it.live("is refused by its peers permanently, and can rejoin only with a new writer id", () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek()
      const bad = yield* cluster.follower
      const directory = cluster.directoryOf(bad)
      const [peer, other] = cluster.othersThan(bad) as [ProcessCluster.Name, ProcessCluster.Name]
      const { writerId } = yield* sealAt(cluster, bad, "before")
      yield* cluster.end(bad, "SIGTERM")
      yield* StoppedDirectory.replace(`${directory}-old`, directory)
      yield* cluster.restart(bad)
      yield* sealAt(cluster, bad, "after")
      for (const name of cluster.names) yield* cluster.holds(name, "after", `sealed by ${bad}`)
      yield* cluster.end(bad, "SIGKILL")
      yield* StoppedDirectory.replace(`${directory}-killed`, directory)

      yield* StoppedDirectory.replace(directory, `${directory}-old`)
      const restored = yield* cluster.restart(bad)
      yield* restored.said(/reason=diskRolledBack/)
      // A peer still detects the rollback after its own restart.
      yield* cluster.end(peer, "SIGKILL")
      const again = yield* cluster.restart(peer)
      yield* again.said(/reason=diskRolledBack/)
      const others = yield* cluster.clientOf(peer, other)
      yield* others.put("meanwhile", "taken by two")
      const { stderr } = yield* cluster.end(bad, "SIGTERM")
      assert.notMatch(stderr, /event=LeadershipGained/)
      yield* StoppedDirectory.replace(`${directory}-restored`, directory)

      yield* Effect.promise(() => rm(directory, { recursive: true }))
      yield* others.call("MemberRemove", { nodeName: bad })
      const place = cluster.placeOf(bad)
      const joining = yield* cluster.join(place, peer)
      const address = place.peer
      yield* answered(others.call("MemberAdd", { nodeName: bad, address, learner: false }))
      yield* joining.firstLine
      const { writerId: another } = yield* sealAt(cluster, bad, "as another writer")
      assert.isNumber(writerId)
      assert.isNumber(another)
      assert.notStrictEqual(another, writerId)
      for (const name of cluster.names) {
        yield* cluster.holds(name, "as another writer", `sealed by ${bad}`)
      }
      joining.kill("SIGTERM")
      yield* joining.end
      for (const name of [peer, other]) yield* cluster.end(name, "SIGTERM")
      const copies = ["-old", "-killed", "-restored"].map((copy) => `${directory}${copy}`)
      const count = yield* assertNoncesUnique([
        ...cluster.names.map(cluster.directoryOf),
        ...copies
      ])
      assert.isAtLeast(count, 4)
    })
  )

  it.live(
    "steps down as leader and stops campaigning if the rollback affected only its local epochs",
    () =>
      Effect.gen(function* () {
        const cluster = yield* ProcessCluster.startWithKek()
        const bad = yield* cluster.follower
        yield* sealAt(cluster, bad, "before")
        yield* cluster.end(bad, "SIGTERM")
        const rewritten = yield* StoppedDirectory.rewriteEpochs(
          cluster.directoryOf(bad),
          (epoch) => epoch - 1
        )
        assert.strictEqual(rewritten, 1)
        const rolledBack = yield* cluster.restart(bad)
        const client = yield* cluster.clientOf(...cluster.names)
        // The node leads only until its noop is applied and it has to register.
        yield* answered(
          Effect.gen(function* () {
            yield* Effect.ignore(client.call("LeaderTransfer", { nodeName: bad }))
            const own = yield* cluster.clientOf(bad)
            return (yield* own.call("AdminStatus")).candidacyRenounced
          }).pipe(Effect.scoped)
        )
        yield* rolledBack.said(/event=CandidacyRenounced reason=LocalEpochRollback/)
        yield* client.put("afterwards", "led by another")
        for (const name of cluster.names) yield* cluster.holds(name, "afterwards", "led by another")
        const own = yield* cluster.clientOf(bad)
        const { candidacyRenounced, role } = yield* own.call("AdminStatus")
        assert.deepStrictEqual([candidacyRenounced, role], ["LocalEpochRollback", "Follower"])
        for (const name of cluster.names) yield* cluster.end(name, "SIGTERM")
        const count = yield* assertNoncesUnique(cluster.names.map(cluster.directoryOf))
        assert.isAtLeast(count, 2)
      })
  )
})
