/** SPEC §21: the leader grants and revokes access, and the cluster's fingerprint stays the same. */

import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { type KeyId, NodeName, type Pin } from "../../../src/domain/Ids.ts"
import type { Grant } from "../../../src/domain/membership/grants/Access.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as NodeKey from "../../../src/domain/replication/peer/NodeKey.ts"
import * as AdmissionAlone from "../../../src/layers/node/joining/AdmissionAlone.ts"
import * as Node from "../../../src/layers/node/Node.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { KeyRetirement } from "../../../src/services/encryption/KeyRetirement.ts"
import { AccessAdmin } from "../../../src/services/membership/AccessAdmin.ts"
import { NodeStatus } from "../../../src/services/node/NodeStatus.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { NodeIdentity } from "../../../src/services/storage/NodeIdentity.ts"
import { Coordinator } from "../../../src/services/store/Coordinator.ts"
import { kek, memoryNode } from "../../support/MemoryNode.ts"
import { enableStorage, ready, status } from "../../support/NodeCalls.ts"
import { until } from "../../support/Sockets.ts"

const grantOf = (name: string, fields: Partial<Grant> = {}): Grant => ({
  name,
  role: "write",
  prefix: new Uint8Array(),
  pin: Buffer.from(name).toString("hex").padStart(64, "0") as Pin,
  ...fields
})

const add = (grant: Grant) => Effect.flatMap(AccessAdmin, (admin) => admin.add(grant))

const temporary = Effect.acquireRelease(
  Effect.sync(() => mkdtempSync(join(tmpdir(), "sealog-access-"))),
  (path) => Effect.sync(() => rmSync(path, { recursive: true }))
)

const nodeAt = (directory: string) =>
  Layer.fresh(
    Node.layerPeer({
      directory,
      beginSealed: false,
      nodeName: NodeName.make("a"),
      admission: AdmissionAlone.layer({ address: undefined }),
      address: {},
      clientEndpoint: Effect.succeed(undefined)
    })
  ).pipe(Layer.provide(kek()), Layer.provide(Logger.layer([])))

it.live(
  "the cluster fingerprint that clients get with their grants stays the same after a DEK rotation and after a restart",
  () =>
    Effect.gen(function* () {
      const directory = yield* temporary
      const fingerprint = yield* Effect.gen(function* () {
        yield* ready
        expect((yield* Effect.flip(add(grantOf("app")))).message).toMatch(
          /`sealog encryption enable`/
        )
        yield* enableStorage
        const useless = yield* Effect.flip(
          add(grantOf("ops", { role: "admin", prefix: Buffer.of(1) }))
        )
        expect(useless).toMatchObject({ _tag: "AccessRefused", reason: "prefixUseless" })
        const first = yield* add(grantOf("app"))
        expect(first.wasAlready).toBe(false)
        expect(yield* add(grantOf("app"))).toEqual({ ...first, wasAlready: true })
        const rejection = yield* Effect.flip(add(grantOf("app", { pin: "f".repeat(64) as Pin })))
        expect(rejection).toMatchObject({ _tag: "AccessRefused", reason: "nameTaken" })

        const { keys } = yield* status
        yield* Effect.flatMap(EncryptionAdmin, (admin) => admin.rotateDek({ purpose: "storage" }))
        expect((yield* status).keys.length).toBe(keys.length + 1)
        expect((yield* add(grantOf("second"))).fingerprint).toBe(first.fingerprint)
        return first.fingerprint
      }).pipe(Effect.provide(nodeAt(directory)))

      yield* Effect.gen(function* () {
        yield* ready
        const admin = yield* AccessAdmin
        expect([...admin.current().keys()]).toEqual(["app", "second"])
        expect((yield* add(grantOf("third"))).fingerprint).toBe(fingerprint)
        const remaining = { clientCount: 2, isClosed: true }
        expect(yield* admin.remove("app")).toEqual({
          ...{ ...remaining, wasAlready: false },
          ...{ leaseCount: 0, leasedKeyCount: 0 }
        })
        expect(yield* admin.remove("app")).toEqual({ ...remaining, wasAlready: true })
        expect([...admin.current().keys()]).toEqual(["second", "third"])
      }).pipe(Effect.provide(nodeAt(directory)))
    })
)

it.live(
  "the data key from which the cluster's fingerprint derives cannot be retired while a client has access",
  () =>
    Effect.gen(function* () {
      const directory = yield* temporary
      const rotate = Effect.flatMap(EncryptionAdmin, (admin) =>
        admin.rotateDek({ purpose: "storage" })
      )
      const retire = (keyId: KeyId) =>
        Effect.flatMap(KeyRetirement, (retirement) => retirement.retire(keyId))
      yield* Effect.gen(function* () {
        yield* ready
        yield* enableStorage
        const { replacedKeyId: unused } = yield* rotate
        // Without clients, nothing needs the key.
        yield* retire(unused)

        const { fingerprint } = yield* add(grantOf("app"))
        const { keyId, replacedKeyId: first } = yield* rotate
        const refused = yield* Effect.flip(retire(first))
        expect(refused).toMatchObject({ _tag: "DekNeeded", places: [{ reason: "clients" }] })
        expect((yield* add(grantOf("second"))).fingerprint).toBe(fingerprint)

        const admin = yield* AccessAdmin
        expect(yield* admin.renewKey(keyId)).not.toBe(fingerprint)
        yield* rotate
        expect((yield* Effect.flip(retire(keyId)))._tag).toBe("DekNeeded")
        yield* admin.remove("app")
        yield* admin.remove("second")
        yield* retire(keyId)
        expect((yield* add(grantOf("third"))).fingerprint).toHaveLength(64)
      }).pipe(Effect.provide(nodeAt(directory)))
    })
)

it.live(
  "one log entry records which cluster key a client uses, and that use blocks an unforced retirement of the key",
  () =>
    Effect.gen(function* () {
      const directory = yield* temporary
      yield* Effect.gen(function* () {
        yield* ready
        const applied = yield* AppliedState
        const nodePin = () => [...applied.members.byId.values()][0]!.pin
        const sealing = (yield* NodeIdentity).sealing!
        const firstNodePin = sealing.newestPin()
        yield* enableStorage
        // The node now replaces its own key in the background. That entry must not be counted below.
        yield* until(() => nodePin() !== firstNodePin && nodePin() === sealing.newestPin())
        const admin = yield* AccessAdmin
        const retirement = yield* KeyRetirement
        const { pin } = grantOf("app")
        const written = Effect.map(NodeStatus, ({ read }) => read().lastIndex)
        /** Returns how many log entries result when the client connects repeatedly with this fingerprint. */
        const connecting = Effect.fnUntraced(function* (fingerprint: Pin) {
          const before = yield* written
          for (let time = 0; time < 5; time++) {
            admin.saw(pin, NodeKey.hostNameOf(fingerprint))
            for (const use of admin.unrecorded()) yield* admin.record(use)
          }
          return (yield* written) - before
        })
        const fileOf = () => admin.fileOf(admin.current().get("app")!)

        const { fingerprint: old } = yield* add(grantOf("app"))
        expect([fileOf(), yield* connecting(old), yield* connecting(old)]).toEqual([
          "current",
          1,
          0
        ])
        const rotate = Effect.flatMap(EncryptionAdmin, (each) =>
          each.rotateDek({ purpose: "storage" })
        )
        const { keyId, replacedKeyId } = yield* rotate
        const renewed = yield* admin.renewKey(keyId)
        expect(fileOf()).toBe("outdated")
        expect(yield* Effect.flip(retirement.retire(replacedKeyId))).toMatchObject({
          places: [{ reason: "clients", clients: ["app"] }]
        })
        expect([yield* connecting(renewed), fileOf()]).toEqual([1, "current"])
        // Another program of the client is still connected with the old file.
        let isOpen = true
        admin.saw(pin, NodeKey.hostNameOf(old), () => isOpen)
        for (const use of admin.unrecorded()) admin.recorded(use)
        expect([admin.usersOf(replacedKeyId), admin.usersOf(keyId)]).toEqual([[pin], []])
        expect(admin.unrecorded()).toEqual([{ pin, keyId: replacedKeyId }])
        expect([yield* connecting(old), fileOf()]).toEqual([1, "both"])
        expect((yield* Effect.flip(retirement.retire(replacedKeyId)))._tag).toBe("DekNeeded")
        isOpen = false
        expect([admin.unrecorded(), admin.usersOf(replacedKeyId)]).toEqual([[], []])
        expect(yield* connecting(renewed)).toBe(0)

        yield* add(grantOf("second"))
        admin.saw(grantOf("second").pin, NodeKey.hostNameOf(old))
        expect(admin.unrecorded()).toHaveLength(1)
        expect((yield* Effect.flip(retirement.retire(replacedKeyId)))._tag).toBe("DekNeeded")
        yield* retirement.retire(replacedKeyId, { locksOutClients: true })
        expect(admin.unrecorded(), "the state would refuse it each time").toEqual([])
        expect(yield* connecting(old), "nobody can connect so any more").toBe(0)
        expect(yield* connecting("ab".repeat(32) as Pin), "nor with the key of others").toBe(0)
      }).pipe(Effect.provide(nodeAt(directory)))
    })
)

it.effect(
  "retiring the DEK of a replaced cluster key is refused if the cluster has not recorded which cluster key a client uses",
  () =>
    Effect.gen(function* () {
      yield* Effect.all([ready, enableStorage, add(grantOf("app"))])
      const { keyId, replacedKeyId } = yield* (yield* EncryptionAdmin).rotateDek({
        purpose: "storage"
      })
      yield* (yield* AccessAdmin).renewKey(keyId)
      expect(yield* Effect.flip((yield* KeyRetirement).retire(replacedKeyId))).toMatchObject({
        places: [{ clients: ["app"], isUnrecorded: true }]
      })
    }).pipe(
      Effect.provide(memoryNode({ disk: new MemoryDisk(), level: Level.fingerprintTracking - 1 }))
    )
)

it.effect(
  "`renewKey` fails with DekUnknown if it is given a raft data key instead of a storage data key",
  () =>
    Effect.gen(function* () {
      yield* Effect.all([ready, enableStorage])
      const { id } = (yield* status).keys.find(({ purpose }) => purpose === "raft")!
      expect((yield* Effect.flip((yield* AccessAdmin).renewKey(id)))._tag).toBe("DekUnknown")
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
)

it.effect(
  "opening the client port to everyone is refused if a client has a grant, even a grant that is added during the request",
  () =>
    Effect.gen(function* () {
      yield* Effect.all([ready, enableStorage, add(grantOf("app"))])
      const { open, remove } = yield* AccessAdmin
      expect(yield* Effect.flip(open)).toMatchObject({ reason: "clientsLeft" })

      yield* remove("app")
      const coordinator = yield* Coordinator
      const { changeAccess } = coordinator
      const grantFirst: typeof changeAccess = (command, options) =>
        Effect.andThen(
          changeAccess({ _tag: "GrantAccess", grant: grantOf("late") }, options),
          changeAccess(command, options)
        )
      Object.assign(coordinator, { changeAccess: grantFirst })
      expect(yield* Effect.flip(open)).toMatchObject({ reason: "clientsLeft" })
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
)
