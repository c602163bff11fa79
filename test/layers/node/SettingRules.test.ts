/** Settings and options that a node cannot use are rejected by name, with a typed error. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { mebibyte } from "../../../src/domain/Limits.ts"
import { SpaceBudget } from "../../../src/domain/replication/engine/SpaceBudget.ts"
import {
  defaultSettings,
  KekProviderNone,
  KvStore,
  MemoryDisk,
  NodeName,
  Sealog
} from "../../../src/index.ts"
import { LogLines } from "../../support/LogLines.ts"

/** The setting that is rejected, or "written" if the node works. */
const outcomeOf = (options: object, lines = new LogLines()) => {
  const node = Sealog.layerKvMemory({
    disk: new MemoryDisk(),
    nodeName: NodeName.make("n1"),
    ...options
  })
  return Effect.flatMap(KvStore, (store) => store.put(Buffer.from("k"), Buffer.from("v"))).pipe(
    Effect.as("written"),
    Effect.provide(Layer.provide(node, [KekProviderNone.layer, Logger.layer([lines.logger])])),
    Effect.catchTag("SettingRefused", ({ setting }) => Effect.succeed(setting))
  )
}

it.effect("a node rejects a negative number, NaN, a string and null for every setting", () =>
  Effect.gen(function* () {
    for (const name of Object.keys(defaultSettings)) {
      for (const value of [-0.5, Number.NaN, "5", null]) {
        expect(yield* outcomeOf({ settings: { [name]: value } })).toBe(name)
      }
    }
  })
)

it.effect(
  "a node rejects a setting that is zero, unknown, of the wrong type or in conflict with another setting",
  () =>
    Effect.gen(function* () {
      const cases = {
        settings: null,
        nonsense: { nonsense: 1 },
        tick: { tick: null },
        tickMillis: { tickMillis: 0 },
        pendingCountMax: { pendingCountMax: 0 },
        readTimeoutMillis: { readTimeoutMillis: Number.POSITIVE_INFINITY },
        electionTicks: { heartbeatTicks: 10 },
        peerBackoffMillis: { peerBackoff: "1 second" },
        "peerBackoffMillis.max": { peerBackoff: { min: 2, max: 1 } },
        "answerBytesMax.connection": { answerBytesMax: { connection: 1, node: 1 } },
        "answerBytesMax.node": { answerBytesMax: { connection: 8 * mebibyte, node: 1 } },
        freeBytesHalt: { freeBytesHalt: 1 },
        batchBytesMax: { batchBytesMax: 8 * mebibyte },
        batchCountMax: { batchCountMax: 1e6, pendingCountMax: 1e6 }
      }
      for (const [name, settings] of Object.entries(cases)) {
        expect(yield* outcomeOf({ settings })).toBe(name)
      }
    })
)

it.effect(
  "a node accepts the smallest `freeBytesMin` that SpaceBudget allows, and rejects one byte less",
  () =>
    Effect.gen(function* () {
      const freeBytesMin = 144 * mebibyte + 32_768
      expect(yield* outcomeOf({ settings: { freeBytesMin } })).toBe("written")
      const settings = { ...defaultSettings, freeBytesMin: freeBytesMin - 1 }
      expect(yield* outcomeOf({ settings })).toBe("freeBytesMin")
      expect(() => new SpaceBudget(settings, () => 0)).toThrow(/still fit/)
    })
)

it.effect(
  "a node accepts a fractional `tickMillis`, an infinite `keySealsMax`, and a `compactionTailEntries` of zero",
  () =>
    Effect.gen(function* () {
      const settings = {
        tickMillis: 100 / 3,
        keySealsMax: Number.POSITIVE_INFINITY,
        compactionTailEntries: 0
      }
      expect(yield* outcomeOf({ settings })).toBe("written")
    })
)

it.effect(
  "a node rejects an invalid `nodeName`, `beginSealed` or `routineLogLevel`, and warns of an unknown option",
  () =>
    Effect.gen(function* () {
      expect(yield* outcomeOf({ nodeName: "a b" })).toBe("nodeName")
      expect(yield* outcomeOf({ beginSealed: "false" })).toBe("beginSealed")
      expect(yield* outcomeOf({ routineLogLevel: "info" })).toBe("routineLogLevel")
      const lines = new LogLines()
      expect(yield* outcomeOf({ beginsealed: true }, lines)).toBe("written")
      expect(lines.all[0]?.message).toContain("unknown options: beginsealed")
    })
)
