/**
 * SPEC §22: a watcher of a cluster of real processes receives every change exactly once, whatever happens
 * to the nodes. Also checks the output of `sealog kv watch`.
 */

import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Span from "../../src/domain/store/kv/Span.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Watch } from "../../src/services/store/Watch.ts"
import * as Process from "../support/ProcessSealog.ts"

const names = ["n1", "n2", "n3"]
const bytes = (text: string) => new TextEncoder().encode(text)

describe("a watch on a cluster", () => {
  it.live(
    "delivers every change once and in order through a leader's crash, a snapshot installation and the cutover",
    () =>
      Effect.gen(function* () {
        const directory = yield* TemporaryDirectory.make("watch")
        const kekFile = join(directory, "kek")
        yield* Process.sealog("kek", "generate", "--out", kekFile)
        const flags = ["--compaction-entries", "50", "--compaction-tail-entries", "10"]
        const cluster = yield* Cluster.start({
          directory,
          names,
          kekFile,
          flags,
          launch: inPlaintext
        })
        const endpoints = names.map((name) => Endpoint.format(cluster.endpointOf(name)))
        const clientOf = (...clientEndpoints: ReadonlyArray<string>) =>
          Layer.build(SealogClient.layer({ endpoints: clientEndpoints, deadline: "2 minutes" }))
        const writer = Context.get(yield* clientOf(...endpoints), KvStore)
        const written: Array<readonly [revision: number, key: string]> = []
        const write = (count: number) =>
          Effect.forEach(
            Array.from({ length: count }, (_, at) => `k${at % 7}`),
            (key) =>
              Effect.map(writer.put(bytes(key), bytes(key)), ({ revision }) =>
                written.push([revision, key])
              ),
            { concurrency: 4 }
          )
        // Each watcher knows one node, except the last watcher, which knows all nodes.
        const changesByWatcher = [...names.map(() => []), []] as Array<
          Array<readonly [number, string]>
        >
        const lastKey = "the last"
        const watching = yield* Effect.forEach([...endpoints.keys(), endpoints.length], (at) =>
          Effect.gen(function* () {
            const watcherEndpoints = endpoints[at] === undefined ? endpoints : [endpoints[at]]
            const { changes } = Context.get(yield* clientOf(...watcherEndpoints), Watch)
            yield* changes({ span: Span.all, marks: true }).pipe(
              Stream.tap(({ changes: all, revision }) =>
                Effect.sync(() => {
                  for (const { key } of all)
                    changesByWatcher[at]!.push([revision, Buffer.from(key).toString()])
                })
              ),
              Stream.takeUntil(() => changesByWatcher[at]!.at(-1)?.[1] === lastKey),
              Stream.runDrain
            )
          }).pipe(Effect.forkScoped)
        )
        // The watchers have started once each of them has received a change.
        yield* Cluster.until(
          "watchers that have begun",
          Effect.map(write(1), () =>
            changesByWatcher.every(({ length }) => length > 0) ? true : undefined
          )
        )
        yield* write(30)
        const admin = yield* PlainClient.connect(names.map(cluster.endpointOf))
        yield* admin.call("EnableStorageEnvelope")
        const leader = yield* cluster.leader
        yield* cluster.kill(leader)
        yield* write(150)
        yield* cluster.restart(leader)
        // The restarted node may still be installing its snapshot.
        const cutOver = Cluster.until(
          "cutover",
          Effect.map(Effect.option(admin.call("EnableRaftEnvelope")), Option.getOrUndefined)
        )
        yield* Effect.all([cutOver, write(60)], { concurrency: 2 })
        yield* writer.put(bytes(lastKey), bytes(""))
        yield* Effect.forEach(watching, Fiber.join)
        const all = written.toSorted(([a], [b]) => a - b)
        for (const [at, receivedChanges] of changesByWatcher.entries()) {
          const expectedChanges = all.filter(([revision]) => revision >= receivedChanges[0]![0])
          expect(receivedChanges.slice(0, -1), `watcher ${at}`).toEqual(expectedChanges)
          expect(receivedChanges.length).toBeGreaterThan(240)
        }
      })
  )
})

it.live("a node that has long been without a leader ends its watches with NotLeader", () =>
  Effect.gen(function* () {
    const directory = yield* TemporaryDirectory.make("watch-alone")
    const cluster = yield* Cluster.start({ directory, names })
    const endpoints = [Endpoint.format(cluster.endpointOf("n1"))]
    const client = yield* Layer.build(SealogClient.layer({ endpoints, deadline: "1 second" }))
    const begun = yield* Latch.make(false)
    const watching = Context.get(client, Watch)
      .changes({ span: Span.all, marks: true })
      .pipe(
        Stream.runForEach(() => begun.open),
        Effect.flip,
        Effect.forkScoped
      )
    const refusal = yield* watching
    yield* begun.await
    yield* Effect.forEach(["n2", "n3"], cluster.kill)
    expect(yield* Fiber.join(refusal)).toMatchObject({ _tag: "NotLeader" })
  })
)

it.live("sealog kv watch --revision prints the past puts and deletes, one per line", () =>
  Effect.gen(function* () {
    const directory = yield* Process.temporaryDirectory
    const node = yield* Process.serve({ directory, nodeName: "a" })
    const at = ["--endpoint", node.address]
    const client = yield* Layer.build(SealogClient.layer({ endpoints: [node.address] }))
    const { keep } = Context.get(client, Watch)
    const store = Context.get(client, KvStore)
    const { since } = yield* keep({})
    yield* store.put(bytes("a"), bytes("1"))
    yield* store.delete(bytes("a"))
    yield* store.put(bytes("b"), Uint8Array.of(0xff))
    const line = ["kv", "watch", "--revision", String(since), ...at]
    const [texts, lines, one] = yield* Effect.all(
      [
        Process.lines(3, ...line),
        Process.lines(3, ...line, "--json"),
        Process.lines(1, "kv", "watch", "b", "--revision", String(since), ...at)
      ],
      { concurrency: 3 }
    )
    assert.deepStrictEqual(texts, [
      "1\tput\ta\t1",
      "2\tdelete\ta",
      "3\tput\tb\t(1 bytes, not UTF-8, in base64) /w=="
    ])
    assert.deepStrictEqual(one, texts.slice(2))
    assert.deepStrictEqual(
      lines.map((text) => JSON.parse(text)),
      [
        {
          revision: 1,
          changes: [
            ...[{ change: "put", key: "a", keyBase64: "YQ==" }].map((change) => ({
              ...change,
              ...{ value: "1", valueBase64: "MQ==", createRevision: 1 }
            }))
          ]
        },
        { revision: 2, changes: [{ change: "delete", key: "a", keyBase64: "YQ==" }] },
        {
          revision: 3,
          changes: [
            { change: "put", key: "b", keyBase64: "Yg==", valueBase64: "/w==", createRevision: 3 }
          ]
        }
      ]
    )
    const history = yield* Process.sealog("kv", "history", "16", ...at, "--json")
    assert.deepStrictEqual(Process.json(history), { since, bytes: 2 ** 24 })
    const [both, forgotten] = yield* Effect.all(
      [
        Process.sealog("kv", "watch", "k", "--prefix", "p", ...at),
        Process.sealog("kv", "watch", "--revision", "0", ...at)
      ],
      { concurrency: 2 }
    )
    Process.assertRefused(both, /pass either a key or a range/)
    Process.assertRefused(forgotten, /RevisionOutOfRange/)
  })
)
