/**
 * SPEC §9: without the KEK, a copy of a member's data directory grants no access. Neither does a copy of the
 * member's key from before the cluster was encrypted.
 */

import { createPrivateKey } from "node:crypto"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as NodeKey from "../../src/domain/replication/peer/NodeKey.ts"
import * as RpcConnection from "../../src/layers/base/wire/Connection.ts"
import * as MemberRequests from "../support/MemberRequests.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, fresh, sealog, stop } from "../support/ProcessSealog.ts"

/** Connects to a member as n3 with this key and reads a value. */
const readAs = Effect.fnUntraced(function* (
  identity: MemberRequests.Identity,
  by: Parameters<typeof MemberRequests.connected>[1]
) {
  const rpc = yield* MemberRequests.connected(identity, by)
  const addressee = { clusterId: identity.clusterId, memberId: by.toId } as never
  const { found } = yield* rpc.ask((node) =>
    RpcConnection.marked(addressee, node.KvGet({ key: Buffer.from("secret"), stale: true }))
  )
  return Buffer.from(found!.value).toString()
}, Effect.scoped)

describe("the data directory of a member, without the KEK", () => {
  it.live(
    "does not reveal the member's private TLS key, and peers refuse a key that was stolen before encryption was enabled",
    () =>
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(3)
        const [first, second, third] = all as [
          ProcessCluster.Place,
          ProcessCluster.Place,
          ProcessCluster.Place
        ]
        const { kekFile } = yield* fresh
        const { flags, nodes } = yield* ProcessCluster.founded(
          all,
          () => ["--kek-file", kekFile],
          inPlaintext
        )
        const operator = ["--endpoint", join(first.directory, "SOCKET")]
        const runOk = (...line: ReadonlyArray<string>) =>
          Effect.map(sealog(...line, ...operator), (result) =>
            assert.strictEqual(result.code, 0, result.stderr)
          )
        const keyFile = join(third.directory, "NODE-KEY")
        const stolen = createPrivateKey(readFileSync(keyFile))
        const identity = yield* MemberRequests.identityOf(third)
        yield* runOk("kv", "put", "secret", "the value")
        const ask = readAs(identity, { from: third, privateKey: stolen, to: second, toId: 2 })
        assert.strictEqual(yield* ProcessCluster.get(second, "secret"), "the value")
        // The key works before encryption, which shows that the later refusals are meaningful.
        assert.strictEqual(yield* ask, "the value")

        yield* runOk("encryption", "enable-storage-envelope")
        assert.propertyVal(yield* Effect.flip(ask), "reason", "otherKey")
        const sealed = readFileSync(keyFile)
        assert.throws(() => createPrivateKey(sealed))
        assert.isFalse(sealed.includes(NodeKey.seedOf(stolen)))

        yield* stop(nodes[2]!, "SIGTERM")
        const nodeWithoutKek = yield* ProcessCluster.startAt(third, flags)
        assertRefused(yield* nodeWithoutKek.end, /KEK/)
        assert.isTrue(sealed.equals(readFileSync(keyFile)), "it is not replaced")
        yield* ProcessCluster.serveAt(third, [...flags, "--kek-file", kekFile])
        yield* runOk("kv", "put", "secret", "another one")
        assert.strictEqual(yield* ProcessCluster.get(third, "secret"), "another one")
      })
  )
})
