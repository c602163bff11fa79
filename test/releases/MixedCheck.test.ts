/** SPEC §26: a member of the last release holds the same rows as a current member. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { type ClusterCheck, Kv, SealogClient, Watch } from "../../src/client.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const commit = ReleasedPrograms.previous
const program = await ReleasedPrograms.commandOf(commit)

it.live(
  "a member of the last release and a current member trim a full history to the same rows",
  (context) =>
    Effect.gen(function* () {
      if (program === undefined)
        return context.skip(`no history here, reason: ${commit} is not in it`)
      const places = yield* ProcessCluster.places(2)
      const { kekFile } = yield* Process.fresh
      const flags = [...ProcessCluster.bootstrapFlags(places), "--kek-file", kekFile]
      yield* Effect.forEach(
        places,
        (place, at) => ProcessCluster.serveAt(place, flags, at === 0 ? { program } : {}),
        { concurrency: 2 }
      )
      const atFirst = ProcessCluster.socketOf(places[0]!)
      yield* ProcessCluster.put(places, "a", "1")
      yield* Process.succeed("kv", "history", "8", ...atFirst)
      const { since } = yield* Effect.gen(function* () {
        const put = (at: number) => Kv.put(`k${at % 50}`, "v".repeat([30, 1_024, 20_000][at % 3]!))
        yield* Effect.forEach(Array(2_400).keys(), put, { concurrency: 32, discard: true })
        return yield* Watch.use(({ keep }) => keep({}))
      }).pipe(Effect.provide(SealogClient.layer({ endpoints: [atFirst.at(-1)!] })))
      expect(since).toBeGreaterThan(1_000)
      for (const place of places) {
        const { stdout } = yield* Process.sealog(
          "check",
          "--json",
          ...ProcessCluster.socketOf(place)
        )
        const { comparedCount, members }: ClusterCheck = JSON.parse(stdout)
        expect(members.map(({ reason, result }) => reason ?? result)).toEqual(["clean", "clean"])
        expect(comparedCount).toBeGreaterThan(1_000)
      }
    })
)
