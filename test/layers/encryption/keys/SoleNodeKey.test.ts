/** SPEC §18: a node without a peer port keeps a sealed node key readable when its KEK changes. */
import { dirname, join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import type { ClusterId, NodeName } from "../../../../src/domain/Ids.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as CsprngNode from "../../../../src/layers/node/CsprngNode.ts"
import * as Sealog from "../../../../src/layers/node/Sealog.ts"
import * as NodeIdentityFile from "../../../../src/layers/storage/NodeIdentityFile.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { KekProvider } from "../../../../src/services/encryption/KekProvider.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { fresh } from "../../../support/ProcessSealog.ts"

const kekOf = (byte: number) => new KeyEncryptionKey(new Uint8Array(32).fill(byte))

it.live(
  "a single node whose node key file is encrypted still starts after two changes of its KEK",
  () =>
    Effect.gen(function* () {
      const directory = join(dirname((yield* fresh).kekFile), "single")
      let byte = 1
      const kek = Layer.succeed(KekProvider, {
        source: "the test",
        load: Effect.sync(() => kekOf(byte))
      })
      const run = <A, E>(call: (admin: EncryptionAdmin["Service"]) => Effect.Effect<A, E>) =>
        Effect.provide(
          Effect.flatMap(EncryptionAdmin, call),
          Layer.provide(
            Sealog.layerKv({ directory, nodeName: "n1" as NodeName, beginSealed: false }),
            kek
          )
        )
      yield* run((admin) => admin.enableStorageEnvelope)
      const identity = NodeIdentityFile.layer({ directory }).pipe(
        Layer.provide(KeystoreLive.layer),
        Layer.provide([kek, CsprngNode.layer])
      )
      yield* Effect.flatMap(NodeIdentity, ({ sealing }) =>
        sealing!.seal("ab".repeat(16) as ClusterId, new Uint8Array())
      ).pipe(Effect.provide(identity))
      for (const [oldName, name] of [
        ["kek", "second"],
        ["second", "third"]
      ] as const) {
        yield* run((admin) =>
          admin.addSlot({ name, kind: "node", publicKey: kekOf(byte + 1).slotKey })
        )
        byte += 1
        yield* run((admin) => admin.removeSlots([oldName]))
      }
      assert.strictEqual((yield* run((admin) => admin.readStatus)).kek?.own, "third")
    })
)
