/** SPEC §26: a member of an earlier release raises no alarm. It is compared only if it knows the check. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { type ClusterCheck, Kv, SealogClient, Watch } from "../../src/client.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const commit = "0986e36b"
const program = await ReleasedPrograms.commandOf(commit)

it.live(
  `\`check\` reports a member of release ${commit} as an earlier release, and as clean once it is upgraded`,
  (context) =>
    Effect.gen(function* () {
      if (program === undefined)
        return context.skip(`no history here, reason: ${commit} is not in it`)
      const places = yield* ProcessCluster.places(3)
      const [first, old] = [places[0]!, places[2]!]
      const flags = [
        ...ProcessCluster.bootstrapFlags(places),
        "--kek-file",
        (yield* Process.fresh).kekFile
      ]
      const nodes = yield* Effect.forEach(
        places,
        (place) => ProcessCluster.serveAt(place, flags, place === old ? { program } : {}),
        { concurrency: 3 }
      )
      const atFirst = ProcessCluster.socketOf(first)
      const run = (...line: Array<string>) => Process.succeed(...line, ...atFirst)
      const jsonOf = (command: string) =>
        Effect.map(Process.sealog(command, "--json", ...atFirst), ({ stdout }) =>
          JSON.parse(stdout)
        )
      const results = Effect.gen(function* () {
        const isAway = ({ isReachable }: { isReachable: boolean }) => !isReachable
        while ((yield* jsonOf("status")).members.some(isAway)) yield* Effect.sleep(200)
        const { members }: ClusterCheck = yield* jsonOf("check")
        return members.map(({ reason, result }) => reason ?? result)
      })

      yield* ProcessCluster.put(places, "first", "without a history")
      yield* run("kv", "history", "8")
      yield* run("lease", "grant", "600")
      yield* run("kv", "put", "a", "in plaintext")
      yield* run("encryption", "enable", "--yes")
      yield* run("kv", "put", "b", "encrypted")
      yield* run("kv", "delete", "a")
      expect(yield* results).toEqual(["clean", "clean", expect.stringContaining("earlier release")])
      const refusal = yield* Process.sealog("check", "--json", ...ProcessCluster.socketOf(old))
      expect([refusal.code, JSON.parse(refusal.stdout).error]).toEqual([1, "CheckUnavailable"])

      nodes[2]!.kill("SIGTERM")
      yield* nodes[2]!.end
      yield* ProcessCluster.serveAt(old, flags)
      expect(yield* results).toEqual(["clean", "clean", "clean"])
    })
)

it.live(
  "`check` compares the data of a member of 1.4.0 with that of a current member, whichever of them is asked",
  (context) =>
    Effect.gen(function* () {
      const program = yield* Effect.promise(() => ReleasedPrograms.commandOf("9f9640bb"))
      if (program === undefined)
        return context.skip("no history here, reason: 9f9640bb is not in it")
      const places = yield* ProcessCluster.places(2)
      const flags = ProcessCluster.bootstrapFlags(places)
      yield* Effect.forEach(
        places,
        (place, at) => ProcessCluster.serveAt(place, flags, at === 0 ? { program } : {}),
        { concurrency: 2 }
      )
      yield* ProcessCluster.put(places, "a", "1")
      for (const place of places) {
        const { stdout } = yield* Process.sealog(
          "check",
          "--json",
          ...ProcessCluster.socketOf(place)
        )
        const { comparedCount, members }: ClusterCheck = JSON.parse(stdout)
        expect(members.map(({ reason, result }) => reason ?? result)).toEqual(["clean", "clean"])
        expect(comparedCount).toBeGreaterThan(0)
      }
    })
)

it.live("a member of 1.8.0 and a current member trim a full history to the same rows", (context) =>
  Effect.gen(function* () {
    const program = yield* Effect.promise(() => ReleasedPrograms.commandOf("5d3dd205"))
    if (program === undefined) return context.skip("no history here, reason: 5d3dd205 is not in it")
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
    yield* Process.succeed("encryption", "enable", "--yes", ...atFirst)
    yield* Process.succeed("kv", "history", "8", ...atFirst)
    const { since } = yield* Effect.gen(function* () {
      const put = (at: number) => Kv.put(`k${at % 50}`, "v".repeat([30, 1_024, 20_000][at % 3]!))
      yield* Effect.forEach(Array(2_400).keys(), put, { concurrency: 32, discard: true })
      return yield* Watch.use(({ keep }) => keep({}))
    }).pipe(Effect.provide(SealogClient.layer({ endpoints: [atFirst.at(-1)!] })))
    expect(since).toBeGreaterThan(1_000)
    for (const place of places) {
      const { stdout } = yield* Process.sealog("check", "--json", ...ProcessCluster.socketOf(place))
      const { comparedCount, members }: ClusterCheck = JSON.parse(stdout)
      expect(members.map(({ reason, result }) => reason ?? result)).toEqual(["clean", "clean"])
      expect(comparedCount).toBeGreaterThan(1_000)
    }
  })
)
