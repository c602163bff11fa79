/** `verifySnapshot`, as a program calls it. `SkipDamaged.test.ts` adds a snapshot with damaged values. */
import { readFileSync } from "node:fs"
import { expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import {
  KekProvider,
  KekProviderNone,
  runProcedure,
  type VerifySnapshotOptions,
  verifySnapshot
} from "../../../../src/index.ts"
import { backedUpStore } from "../../../support/BackedUpStore.ts"
import { kek } from "../../../support/MemoryNode.ts"

const saved = Effect.gen(function* () {
  const { save, store } = yield* backedUpStore()
  for (const key of "abc") yield* store.put(Buffer.from(key), Buffer.from("value"))
  const from = yield* save
  return { from, bytes: readFileSync(from) }
})

const verify = (options: VerifySnapshotOptions, provider: Layer.Layer<KekProvider> = kek()) =>
  Effect.provide(runProcedure(verifySnapshot(options)), provider)

it.live("counts the keys of a file or a stream, reports its progress, and loads the KEK once", () =>
  Effect.gen(function* () {
    const { bytes, from } = yield* saved
    const { load, source } = yield* Effect.provide(Effect.service(KekProvider), kek())
    let loadCount = 0
    const counted = Effect.tap(load, () => Effect.sync(() => loadCount++))
    const events = yield* Stream.runCollect(verifySnapshot({ from })).pipe(
      Effect.provideService(KekProvider, { source, load: counted })
    )
    const result = yield* verify({ from: Stream.make(bytes) })
    expect(result).toMatchObject({
      head: { revision: 3 },
      isAuthenticated: true,
      keyCount: 3,
      sealedCount: 3,
      dekCount: 2
    })
    expect(events.slice(-2)).toEqual([
      { _tag: "Read", readBytes: bytes.length, totalBytes: bytes.length },
      { _tag: "Done", result }
    ])
    expect(loadCount).toBe(1)
  })
)

it.live("fails for a backup that a restore would refuse", () =>
  Effect.gen(function* () {
    const { bytes, from } = yield* saved
    const changed = Buffer.from(bytes)
    changed[changed.length - 100]! ^= 1
    const fingerprint = "0".repeat(32)
    const failures = yield* Effect.forEach(
      [
        verify({ from: `${from}.missing` }),
        verify({ from: Stream.empty }),
        verify({ from: Stream.make(bytes.subarray(0, -1)) }),
        verify({ from: Stream.make(changed) }),
        verify({ from }, kek(9)),
        verify({ from }, KekProviderNone.layer),
        verify({ from, fingerprint }),
        verify({ from, fingerprint: "" })
      ],
      (attempt) => Effect.map(Effect.flip(attempt), ({ _tag }) => _tag)
    )
    expect(failures).toEqual([
      "SnapshotFileUnreadable",
      ...["SnapshotCorrupted", "SnapshotCorrupted", "SnapshotCorrupted"],
      ...["KekMismatch", "SnapshotKeyMissing"],
      ...["SnapshotNotAuthenticated", "SnapshotNotAuthenticated"]
    ])
    const allowed = yield* verify({ from, fingerprint, allowsUnauthenticated: true })
    expect(allowed).toMatchObject({ isAuthenticated: false, keyCount: 3 })

    for (const slip of [
      { fingerprnt: fingerprint },
      { allowsUnauthenticated: "no" },
      { from: 1 }
    ]) {
      const cause = yield* Effect.flip(Effect.sandbox(verify({ from, ...slip } as never)))
      expect(Cause.squash(cause)).toBeInstanceOf(TypeError)
    }
  })
)
