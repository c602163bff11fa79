/**
 * SPEC §17, with real processes: a node with the wrong key or directory refuses to start, with one
 * sentence. The other two nodes keep accepting writes, and the node catches up once the fault is fixed.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Position from "../../src/domain/replication/raft/Position.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

/** Stops a follower, introduces a fault, and checks that the start is refused. Then fixes the fault. */
const refusedAlone = Effect.fnUntraced(function* (
  cluster: ProcessCluster.SealedCluster,
  wrong: {
    readonly key: string
    readonly kekFile: string
    readonly spoil: (directory: string) => Effect.Effect<void, unknown>
    readonly says: RegExp
  }
) {
  const follower = yield* cluster.follower
  const directory = cluster.directoryOf(follower)
  yield* cluster.end(follower, "SIGTERM")
  yield* StoppedDirectory.replace(`${directory}-right`, directory)
  yield* wrong.spoil(directory)
  const refused = yield* cluster.attempt(follower, ["--kek-file", wrong.kekFile])
  Process.assertRefused(yield* refused.end, wrong.says)

  const others = yield* cluster.clientOf(...cluster.othersThan(follower))
  yield* others.put(wrong.key, "taken by two")
  yield* StoppedDirectory.replace(directory, `${directory}-right`)
  yield* cluster.restart(follower)
  yield* cluster.holds(follower, wrong.key, "taken by two")
})

describe("a node of a cluster in phase 2", () => {
  it.live(
    "refuses to start with a wrong KEK or a snapshot with a wrong cutover index, while the other members keep serving",
    () =>
      Effect.gen(function* () {
        const cluster = yield* ProcessCluster.startWithKek()
        const client = yield* cluster.clientOf(...cluster.names)
        yield* client.put("k", "v")
        const { cutoverIndex, keys } = yield* client.call("EncryptionStatus")
        assert.lengthOf(keys, 2)
        const ids = keys.map(({ id }) => id).toSorted((a, b) => a - b)
        yield* refusedAlone(cluster, {
          key: "during the wrong KEK",
          kekFile: cluster.otherKekFile,
          spoil: () => Effect.void,
          // The node's own key is also sealed under the KEK, or soon will be, so either error may come first.
          says: new RegExp(
            `cannot decrypt (data keys ${ids.join(", ")}|the node's private key, .*NODE-KEY);`
          )
        })
        yield* refusedAlone(cluster, {
          key: "during the divergence",
          kekFile: cluster.kekFile,
          spoil: (directory) =>
            StoppedDirectory.pointLog(directory, (own) => ({ cutover: Position.before(own) })),
          says: new RegExp(
            `snapshot at index \\d+ has cutover index ${cutoverIndex - 1}, but the state at index \\d+ has ${cutoverIndex}; restore`
          )
        })
        const statuses = yield* Effect.forEach(cluster.names, (name) =>
          Effect.flatMap(cluster.clientOf(name), ({ call }) => call("EncryptionStatus"))
        )
        assert.deepStrictEqual(
          statuses.map((status) => [status.phase, status.cutoverIndex]),
          statuses.map(() => [2, cutoverIndex])
        )
      })
  )
})
