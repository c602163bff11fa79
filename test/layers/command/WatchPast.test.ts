/** SPEC §22: `kv watch --past` lists the history, says where it starts, and skips nothing. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as Limits from "../../../src/domain/Limits.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import * as ClientTransport from "../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../src/layers/client/KvStoreClient.ts"
import * as WatchClient from "../../../src/layers/client/WatchClient.ts"
import * as PastChanges from "../../../src/layers/library/values/PastChanges.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { servedNodeAt } from "../../support/ServedNode.ts"

const served = Effect.fnUntraced(function* (mebibytes: number) {
  const settings = { keepHistoryBytes: mebibytes * Limits.mebibyte }
  const { address, endpoint, node } = yield* servedNodeAt({ settings })
  // A plaintext node in memory starts at level 1, which the setting does not raise.
  if (mebibytes > 0) yield* Context.get(node, Watch).keep({})
  const store = Context.get(node, KvStore)
  return {
    endpoint,
    node,
    put: (key: string, value = "v") => store.put(Buffer.from(key), Buffer.from(value)),
    kv: (...line: ReadonlyArray<string>) =>
      CommandInProcess.run(["kv", ...line, "--endpoint", address])
  }
})

describe("kv watch --past", () => {
  it.live("prints the changes of a key, of a range or from a revision, and exits", () =>
    Effect.gen(function* () {
      const { kv, put } = yield* served(16)
      const longest = "k".repeat(Limits.keyBytesMax)
      yield* Effect.all([
        put("a", "old"),
        put("ab"),
        put("a", "new"),
        kv("delete", "a"),
        put(longest)
      ])
      const stderr = "sealog: the history starts at revision 1\n"
      for (const [flags, stdout] of [
        [["a"], "1\tput\ta\told\n3\tput\ta\tnew\n4\tdelete\ta\n"],
        [["--prefix", "a", "--revision", "2"], "2\tput\tab\tv\n3\tput\ta\tnew\n4\tdelete\ta\n"],
        [["--from", "ab", "--until", "b"], "2\tput\tab\tv\n"],
        [[longest], `5\tput\t${longest}\tv\n`],
        [["--prefix", "none/"], ""],
        [["--revision", "6"], ""]
      ] as const) {
        expect(yield* kv("watch", "--past", ...flags)).toMatchObject({ code: 0, stderr, stdout })
      }
      const { stdout } = yield* kv("watch", "--past", "ab", "--json")
      expect(JSON.parse(stdout)).toMatchObject({
        revision: 2,
        changes: [{ key: "ab", value: "v" }]
      })
    })
  )

  it.live("says that no history was kept, turns it on, and refuses an earlier revision", () =>
    Effect.gen(function* () {
      const { kv, put } = yield* served(0)
      yield* put("a", "unrecorded")
      const none = yield* kv("watch", "--past")
      expect(none).toMatchObject({ code: 0, stdout: "" })
      expect(none.stderr).toMatch(/no history was kept up to revision 1.*--keep-history/)
      expect(none.stderr).toContain("this client got access to these keys later")
      yield* put("a", "recorded")
      expect(yield* kv("watch", "--past")).toMatchObject({
        stdout: "2\tput\ta\trecorded\n",
        stderr: "sealog: the history starts at revision 2\n"
      })
      const refused = yield* kv("watch", "--past", "--revision", "1", "--json")
      expect(refused.code).not.toBe(0)
      expect(refused.stdout).toMatch(/"Compacted".*now starts at revision 2/)
    })
  )
})

it.live("kv history warns if --keep-history overrules the size", () =>
  Effect.gen(function* () {
    const { kv } = yield* served(16)
    const { code, stderr, stdout } = yield* kv("history", "8")
    expect([code, stdout]).toEqual([0, expect.stringContaining("limit is 16 MiB")])
    expect(stderr).toMatch(/warning: .*--keep-history/)
    expect(yield* kv("history", "32")).toMatchObject({
      code: 0,
      stdout: expect.stringContaining("limit is 32 MiB"),
      stderr: ""
    })
  })
)

describe("a list of past changes that spans several pages", () => {
  const count = 1_200
  const filled = Effect.gen(function* () {
    const { endpoint, node, put } = yield* served(0)
    const { keepHistory } = Context.get(node, Coordinator)
    yield* keepHistory(Limits.historyBytesMin)
    yield* Effect.replicateEffect(put("k"), count, { concurrency: 200 })
    const client = yield* Layer.merge(KvStoreClient.layer, WatchClient.layer).pipe(
      Layer.provideMerge(ClientTransport.layer({ endpoints: [endpoint], deadlineMillis: 60_000 })),
      Layer.build
    )
    const watch = Context.get(client, Watch)
    const revisions: Array<number> = []
    const extents: Array<PastChanges.Extent> = []
    const onStart = (extent: PastChanges.Extent) => Effect.sync(() => void extents.push(extent))
    /** `atStart` runs before the first page is read, and `atFirstChange` before the second. */
    const list = <E>({
      atFirstChange = Effect.void,
      atStart = Effect.void
    }: Partial<Record<"atFirstChange" | "atStart", Effect.Effect<unknown, E>>>) =>
      PastChanges.of({ span: Span.all, from: undefined, onStart }).pipe(
        Stream.runForEach(({ revision }) =>
          revisions.push(revision) === 1 ? atFirstChange : Effect.void
        ),
        Effect.map(() => {
          expect(extents).toHaveLength(1)
          return extents[0]!
        }),
        Effect.provideService(Watch, {
          ...watch,
          keep: (options) => Effect.tap(watch.keep(options), Effect.orDie(atStart))
        }),
        Effect.provideContext(client)
      )
    return { list, put, revisions, dropMost: keepHistory(10_000) }
  })
  const through = (first: number) =>
    Array.from({ length: count + 1 - first }, (_, at) => first + at)

  it.live("ends at the revision that was current at its start, although writes go on", () =>
    Effect.gen(function* () {
      const { list, put, revisions } = yield* filled
      const ends = yield* list({ atStart: put("k"), atFirstChange: put("k") })
      expect([ends, revisions]).toEqual([{ since: 1, newest: count }, through(1)])
    })
  )

  it.live("starts later if the history drops its start before the first change", () =>
    Effect.gen(function* () {
      const { dropMost, list, revisions } = yield* filled
      const { since } = yield* list({ atStart: dropMost })
      expect(since).toBeGreaterThan(1_000)
      expect(revisions).toEqual(through(since))
      expect(revisions.at(-1)).toBe(count)
    })
  )

  it.live("fails if the history drops unread changes after the first change", () =>
    Effect.gen(function* () {
      const { dropMost, list, revisions } = yield* filled
      const failure = yield* Effect.flip(list({ atFirstChange: dropMost }))
      expect(failure).toMatchObject({ _tag: "Compacted", from: revisions.length + 1 })
    })
  )
})
