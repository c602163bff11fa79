/** SPEC §4: the name of a slot never makes the data keys unreadable. */
import { expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import {
  EncryptionAdmin,
  KeyEncryptionKey,
  Kv,
  MemoryDisk,
  NodeName,
  Sealog
} from "../../../../src/index.ts"
import { kek } from "../../../support/MemoryNode.ts"

it.live.each(["", "new kek", "production-kek-2027-january"])(
  "an embedded node refuses a slot named '%s', and starts again",
  (name) =>
    Effect.gen(function* () {
      const options = { disk: new MemoryDisk(), nodeName: NodeName.make("n1"), beginSealed: true }
      const onNode = Effect.provide(Layer.provide(Sealog.layerKvMemory(options), kek()))
      const publicKey = new KeyEncryptionKey(new Uint8Array(32).fill(1)).slotKey
      const add = EncryptionAdmin.use((admin) => admin.addSlot({ name, kind: "node", publicKey }))
      const outcome = yield* onNode(Effect.andThen(Kv.put("a", "1"), Effect.exit(add)))
      expect(yield* onNode(Kv.getText("a"))).toBe("1")
      expect(outcome._tag === "Failure" && Cause.pretty(outcome.cause)).toContain(
        "1 to 24 characters"
      )
    })
)
