/** SPEC §8: an error about missing disk space or a missing key names the node that raised it. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as SchemaBinary from "effect/encoding/SchemaBinary"
import * as Schema from "effect/Schema"
import { NodeName } from "../../../src/domain/Ids.ts"
import { SpaceLow, TooManyProposals } from "../../../src/domain/replication/engine/Errors.ts"
import * as KekProviderNone from "../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { kek, memoryNode } from "../../support/MemoryNode.ts"
import { enableStorage, put, ready } from "../../support/NodeCalls.ts"

const { freeBytesHalt, freeBytesMin } = NodeConfigLive.defaults
const nodeName = "n7"

describe("an error of a node", () => {
  it.effect("includes the node's name if it reports a lack of disk space", () => {
    const disk = new MemoryDisk()
    return Effect.gen(function* () {
      yield* ready
      disk.freeBytes = freeBytesMin
      const refused = yield* Effect.flip(put("a", "1"))
      expect(refused).toMatchObject({ _tag: "SpaceLow", nodeName })
      expect(refused.message).toContain("disk space on node n7")
      disk.freeBytes = freeBytesHalt - 1
      const full = yield* Effect.flip(Effect.provide(Effect.void, memoryNode({ disk, nodeName })))
      expect(full).toMatchObject({ _tag: "DiskFullFailure", nodeName })
      expect(full.message).toContain("data directory of node n7")
    }).pipe(Effect.provide(memoryNode({ disk, nodeName })))
  })

  it.effect("includes the node's name if it reports a missing or wrong KEK", () => {
    const disk = new MemoryDisk()
    const start = (source: typeof KekProviderNone.layer) =>
      Effect.flip(Effect.provide(Effect.void, memoryNode({ disk, nodeName, kek: source })))
    return Effect.gen(function* () {
      const enabled = Effect.andThen(ready, enableStorage)
      yield* Effect.provide(enabled, memoryNode({ disk, nodeName }))
      const none = yield* start(KekProviderNone.layer)
      expect(none).toMatchObject({ _tag: "KekUnavailable", nodeName })
      expect(none.message).toContain("cannot load the key-encryption key of node n7")
      const mismatch = yield* start(kek(8))
      expect(mismatch).toMatchObject({ _tag: "KekMismatch", nodeName })
      expect(mismatch.message).toContain("key-encryption key of node n7 cannot decrypt")
    })
  })

  it("can be exchanged in both directions with earlier releases whose errors lack the field `nodeName`", () => {
    const fields = { freeBytes: Schema.Int, freeBytesMin: Schema.Int }
    // The error as an earlier release defines it.
    class Released extends Schema.TaggedError<Released>()("SpaceLow", fields) {}
    const [old, current] = [Released, SpaceLow].map((known) =>
      SchemaBinary.toCodec(Schema.Union([TooManyProposals, known]))
    )
    const between = (from: typeof old, until: typeof old, error: unknown) =>
      Schema.decodeUnknownSync(until!)(Schema.encodeUnknownSync(from!)(error))
    const known = { freeBytes: 1, freeBytesMin: 2 }
    const named = new SpaceLow({ ...known, nodeName: NodeName.make(nodeName) })
    expect(between(current, old, named)).toEqual(new Released(known))
    expect(between(old, current, new Released(known))).toEqual(new SpaceLow(known))
    expect(between(current, current, named)).toEqual(named)
  })
})
