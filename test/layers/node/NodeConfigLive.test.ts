/** Settings as an embedder passes them: as numbers, as durations, and from the configuration. */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Config from "effect/Config"
import * as ConfigProvider from "effect/ConfigProvider"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Result from "effect/Result"
import * as TestClock from "effect/testing/TestClock"
import { onTestFinished } from "vitest"
import {
  defaultSettings,
  KvStore,
  MemoryDisk,
  NodeName,
  type NodeSettingsInput,
  NodeStatus,
  Replica,
  Sealog,
  StateMachine
} from "../../../src/index.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { kek } from "../../support/MemoryNode.ts"
import { text } from "../../support/NodeCalls.ts"

const quiet = Layer.succeed(References.MinimumLogLevel, "None")

const read = (settings: NodeSettingsInput) => {
  const result = NodeConfigLive.inMillis(settings)
  return Result.isSuccess(result)
    ? result.success
    : `${result.failure.setting} ${result.failure.reason}`
}

describe("a node's settings", () => {
  it("accept a duration or a number of milliseconds", () => {
    expect(read({ proposalTimeoutMillis: 2_000, pendingCountMax: 5 })).toEqual({
      proposalTimeoutMillis: 2_000,
      pendingCountMax: 5
    })
    expect(
      read({ proposalTimeout: "2 seconds", readTimeout: Duration.minutes(1), tick: 50 })
    ).toEqual({ proposalTimeoutMillis: 2_000, readTimeoutMillis: 60_000, tickMillis: 50 })
    expect(read({ peerBackoff: { min: "1 second", max: { minutes: 1 } } })).toEqual({
      peerBackoffMillis: { min: 1_000, max: 60_000 }
    })
    expect(read({ readTimeout: "1500 micros" })).toEqual({ readTimeoutMillis: 2 })
  })

  it("accept a duration under the name without `Millis`, for every setting whose name ends in `Millis`", () => {
    const times = Object.keys(defaultSettings).filter((name) => name.endsWith("Millis"))
    expect(times.length).toBeGreaterThan(10)
    for (const name of times) {
      const [given, millis] =
        name === "peerBackoffMillis"
          ? [
              { min: "7 millis", max: 8 },
              { min: 7, max: 8 }
            ]
          : ["7 millis", 7]
      expect(read({ [name.slice(0, -"Millis".length)]: given })).toEqual({ [name]: millis })
    }
  })

  it("refuse an infinite, non-positive or invalid duration, and name the setting", () => {
    expect(read({ proposalTimeout: "Infinity" })).toBe("proposalTimeout infinite")
    expect(read({ proposalTimeout: "-2 seconds" })).toBe("proposalTimeout notPositive")
    expect(read({ tick: 0 })).toBe("tick notPositive")
    expect(read({ tick: "-Infinity" })).toBe("tick notPositive")
    expect(read({ peerBackoff: { min: 1, max: Number.POSITIVE_INFINITY } })).toBe(
      "peerBackoff infinite"
    )
    expect(read({ readTimeout: "soon" as "1 second" })).toBe("readTimeout noDuration")
  })

  it("may be given both as a duration and in milliseconds only if the two values agree", () => {
    expect(read({ readTimeout: "1 second", readTimeoutMillis: 1_000 })).toEqual({
      readTimeoutMillis: 1_000
    })
    expect(read({ readTimeoutMillis: 1_001, readTimeout: "1 second" })).toBe(
      "readTimeout givenTwice"
    )
    const peerBackoff = { max: 2, min: 1 }
    expect(read({ peerBackoff, peerBackoffMillis: peerBackoff })).toEqual({
      peerBackoffMillis: peerBackoff
    })
    expect(read({ peerBackoff, peerBackoffMillis: { min: 1, max: 3 } })).toBe(
      "peerBackoff givenTwice"
    )
  })

  it("keep their defaults if they are passed as `undefined`", () => {
    const nothing = { readTimeout: undefined, pendingCountMax: undefined }
    expect(read(nothing as unknown as NodeSettingsInput)).toEqual({})
  })
})

describe("a node", () => {
  const disk = new MemoryDisk()
  const node = (settings: NodeSettingsInput) =>
    Sealog.layerKvMemory({ disk, nodeName: NodeName.make("n1"), settings }).pipe(
      Layer.provide([kek(), quiet])
    )

  it.effect("times out a write after the duration in `proposalTimeout`", () =>
    Effect.gen(function* () {
      const store = yield* KvStore
      yield* store.put(text("key"), text("1"))
      disk.logWriteMillis = 60_000
      const write = yield* Effect.forkChild(Effect.flip(store.put(text("key"), text("2"))), {
        startImmediately: true
      })
      yield* TestClock.adjust("1999 millis")
      expect(write.pollUnsafe()).toBeUndefined()
      yield* TestClock.adjust("1 millis")
      expect(yield* Fiber.join(write)).toMatchObject({ timeoutMillis: 2_000 })
      disk.logWriteMillis = 0
      yield* TestClock.adjust("60 seconds")
    }).pipe(Effect.provide(node({ proposalTimeout: "2 seconds" })))
  )

  it.effect("fails to start with SettingRefused if a setting is invalid", () =>
    Effect.gen(function* () {
      const start = Effect.provide(Effect.void, node({ proposalTimeout: "Infinity" }))
      const failure = yield* Effect.flip(start)
      expect(failure).toMatchObject({ _tag: "SettingRefused", setting: "proposalTimeout" })
      expect(failure.message).toMatch(/^the setting proposalTimeout is infinite/)
      expect(disk.isOpen).toBe(false)
    })
  )

  it.live(
    "reads its options from Effect's Config if it is built with `Sealog.layerKvConfig`",
    () => {
      const directory = mkdtempSync(join(tmpdir(), "sealog-config-"))
      onTestFinished(() => rmSync(directory, { recursive: true }))
      const options = {
        directory: Config.String("DATA"),
        nodeName: Config.schema(NodeName, "NAME"),
        settings: { proposalTimeout: Config.Duration("PATIENCE") }
      }
      const configured = Sealog.layerKvConfig(options).pipe(Layer.provide([kek(), quiet]))
      const nodeName = Effect.map(NodeStatus, (status) => status.read().nodeName)
      const under = (environment: Readonly<Record<string, string>>) =>
        Effect.provide(nodeName, configured).pipe(
          Effect.provideService(
            ConfigProvider.ConfigProvider,
            ConfigProvider.fromUnknown(environment)
          )
        )
      return Effect.gen(function* () {
        const variables = { DATA: join(directory, "node"), NAME: "n7", PATIENCE: "2 seconds" }
        expect(yield* under(variables)).toBe("n7")
        expect(yield* Effect.flip(under({ ...variables, NAME: "a b" }))).toMatchObject({
          _tag: "ConfigError"
        })
        expect(yield* Effect.flip(under({ ...variables, PATIENCE: "-1 seconds" }))).toMatchObject({
          _tag: "SettingRefused"
        })
      })
    }
  )

  it.live(
    "with a custom state machine reads its options from Effect's Config if it is built with `Sealog.layerConfig`",
    () => {
      const directory = mkdtempSync(join(tmpdir(), "sealog-config-"))
      onTestFinished(() => rmSync(directory, { recursive: true }))
      const echo = Layer.succeed(StateMachine, { apply: (bytes) => bytes, read: (bytes) => bytes })
      const node = Sealog.layerConfig(
        Config.succeed({ directory: join(directory, "node"), nodeName: NodeName.make("n1") })
      ).pipe(Layer.provide([echo, kek(), quiet]))
      return Effect.gen(function* () {
        const replica = yield* Replica
        expect(yield* replica.propose(text("said"))).toEqual(text("said"))
      }).pipe(Effect.provide(node))
    }
  )
})
