/**
 * Runs `sealog recover` on a member whose log contains an entry that cannot be applied. The command saves
 * everything before that entry, reports what is missing, and fails.
 */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { ProposalId } from "../../src/domain/Ids.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog, stop, temporaryDirectory } from "../support/ProcessSealog.ts"
import * as StoppedDirectory from "../support/StoppedDirectory.ts"

/** Replaces the entry's payload with one that no release understands. */
const corrupt = (entry: Entry): Entry => ({
  ...entry,
  data: ProposalEnvelope.encode({ proposalId: 1n as ProposalId, body: Uint8Array.of(0xff) })
})

describe("sealog recover", () => {
  it.live(
    "recovers the log up to an entry that cannot be applied, and reports which entries the new cluster lacks",
    () =>
      Effect.scoped(
        Effect.gen(function* () {
          const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
          const node = yield* ProcessCluster.serveAt(place)
          yield* ProcessCluster.put([place], "first", "1")
          yield* stop(node, "SIGTERM")
          const { state } = StoppedDirectory.environments(place.directory)
          yield* StoppedDirectory.replace(`${state}-old`, state)
          const restartedNode = yield* ProcessCluster.serveAt(place)
          for (const key of ["second", "third", "fourth"])
            yield* ProcessCluster.put([place], key, "1")
          yield* stop(restartedNode, "SIGTERM")
          // Restore the old state, as after a crash, so that these writes are replayed.
          yield* StoppedDirectory.replace(state, `${state}-old`)
          let last: ReadonlyArray<Entry> = []
          const isHalting = ({ data }: Entry) => Buffer.from(data).includes("third")
          yield* StoppedDirectory.rewriteLastEntries(place.directory, 6, (entries) => {
            last = entries
            return Effect.succeed(
              entries.map((entry) => (isHalting(entry) ? corrupt(entry) : entry))
            )
          })
          const halting = last.find(isHalting)!
          const end = last.at(-1)!

          const recover = ["recover", "--data-dir", place.directory, "--into"]
          const into = `${yield* temporaryDirectory}/new`
          const recovered = yield* sealog(...recover, into)
          assert.strictEqual(recovered.code, 1, recovered.stdout)
          assert.match(
            recovered.stdout,
            new RegExp(`has 2 keys, recovered from n1's log up to entry ${halting.index - 1}\\b`)
          )
          const missing = `lacks entries ${halting.index} to ${end.index} of n1's log: log entry ${halting.index}`
          assert.include(recovered.stderr, missing)
          assert.match(recovered.stderr, /\(RecoveryIncomplete\)\n$/)
          expect(json(yield* sealog(...recover, `${into}-2`, "--json"), 1)).toMatchObject({
            ...{ error: "RecoveryIncomplete", keyCount: 2 },
            ...{ lastIndex: halting.index - 1, missingTo: end.index }
          })

          yield* ProcessCluster.serveAt({ ...place, directory: into })
          assert.strictEqual(yield* ProcessCluster.get(place, "second"), "1")
          const third = yield* sealog("kv", "get", "third", "--endpoint", place.listen)
          assert.strictEqual(third.code, 1)
        })
      )
  )
})
