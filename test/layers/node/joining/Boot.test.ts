/**
 * SPEC §3, §6: the identity, the boot count and the epochs of a data directory are durable before they are
 * used. Unknown nodes cannot grow a node's record of its peers without limit.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as TestClock from "effect/testing/TestClock"
import type {
  ClusterId,
  GroupId,
  Incarnation,
  KeyId,
  LocalEpoch,
  MemberId,
  NodeName,
  OpeningId
} from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as LocalRecord from "../../../../src/domain/replication/log/LocalRecord.ts"
import { DataDirectoryFailure } from "../../../../src/domain/storage/Errors.ts"
import * as AdmissionAlone from "../../../../src/layers/node/joining/AdmissionAlone.ts"
import * as BootLive from "../../../../src/layers/node/joining/BootLive.ts"
import * as LogEnvironmentMemory from "../../../../src/layers/storage/LogEnvironmentMemory.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Admission } from "../../../../src/services/node/Admission.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { PeerBoots } from "../../../../src/services/node/PeerBoots.ts"
import { PeerKeys } from "../../../../src/services/storage/PeerKeys.ts"
import { csprng } from "../../../support/MemoryNode.ts"
import { identityOf as identityOfNode } from "../../../support/NodeIdentities.ts"

const groupId = 0 as GroupId
const key = (id: number) => id as KeyId

interface Options {
  readonly seed?: number
  readonly nodeName?: string
}

/** Returns a fresh layer, so each use is a separate opening. */
const opened = (disk: MemoryDisk, { nodeName = "n1", seed = 1 }: Options = {}) =>
  BootLive.layer({ nodeName: nodeName as NodeName }).pipe(
    Layer.provide(AdmissionAlone.layer()),
    Layer.provide([LogEnvironmentMemory.layer({ disk, groupId }), csprng(seed)])
  )

/** Opens the disk, uses the opening, closes it. */
const during = <A, E>(
  disk: MemoryDisk,
  options: Options,
  use: (opening: Boot["Service"]) => Effect.Effect<A, E>
) => Effect.flatMap(Boot, use).pipe(Effect.provide(opened(disk, options)))

const identityOf = ({ clusterId, incarnation, groupId, memberId }: Boot["Service"]) => ({
  clusterId,
  incarnation,
  groupId,
  memberId
})

/** Reads the durable record directly from the disk. */
const localOf = (disk: MemoryDisk) =>
  Result.getOrThrow(LocalRecord.decode(groupId, disk.local ?? Buffer.of()))

const withEpoch = (disk: MemoryDisk, keyId: KeyId, epoch: number) => {
  const epochs = new Map([[keyId, epoch as LocalEpoch]])
  disk.local = LocalRecord.encode({ ...localOf(disk), epochs })
}

describe("the node identity that is stored in a data directory (SPEC §3)", () => {
  it.effect("is created once, and stays the same at later starts", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const first = yield* during(disk, { seed: 1 }, (opening) =>
        Effect.succeed(identityOf(opening))
      )
      const second = yield* during(disk, { seed: 2 }, (opening) =>
        Effect.succeed(identityOf(opening))
      )
      expect(second).toEqual(first)
      expect(first.clusterId).toMatch(/^[0-9a-f]{32}$/)
      expect(first.incarnation).toMatch(/^[0-9a-f]{32}$/)
      expect(first.incarnation).not.toBe(first.clusterId)
      const other = yield* during(new MemoryDisk(), { seed: 3 }, (opening) =>
        Effect.succeed(identityOf(opening))
      )
      expect(other.clusterId).not.toBe(first.clusterId)
      expect(other.incarnation).not.toBe(first.incarnation)
    })
  )

  it.effect("records the node's admission only after the pins of its peers are stored", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const pins = new Map([[1 as MemberId, identityOfNode(1).pin]])
      const admitted = { clusterId: "c".repeat(32) as ClusterId, memberId: 2 as MemberId }
      const admission = Layer.succeed(Admission, {
        admit: () => Effect.succeed({ ...admitted, founding: undefined, pins })
      })
      const opening = (keep: PeerKeys["Service"]["admit"]) =>
        BootLive.layer({ nodeName: "n2" as NodeName }).pipe(
          Layer.provide(admission),
          Layer.provide([LogEnvironmentMemory.layer({ disk, groupId }), csprng(1)]),
          Layer.provide(
            Layer.mock(PeerKeys, { told: () => new Map(), vouchers: () => [], admit: keep })
          )
        )
      const failure = new DataDirectoryFailure({ directory: "d", operation: "w", cause: "full" })
      const fails = Effect.provide(
        Boot,
        opening(() => Effect.fail(failure))
      )
      expect(yield* Effect.flip(fails)).toBe(failure)
      expect(localOf(disk).admitted).toBeUndefined()
      const kept: Array<unknown> = []
      const keeps = opening((told) => Effect.sync(() => void kept.push(told)))
      expect(yield* Effect.provide(Boot, keeps)).toMatchObject(admitted)
      expect(kept).toEqual([pins])
    })
  )

  it.effect("makes a start under another node name fail, and stays unchanged", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* during(disk, {}, () => Effect.void)
      const before = disk.local
      const error = yield* Effect.flip(during(disk, { nodeName: "n2" }, () => Effect.void))
      expect(error).toMatchObject({ _tag: "DirectoryOfAnotherNode", expected: "n2", found: "n1" })
      expect(disk.local).toBe(before)
      yield* during(disk, {}, ({ bootCount }) =>
        Effect.sync(() => expect(bootCount, "a refusal is no opening").toBe(2))
      )
    })
  )

  it.effect("fails the start with RecordCorrupted, and is not recreated, if it is damaged", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* during(disk, {}, () => Effect.void)
      const intact = disk.local!
      for (const at of [0, 20, intact.length - 1]) {
        const damaged = Buffer.from(intact)
        damaged[at]! ^= 1
        disk.local = damaged
        const error = yield* Effect.flip(during(disk, {}, () => Effect.void))
        expect(error).toMatchObject({ _tag: "RecordCorrupted", record: "local" })
        expect(disk.local).toBe(damaged)
      }
      disk.local = intact.subarray(0, 10)
      const error = yield* Effect.flip(during(disk, {}, () => Effect.void))
      expect(error).toMatchObject({ _tag: "RecordCorrupted", record: "local" })
    })
  )
})

describe("the boot count (SPEC §3)", () => {
  it.effect("goes up by one at each start of the node, and each start gets a unique id", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const ids = new Set<string>()
      for (let count = 1; count <= 5; count++) {
        yield* during(disk, { seed: count }, ({ bootCount, openingId }) =>
          Effect.sync(() => {
            expect(bootCount).toBe(count)
            expect(localOf(disk).bootCount).toBe(count)
            expect(openingId).toMatch(/^[0-9a-f]{32}$/)
            ids.add(openingId)
          })
        )
      }
      expect(ids.size).toBe(5)
    })
  )

  it.effect("is incremented on disk before the Boot service becomes available", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* during(disk, {}, () => Effect.void)
      disk.logWriteMillis = 10
      let isBuilt = false
      const opening = yield* Effect.forkChild(
        during(disk, { seed: 2 }, ({ bootCount }) =>
          Effect.sync(() => {
            isBuilt = true
            return bootCount
          })
        )
      )
      yield* TestClock.adjust(4)
      expect([isBuilt, localOf(disk).bootCount]).toEqual([false, 1])
      yield* TestClock.adjust(4)
      expect([isBuilt, localOf(disk).bootCount]).toEqual([false, 2])
      yield* TestClock.adjust(4)
      expect(yield* Fiber.join(opening)).toBe(2)
    })
  )

  it.effect("fails the start if it cannot be written", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* during(disk, {}, () => Effect.void)
      disk.nextLogFault = new Error("EIO")
      const error = yield* Effect.flip(during(disk, {}, () => Effect.void))
      expect(error).toMatchObject({ _tag: "LogWriteFailure" })
      expect(localOf(disk).bootCount).toBe(1)
    })
  )
})

describe("the local epochs of a node (SPEC §6)", () => {
  it.effect("go up once per start and per data key, and are durable before they are returned", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      for (let boot = 1; boot <= 3; boot++) {
        yield* during(disk, { seed: boot }, ({ currentEpoch, epochFor }) =>
          Effect.gen(function* () {
            expect(currentEpoch(key(5))).toBeUndefined()
            expect(yield* epochFor(key(5))).toBe(boot)
            expect(localOf(disk).epochs.get(key(5))).toBe(boot)
            expect(yield* epochFor(key(5))).toBe(boot)
            expect(currentEpoch(key(5))).toBe(boot)
            if (boot === 2) expect(yield* epochFor(key(9))).toBe(1)
          })
        )
      }
      expect(localOf(disk).epochs).toEqual(
        new Map([
          [5, 3],
          [9, 1]
        ])
      )
    })
  )

  it.effect(
    "are incremented and written only once if several callers request the epoch of one DEK concurrently",
    () =>
      Effect.gen(function* () {
        const disk = new MemoryDisk()
        yield* during(disk, {}, ({ epochFor }) =>
          Effect.gen(function* () {
            disk.logWriteMillis = 10
            const before = disk.journal.length
            const requests = Array.from({ length: 8 }, () => epochFor(key(5)))
            const fibre = yield* Effect.forkChild(
              Effect.all(requests, { concurrency: "unbounded" })
            )
            yield* TestClock.adjust(1000)
            expect(yield* Fiber.join(fibre)).toEqual(Array.from({ length: 8 }, () => 1))
            expect(disk.journal.length - before).toBe(1)
          })
        )
      })
  )

  it.effect(
    "are returned only once they are on disk, and are still stored if the caller is interrupted during the write",
    () =>
      Effect.gen(function* () {
        const disk = new MemoryDisk()
        yield* during(disk, {}, ({ currentEpoch, epochFor }) =>
          Effect.gen(function* () {
            disk.logWriteMillis = 10
            const first = yield* Effect.forkChild(epochFor(key(5)), { startImmediately: true })
            yield* TestClock.adjust(4)
            expect(currentEpoch(key(5))).toBeUndefined()
            expect(first.pollUnsafe()).toBeUndefined()
            const interrupted = yield* Effect.forkChild(Fiber.interrupt(first))
            yield* TestClock.adjust(10)
            yield* Fiber.join(interrupted)
            expect(localOf(disk).epochs.get(key(5))).toBe(1)
            expect(yield* epochFor(key(5))).toBe(1)
          })
        )
      })
  )

  it.effect("are not returned if writing them to disk fails: the caller gets LogWriteFailure", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* during(disk, {}, ({ currentEpoch, epochFor }) =>
        Effect.gen(function* () {
          disk.nextLogFault = new Error("EIO")
          expect(yield* Effect.flip(epochFor(key(5)))).toMatchObject({ _tag: "LogWriteFailure" })
          expect(currentEpoch(key(5))).toBeUndefined()
          expect(localOf(disk).epochs.size).toBe(0)
        })
      )
    })
  )

  it.effect("fail with LocalEpochExhausted after 65535, instead of wrapping around to 0", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      yield* during(disk, {}, () => Effect.void)
      withEpoch(disk, key(5), Limits.localEpochMax - 1)
      yield* during(disk, {}, ({ epochFor }) =>
        Effect.gen(function* () {
          expect(yield* epochFor(key(5))).toBe(65535)
          expect(yield* epochFor(key(5))).toBe(65535)
        })
      )
      yield* during(disk, {}, ({ currentEpoch, epochFor }) =>
        Effect.gen(function* () {
          const before = disk.local
          const error = yield* Effect.flip(epochFor(key(5)))
          expect(error).toMatchObject({ _tag: "LocalEpochExhausted", keyId: 5 })
          expect(currentEpoch(key(5))).toBeUndefined()
          expect(disk.local).toBe(before)
          expect(yield* epochFor(key(6)), "another key has epochs of its own").toBe(1)
        })
      )
    })
  )
})

describe("the boot counts that peers report to a node (SPEC §3)", () => {
  const incarnation = (number: number) => number.toString(16).padStart(32, "0") as Incarnation
  const greetingFrom = (number: number, memberId: number) => ({
    incarnation: incarnation(number),
    memberId: memberId as MemberId,
    seen: { bootCount: 1, openingId: "c".repeat(32) as OpeningId }
  })
  const members = { incarnations: new Set([1, 2].map(incarnation)), nextMemberId: 3 as MemberId }
  const remembering = (disk: MemoryDisk, seed: number, heardOnes: ReadonlyArray<number>) =>
    Effect.gen(function* () {
      const openings = yield* PeerBoots
      openings.know(members)
      return yield* Effect.forEach(heardOnes, (number) =>
        Effect.result(openings.remember(greetingFrom(number, number < 3 ? number : 99)))
      )
    }).pipe(Effect.provide(opened(disk, { seed })))

  it.effect("are recorded for a limited number of non-members, and always for members", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const many = Array.from({ length: 1000 }, (_, at) => at + 10)
      yield* remembering(disk, 1, [1])
      const results = yield* remembering(disk, 2, many)
      expect(results.filter(Result.isSuccess)).toHaveLength(Limits.strangersMax)
      expect(results.at(-1)).toMatchObject({ failure: { _tag: "PeerOpeningsFull" } })
      const [member] = yield* remembering(disk, 3, [2, ...many.map((number) => number + 5000)])
      expect(Result.isSuccess(member!)).toBe(true)
      const { peers } = localOf(disk)
      expect(peers.size).toBe(Limits.strangersMax + 2)
      expect([peers.has(incarnation(1)), peers.has(incarnation(2))]).toEqual([true, true])
    })
  )
})
