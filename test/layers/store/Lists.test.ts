/** Lists equal a sorted map in every format of a state file. The contract covers the other stores. */

import { it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import { KvStore, NodeName, Sealog } from "../../../src/index.ts"
import * as KvLists from "../../contracts/KvLists.ts"
import { heldAt, kek } from "../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

it.live.each(["no checksums", "checksums", "sealed names"])(
  "paged range reads return the stored keys in ascending and descending order from an LMDB file in the format: %s",
  (format) =>
    Effect.gen(function* () {
      const directory = `${yield* temporaryDirectory}/data`
      const beginSealed = format === "sealed names"
      const node = Sealog.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed }).pipe(
        Layer.provide([
          kek(),
          heldAt(format === "no checksums" ? Level.rowChecksums - 1 : undefined),
          Layer.succeed(References.MinimumLogLevel, "None")
        ])
      )
      const model = yield* KvStore.use((store) => KvLists.fill(store, 1_000)).pipe(
        Effect.provide(node)
      )
      // After a restart, the keys come from the file instead of the changes in memory.
      yield* Effect.provide(
        KvStore.use((store) => KvLists.check(store, model, 48)),
        node
      )
    })
)
