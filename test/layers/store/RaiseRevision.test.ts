/** The revision jumps forward on every member, and watchers miss nothing (SPEC §2). */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as Payload from "../../../src/domain/replication/log/Payload.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { start } from "../../support/Fibers.ts"
import { encrypted } from "../../support/FlippedRows.ts"
import { elected, founders, inTime, until } from "../../support/FrontedCluster.ts"
import { put } from "../../support/NodeCalls.ts"

const highest = 2 ** 47
const raise = (atLeast: number) => KvStore.use((store) => store.raiseRevision!(atLeast))

it("the RaiseRevision command encodes to fixed bytes, and decoding rejects a revision out of range", () => {
  const command = { _tag: "RaiseRevision", atLeast: highest as Revision } as const
  const decode = (hex: string) => Result.merge(Payload.decode(Buffer.from(hex, "hex")))
  expect(Payload.encode(command).toString("hex")).toBe("0e010000800000000000")
  expect(decode("0e010000800000000000")).toEqual(command)
  expect(decode("0e010000800000000001")._tag).toBe("Malformed")
})

it.effect(
  "raising the revision never lowers it, and watchers miss no change across the skipped revisions, also after a restart",
  () =>
    Effect.gen(function* () {
      const { at, cluster, crash, followers, leader, serve } = yield* encrypted(12)
      const seen: Array<number> = []
      const watch = (from: number) =>
        Watch.use(({ changes }) =>
          changes({ span: Span.all, from: from as Revision }).pipe(
            Stream.map(({ revision }): number => revision),
            Stream.tap((revision) => Effect.sync(() => seen.push(revision))),
            Stream.takeUntil((revision) => revision > highest),
            Stream.runCollect
          )
        )
      const waiting = yield* start(at(followers[0], watch(3)))
      yield* until(() => seen.length > 0)
      for (const atLeast of [highest, highest, 2]) {
        expect(yield* inTime(at(followers[0], raise(atLeast)))).toEqual({ revision: highest })
      }
      yield* inTime(at(leader, put("d", "D")))
      expect(yield* inTime(Fiber.join(waiting))).toEqual([3, highest + 1])
      yield* until(() => founders.every((name) => cluster.applier(name).revision === highest + 1))

      // One follower restarts from its stored history, and the other from its log.
      yield* cluster.on(
        followers[0],
        StateStore.use(({ flush }) => flush)
      )
      for (const name of followers) {
        yield* crash(name)
        yield* inTime(cluster.start(name))
        yield* serve(name)
        expect(yield* inTime(at(name, watch(2)))).toEqual([2, 3, highest + 1])
        expect(yield* inTime(at(name, watch(1_000)))).toEqual([highest + 1])
      }
    })
)

it.effect.each([
  [11, 5, "UpgradeUnfinished"],
  [12, highest + 1, "RevisionOutOfRange"],
  [12, 0.5, "RevisionOutOfRange"]
] as const)(
  "raiseRevision fails and changes nothing if the format level is too low or the revision is invalid (level %j, revision %j, error %s)",
  ([level, atLeast, tag]) =>
    Effect.gen(function* () {
      const { at, cluster, leader } = yield* elected({ level })
      expect((yield* inTime(Effect.flip(at(leader, raise(atLeast)))))._tag).toBe(tag)
      expect(cluster.applier(leader).revision).toBe(0)
    }).pipe(Effect.provideService(LevelLimit, level))
)
