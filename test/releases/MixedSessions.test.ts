/** SPEC §7: the limit of sessions locks no client out of a cluster with a member of the last release. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { Kv, KvStore, SealogClient } from "../../src/client.ts"
import { ownedSessionsMax } from "../../src/domain/Limits.ts"
import { SessionId } from "../../src/domain/replication/log/Request.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const commit = ReleasedPrograms.previous
const program = await ReleasedPrograms.commandOf(commit)
const ids = Array.from({ length: ownedSessionsMax }, (_, at) =>
  SessionId.make(at.toString(16).padStart(16, "0").repeat(2))
)

it.live(
  "a write through a follower of the last release succeeds if the session table is full, and that follower drops the same sessions as the leader",
  (context) =>
    Effect.gen(function* () {
      if (program === undefined)
        return context.skip(`no history here, reason: ${commit} is not in it`)
      const places = yield* ProcessCluster.places(2)
      const flags = ProcessCluster.bootstrapFlags(places)
      const [released] = yield* Effect.forEach(
        places,
        (place, at) => ProcessCluster.serveAt(place, flags, at === 0 ? { program } : {}),
        { concurrency: "unbounded" }
      )
      const run = (...line: Array<string>) =>
        Process.succeed(...line, ...ProcessCluster.socketOf(places[1]!))
      const connect = Effect.suspend(() =>
        Layer.build(SealogClient.layer({ endpoints: [released!.address], deadline: "90 seconds" }))
      )
      yield* ProcessCluster.put(places, "first", "v")
      yield* run("leader", "transfer", places[1]!.nodeName)
      const [idle, busy] = [yield* connect, yield* connect]
      const before = yield* Effect.provideContext(Kv.put("k", "1"), idle)
      const store = yield* Effect.provideContext(KvStore, busy)
      const put = (sessionId: SessionId) =>
        store.put(Buffer.from("k"), Buffer.from("v"), { session: { sessionId, sequence: 1 } })
      yield* Effect.forEach(ids, (id) => store.openSession(id), { concurrency: 32 })
      yield* Effect.provideContext(Kv.put("k", "2"), busy)

      // The member of the last release now answers from its own table.
      yield* run("leader", "transfer", places[0]!.nodeName)
      yield* run("check")
      expect(yield* Effect.flip(put(ids[0]!))).toMatchObject({ _tag: "SessionUnknown" })
      yield* put(ids.at(-1)!)
      const after = yield* Effect.provideContext(Kv.put("k", "3"), idle)
      expect(after.revision).toBe(before.revision + 3)
    })
)
