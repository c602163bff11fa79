/** SPEC §8, §18: sealed names on a node on LMDB, with changes of keys, a new level, and damage. */

import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { inspect } from "node:util"
import { describe, expect, it, onTestFinished, vi } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import { leftOf } from "../../../../src/domain/encryption/audit/MemberAudit.ts"
import { KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import { headerOf } from "../../../../src/domain/encryption/names/NameKeys.ts"
import { SealedWriter } from "../../../../src/domain/encryption/names/SealedWriter.ts"
import type { NodeName, Pin } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import * as CsprngNode from "../../../../src/layers/node/CsprngNode.ts"
import * as AdmissionAlone from "../../../../src/layers/node/joining/AdmissionAlone.ts"
import * as Node from "../../../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as TransportNone from "../../../../src/layers/replication/peer/TransportNone.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as NodeIdentityMemory from "../../../../src/layers/storage/NodeIdentityMemory.ts"
import { Audit } from "../../../../src/services/encryption/Audit.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { KeyRetirement } from "../../../../src/services/encryption/KeyRetirement.ts"
import { Scrub } from "../../../../src/services/encryption/Scrub.ts"
import { AccessAdmin } from "../../../../src/services/membership/AccessAdmin.ts"
import { ClusterAdmin } from "../../../../src/services/membership/ClusterAdmin.ts"
import { LevelLimit } from "../../../../src/services/membership/LevelLimit.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { kek, kekValue } from "../../../support/MemoryNode.ts"
import { get, put, ready, rewriteInSteps, text } from "../../../support/NodeCalls.ts"
import { rewriteTables } from "../../../support/StoppedDirectory.ts"

const secret = "secret-name"
/** The names are long, so that a few of them need several nodes. */
const names = Array.from({ length: 12 }, (_, at) =>
  `${secret}/${10 + at}/`.padEnd(at < 6 ? 900 : 300, "x")
)

const nodeName = "n1" as NodeName

/** The node's own key stays in memory, so that no change of that key runs in the background. */
const nodeAt = (
  directory: string,
  {
    identity = NodeIdentityMemory.layer({ nodeName }),
    kekByte = kekValue,
    level = Level.newest as number,
    logger = Logger.make(() => {})
  } = {}
) =>
  NodeFront.layer.pipe(
    Layer.provideMerge(Node.replicaKv({ nodeName })),
    Layer.provideMerge(Layer.merge(TransportNone.layer, AdmissionAlone.layer())),
    Layer.provideMerge(Layer.merge(Node.stores({ directory }), identity)),
    Layer.provideMerge(Layer.merge(CsprngNode.layer, NodeConfigLive.layer())),
    Layer.provide([kek(kekByte), Logger.layer([logger]), Layer.succeed(LevelLimit, level)]),
    Node.isolatedAs({ nodeName, beginSealed: true })
  )

/** Starts the node, runs the effect, and stops the node. */
const during = <A, E, R>(node: ReturnType<typeof nodeAt>, effect: Effect.Effect<A, E, R>) => {
  const sealingReady = Effect.flatMap(RaftEngine, (engine) => engine.sealingReady)
  return Effect.provide(Effect.andThen(Effect.andThen(ready, sealingReady), effect), node)
}

const temporary = TemporaryDirectory.make("sealed-names")
const flush = Effect.flatMap(StateStore, (store) => store.flush)
const audit = Effect.flatMap(Audit, ({ read }) => read)
const putAll = Effect.forEach(names, (name) => put(name, "a value"), { concurrency: "unbounded" })
const expectAll = Effect.map(
  Effect.forEach(names, (name) => get(name)),
  (values) => expect(values).toEqual(names.map(() => "a value"))
)

const holdsSecret = (directory: string) =>
  readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .some(({ name, parentPath }) => readFileSync(join(parentPath, name)).includes(secret))

const grant = {
  name: "app",
  role: "write",
  prefix: text(secret),
  pin: "cd".repeat(32) as Pin
} as const

describe("with encrypted key names", () => {
  it.live(
    "a replaced storage DEK can be retired only after the names are re-encrypted with the new DEK",
    () =>
      Effect.gen(function* () {
        const directory = yield* temporary
        const rotateAndRetire = Effect.gen(function* () {
          const { rotateDek, status } = yield* EncryptionAdmin
          const { retire } = yield* KeyRetirement
          yield* Effect.andThen(putAll, flush)
          const pause = vi.spyOn(SealedWriter.prototype, "isSweeping", "get").mockReturnValue(false)
          onTestFinished(() => pause.mockRestore())
          const { keyId, replacedKeyId } = yield* rotateDek({ purpose: "storage" })
          // A copy would seal the names too, but these steps seal only the values.
          yield* rewriteInSteps
          const refusal = yield* Effect.flip(retire(replacedKeyId))
          expect(refusal).toMatchObject({
            _tag: "DekNeeded",
            places: [{ nodeName: "n1", reason: "values", detail: "names", count: names.length }]
          })
          expect(refusal.message).toContain("still re-encrypting key names")
          pause.mockRestore()
          yield* put(names[0]!, "a value")
          yield* retire(replacedKeyId)
          expect(status().keys.map(({ id }) => id)).not.toContain(replacedKeyId)
          expect((yield* audit).names?.sealed).toEqual([{ keyId, count: names.length }])
        })
        yield* during(nodeAt(directory, { level: Level.automatic }), rotateAndRetire)
        yield* during(nodeAt(directory), expectAll)
        expect(holdsSecret(directory)).toBe(false)
      }).pipe(Effect.scoped)
  )

  it.live(
    "a node that restarts with only the new KEK after a KEK change can read all keys and grants",
    () =>
      Effect.gen(function* () {
        const directory = yield* temporary
        const publicKey = new KeyEncryptionKey(new Uint8Array(32).fill(8)).slotKey
        const add = Effect.gen(function* () {
          yield* putAll
          yield* (yield* AccessAdmin).add(grant)
          yield* (yield* EncryptionAdmin).addSlot({ name: "next", kind: "node", publicKey })
        })
        yield* during(nodeAt(directory), add)
        const remove = Effect.flatMap(EncryptionAdmin, ({ removeSlots }) => removeSlots(["kek"]))
        yield* during(nodeAt(directory, { kekByte: 8 }), remove)
        const refusal = yield* Effect.flip(during(nodeAt(directory), Effect.void))
        expect(refusal._tag).toBe("KekMismatch")
        const access = Effect.map(AccessAdmin, ({ current }) => current().get(grant.name))
        const kept = yield* during(
          nodeAt(directory, { kekByte: 8 }),
          Effect.andThen(expectAll, access)
        )
        expect(Buffer.from(kept!.prefix).toString()).toBe(secret)
        expect(holdsSecret(directory)).toBe(false)
      }).pipe(Effect.scoped)
  )
})

describe("a cluster that was encrypted from its start, at a format level that leaves key names in plaintext", () => {
  const grantAndRevoke = Effect.gen(function* () {
    const { add, remove } = yield* AccessAdmin
    yield* Effect.andThen(add(grant), flush)
    yield* remove(grant.name)
  })
  const pasts = {
    "with keys": { past: putAll, isSealedAtOnce: false, nameCount: names.length },
    "without keys": { past: Effect.void, isSealedAtOnce: true, nameCount: 0 },
    "with a removed grant": { past: grantAndRevoke, isSealedAtOnce: true, nameCount: 0 }
  }

  it.live.each(Object.entries(pasts))(
    "passes the plaintext audit after an upgrade to encrypted names only once it has been scrubbed: %s",
    ([, history]) =>
      Effect.gen(function* () {
        const directory = yield* temporary
        const below = Effect.gen(function* () {
          yield* Effect.asVoid<unknown, unknown, AccessAdmin | KvStore | StateStore>(history.past)
          const before = yield* audit
          expect(before.names?.clearCount).toBe(history.nameCount)
          expect(leftOf(before)).toContainEqual({ what: "level" })
          expect((yield* Scrub).readiness().isClean).toBe(true)
        })
        yield* during(nodeAt(directory, { level: Level.sealedNames - 1 }), below)
        if (history.nameCount > 0) expect(holdsSecret(directory)).toBe(true)
        const raise = Effect.gen(function* () {
          const { readiness, run } = yield* Scrub
          expect(yield* (yield* ClusterAdmin).raiseLevel).toMatchObject({
            level: Level.automatic
          })
          expect(leftOf(yield* audit)).toEqual(
            history.isSealedAtOnce
              ? [{ what: "stateFile", reason: "notWrittenAnew" }]
              : [
                  { what: "names", count: history.nameCount },
                  { what: "stateFile", reason: "holdsClear" }
                ]
          )
          expect((yield* NodeStatus.status).unfinished).toMatchObject([{ step: "scrub" }])
          expect((yield* StateStore).names() !== undefined).toBe(history.isSealedAtOnce)
          expect(readiness()).toMatchObject({ isClean: false, sealsNames: true })
          expect(yield* run({ again: false })).toMatchObject({ wasClean: false })
          expect(readiness().isClean).toBe(true)
          expect((yield* NodeStatus.status).unfinished).toEqual([])
          if (history.isSealedAtOnce) yield* putAll
        })
        yield* during(nodeAt(directory), raise)
        const after = yield* during(nodeAt(directory), Effect.andThen(expectAll, audit))
        expect(leftOf(after)).toEqual([])
        expect(holdsSecret(directory)).toBe(false)
      }).pipe(Effect.scoped)
  )
})

it.live(
  "an upgrade to the format level that encrypts key names succeeds even if a member's new node key is not recorded yet",
  () =>
    Effect.gen(function* () {
      const directory = yield* temporary
      yield* during(nodeAt(directory, { level: Level.sealedNodeKeys }), putAll)
      const sealing = {
        isSealedFor: () => true,
        newestPin: () => "ef".repeat(32) as Pin,
        knownBy: () => {},
        seal: () => Effect.void
      }
      const identity = Layer.effect(
        NodeIdentity,
        Effect.map(NodeIdentity, (own) => ({ ...own, sealing }))
      ).pipe(Layer.provide(NodeIdentityMemory.layer({ nodeName })))
      const raise = Effect.flatMap(ClusterAdmin, ({ raiseLevel }) => raiseLevel)
      expect(yield* during(nodeAt(directory, { identity }), raise)).toEqual({
        level: Level.automatic,
        wasAlreadyActive: false
      })
    }).pipe(Effect.scoped)
)

describe("a damaged leaf of the name tree", () => {
  /** Returns a directory in which one leaf has a flipped bit, and the number of names in that leaf. */
  const damaged = Effect.gen(function* () {
    const directory = yield* temporary
    let lostCount = 0
    yield* during(nodeAt(directory), putAll)
    yield* rewriteTables({ directory, environment: "state", tables: ["names"] }, (tables) => {
      // A scan of the leases reads the last leaf. That leaf has short names, so damage one with long names.
      const leaves = Array.from(tables.names.getRange({})).filter(
        (row) => headerOf(row.value).names > 0
      )
      const { key, value } = leaves.find(
        (row) => row.value.length > 900 * headerOf(row.value).names
      )!
      lostCount = headerOf(value).names
      const copy = Buffer.from(value)
      copy[40]! ^= 1
      tables.names.put(key, copy)
    })
    return { directory, lostCount }
  })
  const failuresOfGets = Effect.map(
    Effect.partition(names, (name) => Effect.mapError(get(name), (error) => ({ error, name }))),
    (parts) => parts.flat().filter((part) => typeof part === "object")
  )

  it.live(
    "fails only the reads that need that leaf, with ValueCorrupted, and other keys can still be read and written",
    () =>
      Effect.gen(function* () {
        const { directory, lostCount } = yield* damaged
        const reads = Effect.gen(function* () {
          const failures = yield* failuresOfGets
          expect(failures.map(({ error }) => error._tag)).toEqual(
            Array(lostCount).fill("ValueCorrupted")
          )
          for (const { error } of failures) expect(inspect(error)).not.toContain(secret)
          const range = yield* Effect.flip((yield* KvStore).range({ span: Span.all, limit: 100 }))
          expect(range._tag).toBe("ValueCorrupted")
          const intact = names.find((name) => !failures.some((failure) => failure.name === name))!
          yield* put(intact, "a later value")
          expect(yield* get(intact)).toBe("a later value")
        })
        yield* during(nodeAt(directory), reads)
      }).pipe(Effect.scoped)
  )

  it.live("gets the member marked as damaged when the expiry of leases tries to read it", () =>
    Effect.gen(function* () {
      const directory = yield* temporary
      yield* during(nodeAt(directory), putAll)
      yield* rewriteTables({ directory, environment: "state", tables: ["names"] }, (tables) => {
        for (const { key, value } of Array.from(tables.names.getRange({}))) {
          tables.names.put(key, value.subarray(0, -1))
        }
      })
      const logged = yield* Deferred.make<string>()
      const logger = Logger.make(({ logLevel, message }) => {
        if (logLevel === "Error") Deferred.doneUnsafe(logged, Effect.succeed(String(message)))
      })
      const line = yield* during(nodeAt(directory, { logger }), Deferred.await(logged))
      expect(line).toContain("marked as damaged")
    }).pipe(Effect.scoped)
  )

  it.live(
    "makes a put that needs it fail, and halts the member with ApplyFailed if it is not marked as damaged",
    () =>
      Effect.gen(function* () {
        const { directory } = yield* damaged
        const write = Effect.gen(function* () {
          const [failure] = yield* failuresOfGets
          expect(yield* Effect.flip(put(failure!.name, "lost"))).toMatchObject({ isDamaged: true })
          Object.assign(yield* DamageMark, { current: () => undefined })
          expect((yield* Effect.flip(put(failure!.name, "lost")))._tag).toBe("NodeStopped")
          const reason = yield* Effect.flip((yield* RaftEngine).stopped)
          expect(reason).toMatchObject({ _tag: "ApplyFailed", reason: "recordCorrupted" })
          expect(inspect(reason)).not.toContain(secret)
        })
        yield* during(nodeAt(directory), write)
      }).pipe(Effect.scoped)
  )
})
