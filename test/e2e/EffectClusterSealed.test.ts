/** SPEC §18, §24: messages, replies and queue items are sealed and audited like any other value. */

import { assert, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as PersistedQueue from "effect/persistence/PersistedQueue"
import * as DiskScan from "../../scripts/processes/DiskScan.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import { SealogPersistedQueue } from "../../src/cluster.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import * as EncodedStorage from "../../src/layers/library/effect-cluster/EncodedStorage.ts"
import { exit, request, save } from "../contracts/MessageStorage.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog } from "../support/ProcessSealog.ts"

/** `when` distinguishes canaries written in plaintext from those written after encryption was enabled. */
const canariesOf = (when: string) => ["message", "reply", "item"].map((what) => `${what} ${when}`)

it.live("the data of an Effect cluster is encrypted, and the audit covers it", () =>
  Effect.gen(function* () {
    const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
    const { directoryOf, names } = cluster
    const endpoints = names.map((name) => Endpoint.format(cluster.endpointOf(name)))
    const admin = yield* cluster.clientOf(...names)
    yield* admin.call("UpgradeToNewest")
    const client = yield* Layer.build(SealogClient.layer({ endpoints }))
    const messages = yield* Effect.provideContext(EncodedStorage.make({}), client)
    const queues = yield* Effect.provideContext(Layer.build(SealogPersistedQueue.layer()), client)
    const store = Context.get(queues, PersistedQueue.PersistedQueueStore)
    const write = Effect.fnUntraced(function* (when: string, at: number) {
      const [payload, value, element] = canariesOf(when)
      yield* save(messages, { ...request(at), payload })
      yield* messages.saveReply(exit(at + 1, at, value))
      yield* store.offer({ name: "jobs", id: when, element, isCustomId: true })
    })
    /** Scans the disks of all members for the canaries. */
    const scanDisks = Effect.fnUntraced(function* (when: string) {
      const scans = yield* Effect.forEach(names, (name) =>
        Effect.promise(() => DiskScan.scan(directoryOf(name), canariesOf(when)))
      )
      return canariesOf(when).filter((_, at) =>
        scans.some((scan) => scan[at]!.inLog || scan[at]!.inState)
      )
    })
    const at = ["--endpoint", endpoints.join()]
    const encryption = (...given: ReadonlyArray<string>) => sealog("encryption", ...given, ...at)

    yield* write("in clear", 1)
    yield* cluster.cutOver
    yield* write("later", 10)
    assert.strictEqual((yield* encryption("audit")).code, 1)
    assert.deepStrictEqual(yield* scanDisks("in clear"), canariesOf("in clear"))
    assert.deepStrictEqual(yield* scanDisks("later"), [])

    assert.strictEqual((yield* encryption("rewrite")).code, 0)
    assert.strictEqual((yield* encryption("scrub")).code, 0)
    const audit = json(yield* encryption("audit", "--json")) as { readonly isClean: boolean }
    assert.isTrue(audit.isClean)
    assert.deepStrictEqual(yield* scanDisks("in clear"), [])
    const replies = yield* messages.repliesFor([request(1).requestId, request(10).requestId])
    assert.lengthOf(replies, 2)
  }).pipe(Effect.scoped)
)
