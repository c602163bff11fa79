/** No copy of the state carries a damaged row along (SPEC §26). */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { SnapshotChunks } from "../../../../src/domain/replication/snapshot/SnapshotChunks.ts"
import { groupId } from "../../../../src/layers/node/Node.ts"
import * as Rewrite from "../../../../src/layers/procedures/Rewrite.ts"
import * as SnapshotInstall from "../../../../src/layers/replication/engine/SnapshotInstall.ts"
import * as SnapshotSource from "../../../../src/layers/replication/engine/SnapshotSource.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { EncryptionSurvey } from "../../../../src/services/encryption/EncryptionSurvey.ts"
import { KeyRetirement } from "../../../../src/services/encryption/KeyRetirement.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { Scrub } from "../../../../src/services/encryption/Scrub.ts"
import { SnapshotSaver } from "../../../../src/services/replication/SnapshotSaver.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { answering } from "../../../support/Answering.ts"
import { encrypted, flip } from "../../../support/FlippedRows.ts"
import {
  elected,
  type FrontServices,
  founders,
  inTime,
  until
} from "../../../support/FrontedCluster.ts"
import {
  cutOver,
  enableStorage,
  get,
  orderRewrite,
  put,
  rewriteInSteps
} from "../../../support/NodeCalls.ts"

const open = Effect.map(SnapshotSource.open(groupId), (source) => source!)
const send = Effect.scoped(Effect.flatMap(open, ({ bytes }) => Stream.runDrain(bytes)))
const backUp = Effect.scoped(
  SnapshotSaver.use(({ saveOwn }) => Effect.flatMap(saveOwn, Stream.runDrain))
)

type Cluster = Effect.Success<ReturnType<typeof encrypted>>

/** Rotates the storage key and rewrites all rows in steps. Returns the id of the old key. */
const rewrite = Effect.fnUntraced(function* ({ at, cluster, leader }: Cluster) {
  const { storage } = cluster.applier(leader).sidecar.active
  yield* inTime(
    at(
      leader,
      EncryptionAdmin.use(({ rotateDek }) => rotateDek({ purpose: "storage" }))
    )
  )
  yield* inTime(cluster.on(leader, rewriteInSteps))
  yield* until(() => founders.every((name) => Boolean(cluster.applier(name).resealing?.endedIndex)))
  return storage
})

describe.each([11, 12])(
  "damage detection while the state is copied, at format level %i",
  (level) => {
    it.effect(
      "a snapshot, a backup and a scrub each fail at a damaged key-value row, and mark the member as damaged",
      () =>
        Effect.gen(function* () {
          const {
            cluster,
            followers: [name],
            marks
          } = yield* encrypted(level)
          yield* cluster.on(name, flip("kv", "b"))
          const copies: ReadonlyArray<Effect.Effect<unknown, unknown>> = [
            cluster.on(name, send),
            cluster.on(name, Effect.catchDefect(backUp, Effect.fail)),
            cluster.on(
              name,
              Scrub.use(({ run }) => run({ again: true }))
            )
          ]
          for (const copy of copies) {
            marks.clear()
            expect(String(yield* inTime(Effect.flip(copy)))).toMatch(/table kv .*sealog check/)
            expect([...marks]).toEqual([name])
          }
          expect(cluster.engine(name).halted()).toBeUndefined()
        })
    )

    it.effect.each(["writers", "sidecar"] as const)(
      "a snapshot and a scrub each fail at a damaged record in the table %s, and mark the member as damaged",
      (table) =>
        Effect.gen(function* () {
          const {
            cluster,
            followers: [name],
            marks
          } = yield* encrypted(level)
          const store = yield* cluster.on(name, StateStore)
          store.transact((transaction) => transaction.put(table, Buffer.of(0x41), Buffer.alloc(20)))
          yield* store.flush
          const copies: ReadonlyArray<Effect.Effect<unknown, unknown>> = [
            cluster.on(name, send),
            cluster.on(
              name,
              Scrub.use(({ run }) => run({ again: true }))
            )
          ]
          for (const copy of copies) {
            marks.clear()
            expect(String(yield* inTime(Effect.flip(copy)))).toContain("damaged")
            expect([...marks]).toEqual([name])
          }
        })
    )

    it.effect(
      "a member marked as damaged refuses to send a snapshot, but can save a backup if its rows are intact",
      () =>
        Effect.gen(function* () {
          const { cluster, leader, marks } = yield* encrypted(level)
          marks.add(leader)
          expect((yield* Effect.flip(cluster.on(leader, send)))._tag).toBe("StateDamaged")
          yield* cluster.on(leader, backUp)
        })
    )

    it.effect.each(["kv", "history"] as const)(
      "the receiver refuses a snapshot with a damaged row in the table %s, even if the sender did not notice it",
      (table) =>
        Effect.gen(function* () {
          const { cluster, followers, leader, marks } = yield* encrypted(level)
          yield* cluster.on(leader, flip(table, "b"))
          const {
            of,
            sidecar: { clusterId }
          } = yield* cluster.on(leader, Effect.scoped(open))
          const chunks = new SnapshotChunks((yield* cluster.on(leader, StateStore)).reader, of)
          const bytes = Stream.make(chunks.next()!, chunks.next()!)
          const receive = Keystore.use((keystore) =>
            Effect.scoped(SnapshotInstall.receive({ groupId, clusterId, keystore }, bytes))
          )
          expect(yield* Effect.flip(cluster.on(followers[0], receive))).toMatchObject({
            hasDamagedRow: true
          })
          expect([...marks]).toEqual([])
        })
    )

    it.effect(
      "retiring a DEK while a snapshot or a read still uses it does not mark the member as damaged",
      () =>
        Effect.gen(function* () {
          const fronted = yield* encrypted(level)
          const { at, cluster, leader, marks } = fronted
          yield* cluster.on(
            leader,
            StateStore.use(({ flush }) => flush)
          )
          const { bytes } = yield* cluster.on(leader, Scope.provide(open, yield* Effect.scope))
          const page = cluster
            .applier(leader)
            .readRows({ from: new Uint8Array(), until: undefined, limit: 9, bytesMax: 999 })
          const keyId = yield* rewrite(fronted)
          yield* inTime(
            at(
              leader,
              KeyRetirement.use(({ retire }) => retire(keyId))
            )
          )
          expect((yield* cluster.on(leader, Keystore)).get(keyId)).toBeUndefined()
          yield* Stream.runDrain(bytes)
          expect(page.rows.map(page.open)).toHaveLength(3)
          expect([...marks]).toEqual([])
        })
    )

    it.effect.each([-1, 0])(
      "a rewrite in steps skips a row that is damaged at byte %i (-1 is the last), and is reported as RewriteIncomplete",
      (offset) =>
        Effect.gen(function* () {
          const fronted = yield* encrypted(level)
          const {
            at,
            cluster,
            followers: [name],
            leader,
            marks
          } = fronted
          yield* cluster.on(name, flip("kv", "b", offset))
          const keyId = yield* rewrite(fronted)
          const { resealing } = cluster.applier(leader)
          expect(cluster.applier(name).resealing).toEqual(resealing)
          const retire = at(
            leader,
            KeyRetirement.use(({ retire }) => retire(keyId))
          )
          expect(yield* inTime(Effect.flip(retire))).toMatchObject({
            places: [{ nodeName: name, count: 1 }]
          })
          expect([...marks]).toEqual([name])
          const client = answering({
            EncryptionSurvey: at(
              leader,
              EncryptionSurvey.use(({ read }) => read)
            )
          })
          const wait = Rewrite.requireUndamaged(client)
          expect(yield* inTime(Effect.flip(wait))).toMatchObject({
            _tag: "RewriteIncomplete",
            nodeNames: [name]
          })
        })
    )
  }
)

describe("after the entry of a rewrite", () => {
  const rotate = EncryptionAdmin.use(({ rotateDek }) => rotateDek({ purpose: "storage" }))
  const scrub = Scrub.use(({ run }) => run({ again: false }))
  const order = Effect.fnUntraced(function* ({
    cluster,
    leader
  }: Pick<Cluster, "cluster" | "leader">) {
    const { index } = yield* inTime(cluster.on(leader, orderRewrite))
    yield* until(() => founders.every((name) => cluster.applier(name).position.index >= index))
  })

  it.effect.each(["plaintext", "a value under an earlier key"])(
    "a sender that has not copied seals its rows, and a receiver refuses %s",
    (kind) =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader } = yield* elected()
        const write = put("a", "1")
        const steps: ReadonlyArray<Effect.Effect<unknown, unknown, FrontServices>> =
          kind === "plaintext" ? [write, enableStorage] : [enableStorage, write, rotate]
        for (const step of steps) yield* inTime(at(leader, step))
        const store = yield* cluster.on(leader, StateStore)
        const transfer = Effect.fnUntraced(function* (seals: boolean) {
          yield* store.flush
          const source = yield* cluster.on(leader, Scope.provide(open, yield* Effect.scope))
          const chunks = new SnapshotChunks(store.reader, source.of)
          const pieces: Array<Uint8Array> = []
          for (let piece = chunks.next(); piece !== undefined; piece = chunks.next())
            pieces.push(piece)
          const { clusterId } = source.sidecar
          const bytes = seals ? Stream.orDie(source.bytes) : Stream.fromIterable(pieces)
          const receive = Keystore.use((keystore) =>
            SnapshotInstall.receive({ groupId, clusterId, keystore }, bytes)
          )
          yield* cluster.on(followers[0], Effect.scoped(receive))
        }, Effect.scoped)
        yield* inTime(transfer(false))
        yield* order({ cluster, leader })
        expect(yield* inTime(Effect.flip(transfer(false)))).toMatchObject({
          _tag: "SnapshotCorrupted",
          reason: "malformed"
        })
        yield* inTime(transfer(true))
      })
  )

  it.effect("a damaged row stops that member's copy, and the member serves its other keys", () =>
    Effect.gen(function* () {
      const { at, cluster, followers, leader, marks } = yield* encrypted(Level.sealingCopies)
      const [name, other] = followers
      yield* cluster.on(name, flip("kv", "b"))
      yield* inTime(at(leader, rotate))
      yield* order({ cluster, leader })
      yield* inTime(cluster.on(other, scrub))
      expect([...marks]).toEqual([])
      expect(String(yield* inTime(Effect.flip(cluster.on(name, scrub))))).toMatch(
        /table kv .*sealog check/
      )
      expect([[...marks], cluster.engine(name).halted()]).toEqual([[name], undefined])
      expect(yield* inTime(at(name, get("a")))).toBe("A")
      const client = answering({
        EncryptionSurvey: at(
          leader,
          EncryptionSurvey.use(({ read }) => read)
        )
      })
      expect(yield* inTime(Effect.flip(Rewrite.requireUndamaged(client)))).toMatchObject({
        _tag: "RewriteIncomplete",
        nodeNames: [name]
      })
    })
  )

  it.effect(
    "a key that no row uses is retired only once every member has copied, and never the rewrite's",
    () =>
      Effect.gen(function* () {
        const { at, cluster, followers, leader } = yield* elected()
        yield* inTime(at(leader, Effect.andThen(enableStorage, cutOver)))
        const { keyId, replacedKeyId } = yield* inTime(at(leader, rotate))
        yield* order({ cluster, leader })
        yield* inTime(at(leader, rotate))
        const retire = (id: typeof keyId) =>
          at(
            leader,
            KeyRetirement.use(({ retire }) => retire(id))
          )
        const blockersOf = (id: typeof keyId) =>
          Effect.map(inTime(Effect.flip(retire(id))), (refusal) =>
            refusal._tag === "DekNeeded"
              ? refusal.places.map(({ detail, nodeName }) => `${nodeName} ${detail}`)
              : refusal
          )
        for (const name of [leader, followers[0]]) yield* inTime(cluster.on(name, scrub))
        expect(yield* blockersOf(replacedKeyId)).toEqual([`${followers[1]} copies`])
        yield* inTime(cluster.on(followers[1], scrub))
        expect(yield* blockersOf(keyId)).toEqual(founders.map((name) => `${name} copies`))
        yield* inTime(retire(replacedKeyId))
      })
  )
})
