/** SPEC §22: `Kv.pastChanges` lists the history and ends, on a node and on a client. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { SealogClient } from "../../../../src/client.ts"
import type { Revision } from "../../../../src/domain/Ids.ts"
import { Kv, type KvStore, Watch } from "../../../../src/index.ts"
import { elected, inTime } from "../../../support/FrontedCluster.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString()

/** Returns one line for each call of `onStart`, and one for each change. */
const list = Effect.fnUntraced(function* (options: Kv.PastChangesOptions = {}) {
  const lines: Array<string> = []
  const onStart = ({ newest, since }: Kv.HistoryExtent) =>
    Effect.sync(() => lines.push(`from ${since} to ${newest}`))
  yield* Stream.runForEach(Kv.pastChanges({ ...options, onStart }), ({ changes, revision }) =>
    Effect.sync(() => {
      expect(changes).not.toEqual([])
      for (const change of changes) {
        const value = change._tag === "Put" ? textOf(change.value) : "deleted"
        lines.push(`${revision} ${textOf(change.key)} ${value}`)
      }
    })
  )
  return lines
})

const keep = Watch.use((watch) => watch.keep({}))
const fill = Effect.all([
  keep,
  Kv.put("a", "old"),
  Kv.put("ab", "x"),
  Kv.put("a", "new"),
  Kv.delete("a")
])
const ofKey = ["from 1 to 4", "1 a old", "3 a new", "4 a deleted"]

const client = Layer.unwrap(
  Effect.map(servedNode, ({ address }) => SealogClient.layer({ endpoints: [address] }))
)

describe.each<[string, Layer.Layer<KvStore | Watch, unknown>]>([
  ["a node", Layer.suspend(quietNode)],
  ["a client", client]
])("on %s", (_, layer) => {
  it.live("fails from beyond the next revision, because the store has gone back", () =>
    Effect.gen(function* () {
      yield* fill
      expect(yield* list({ revision: 5 as Revision })).toEqual(["from 1 to 4"])
      expect(yield* Effect.flip(list({ revision: 6 as Revision }))).toHaveProperty(
        "_tag",
        "Compacted"
      )
    }).pipe(Effect.provide(layer))
  )

  it.live("lists the changes of a key, of a range or from a revision, and ends", () =>
    Effect.gen(function* () {
      yield* fill
      expect(yield* list({ key: "a" })).toEqual(ofKey)
      expect(yield* list({ from: "ab", until: "b" })).toEqual(["from 1 to 4", "2 ab x"])
      expect(yield* list({ revision: 4 as Revision })).toEqual(["from 1 to 4", "4 a deleted"])
      for (const options of [
        { prefix: "none/" },
        { prefix: "b", key: "a" },
        { revision: 5 as Revision }
      ])
        expect(yield* list(options)).toEqual(["from 1 to 4"])
      expect(yield* Stream.runCount(Kv.pastChanges())).toBe(4)
    }).pipe(Effect.provide(layer))
  )

  it.live("turns the history on, reports its start, and refuses an earlier revision", () =>
    Effect.gen(function* () {
      yield* Kv.put("a", "unrecorded")
      expect(yield* list()).toEqual(["from 2 to 1"])
      yield* Kv.put("a", "recorded")
      expect(yield* list()).toEqual(["from 2 to 2", "2 a recorded"])
      const failure = yield* Effect.flip(list({ revision: 1 as Revision }))
      expect(failure).toMatchObject({ _tag: "Compacted", oldest: 2 })
    }).pipe(Effect.provide(layer))
  )

  it.live("leaves out the writes that follow its start", () =>
    Effect.gen(function* () {
      yield* fill
      const write = Effect.provideContext(Kv.put("a", "later"), yield* Effect.context<KvStore>())
      expect(yield* Stream.runCount(Kv.pastChanges({ onStart: () => Effect.orDie(write) }))).toBe(4)
      expect(yield* Kv.getText("a")).toBe("later")
    }).pipe(Effect.provide(layer))
  )

  it.live("refuses an empty key, an invalid revision and a mistaken option", () =>
    Effect.gen(function* () {
      expect(yield* Effect.flip(list({ key: "" }))).toMatchObject({ _tag: "KeyEmpty" })
      for (const revision of [Number.NaN, -1, 1.5] as Array<Revision>) {
        expect(yield* Effect.flip(list({ revision }))).toMatchObject({ _tag: "RevisionOutOfRange" })
      }
      for (const input of [
        "a",
        { since: 2 },
        { reverse: true },
        { span: {} },
        { key: undefined }
      ]) {
        const run = Stream.runDrain(Kv.pastChanges(input as never))
        expect(yield* Effect.catchDefect(run, Effect.succeed)).toBeInstanceOf(TypeError)
      }
    }).pipe(Effect.provide(layer))
  )
})

it.effect("a follower lists every write that another member has acknowledged", () =>
  Effect.gen(function* () {
    const { at, followers, leader } = yield* elected()
    const listed = Effect.andThen(at(leader, fill), at(followers[0], list({ key: "a" })))
    expect(yield* inTime(listed)).toEqual(ofKey)
  })
)

it.effect("a Watch without marks causes a defect instead of an endless list", () =>
  Effect.gen(function* () {
    yield* fill
    const watch = { ...(yield* Watch), changes: () => Stream.empty }
    const defect = yield* Effect.catchDefect(
      Effect.provideService(list(), Watch, watch),
      Effect.succeed
    )
    expect(String(defect)).toMatch(/without a mark/)
  }).pipe(Effect.provide(quietNode()))
)
