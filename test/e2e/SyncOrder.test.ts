/**
 * SPEC §8, §19 (I4): a node sends an acknowledgement only after the entry is on disk. The test observes the
 * system calls of a real node. `support/StraceSyncOrder.ts` defines the rules.
 */

import { readFileSync, realpathSync } from "node:fs"
import { join } from "node:path"
import { assert, describe } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { atLevel, inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as PlantedLogOptions from "../support/PlantedLogOptions.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as StraceProcess from "../support/StraceProcess.ts"
import * as StraceSyncOrder from "../support/StraceSyncOrder.ts"
import * as StraceTrace from "../support/StraceTrace.ts"

const { itTraced } = StraceProcess

const calls = [
  ...["openat", "read", "readv", "recvfrom", "recvmsg"],
  ...["write", "writev", "sendto", "sendmsg", "pwrite64", "pwritev", "pwritev2"],
  ...["fdatasync", "fsync"]
]

/** The suffix ensures that no canary is a prefix of another. */
const canariesOf = (name: string, count: number) =>
  Array.from({ length: count }, (_, at) => `${name}-${at}-canary`)

const putInOrder = (client: PlainClient.Client, canaries: ReadonlyArray<string>) =>
  Effect.forEach(canaries, (canary) => client.put(canary, "v"), { discard: true })

/** Runs `body` against a traced node, stops the node, and parses the trace. */
const traced = Effect.fnUntraced(function* <E>(
  body: (node: Effect.Success<ReturnType<typeof Process.serve>>) => Effect.Effect<void, E>,
  environment: Readonly<Record<string, string>> = {}
) {
  // The check finds an entry in the trace by its plaintext.
  const { directory, ...options } = yield* Process.fresh
  const output = join(directory, "../trace")
  const launch = StraceProcess.launch({ output, calls })
  const node = yield* Process.serve({
    ...options,
    directory,
    launch: { ...launch, ...inPlaintext, environment: { ...launch.environment, ...environment } }
  })
  yield* body(node)
  const ended = yield* Process.stop(node, "SIGTERM")
  assert.strictEqual(ended.code, 0, ended.stderr)
  const events = StraceTrace.parse(readFileSync(output, "latin1"))
  return { events, file: join(realpathSync(directory), "log/data.mdb") }
})

describe("a node that is traced with strace", () => {
  itTraced(
    "syncs each log entry before it acknowledges the write, for sequential plaintext and encrypted writes",
    () =>
      Effect.gen(function* () {
        const [plain, sealed] = [canariesOf("plain", 8), canariesOf("sealed", 8)]
        const { events, file } = yield* traced(
          Effect.fnUntraced(function* ({ endpoint }) {
            const client = yield* PlainClient.connect(endpoint)
            yield* putInOrder(client, plain)
            yield* client.call("EnableStorageEnvelope")
            yield* client.call("EnableRaftEnvelope")
            yield* putInOrder(client, sealed)
          }, Effect.scoped),
          // At higher levels the node changes its key in the background, in an entry that no client waits
          // for.
          atLevel(Level.sealedNodeKeys - 1).environment
        )
        const inPlain = StraceSyncOrder.check(events, { file, canaries: plain, entry: "canary" })
        assert.deepStrictEqual(inPlain.violations, [])
        assert.deepStrictEqual(inPlain.acknowledged, plain)
        assert.isAtLeast(inPlain.syncs, plain.length)

        const entry = "everything since"
        const inSealed = StraceSyncOrder.check(events, { file, canaries: sealed, entry })
        assert.deepStrictEqual(inSealed.violations, [])
        assert.deepStrictEqual(inSealed.acknowledged, sealed)
        // Sealed canaries never appear in the log, so the stricter check by canary cannot be used for them.
        const byCanary = StraceSyncOrder.check(events, { file, canaries: sealed, entry: "canary" })
        assert.deepStrictEqual(
          byCanary.violations,
          sealed.map((canary) => ({ canary, lack: "not written" }))
        )
      })
  )

  itTraced(
    "syncs each log entry before it acknowledges the write, even if many requests share one sync",
    () =>
      Effect.gen(function* () {
        const clients = Array.from({ length: 12 }, (_, at) => canariesOf(`client-${at}`, 6))
        const { events, file } = yield* traced(({ endpoint }) =>
          Effect.forEach(
            clients,
            (canaries) =>
              Effect.scoped(
                Effect.flatMap(PlainClient.connect(endpoint), (client) =>
                  putInOrder(client, canaries)
                )
              ),
            { concurrency: "unbounded", discard: true }
          )
        )
        const canaries = clients.flat()
        const verdict = StraceSyncOrder.check(events, { file, canaries, entry: "canary" })
        assert.deepStrictEqual(verdict.violations, [])
        assert.sameMembers([...verdict.acknowledged], canaries)
        assert.isBelow(verdict.commits, canaries.length, "no two requests shared a commit")
      })
  )
})

describe("the sync-order check, with a planted bug,", () => {
  const planted = (options: Readonly<Record<string, boolean>>, lack: StraceSyncOrder.Lack) =>
    Effect.gen(function* () {
      const canaries = canariesOf("planted", 6)
      const { events, file } = yield* traced(
        Effect.fnUntraced(function* ({ endpoint }) {
          yield* putInOrder(yield* PlainClient.connect(endpoint), canaries)
        }, Effect.scoped),
        PlantedLogOptions.environment(options)
      )
      const verdict = StraceSyncOrder.check(events, { file, canaries, entry: "canary" })
      assert.deepStrictEqual(verdict.acknowledged, canaries)
      assert.deepStrictEqual(
        verdict.violations,
        canaries.map((canary) => ({ canary, lack }))
      )
    })

  itTraced(
    "reports every acknowledgement as premature if the log is opened with LMDB's noSync",
    () => planted({ noSync: true }, "not synced")
  )

  itTraced(
    "reports every acknowledgement as premature if the log is opened with LMDB's noMetaSync",
    () => planted({ noMetaSync: true }, "not committed")
  )
})
