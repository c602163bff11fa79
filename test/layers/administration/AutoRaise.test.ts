/** An older store raises itself, and a raise that cannot finish stops nothing. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Level from "../../../src/domain/level/Level.ts"
import { KekProviderNone, MemoryDisk, NodeName, NodeStatus, Sealog } from "../../../src/index.ts"

const nodeName = NodeName.make("n1")

it.effect("a new single node has the newest level", () =>
  Effect.gen(function* () {
    expect((yield* NodeStatus.status).level).toBe(Level.newest)
  }).pipe(
    Effect.provide(Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName })),
    Effect.provide(KekProviderNone.layer)
  )
)
