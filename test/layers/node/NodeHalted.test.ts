/**
 * A program learns from an error tag why its node has halted: a damaged sealed log entry, in memory and on
 * LMDB, or a failed write.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Result from "effect/Result"
import * as Runtime from "effect/Runtime"
import { onTestFinished } from "vitest"
import type { GroupId, LogIndex } from "../../../src/domain/Ids.ts"
import * as EntryRecord from "../../../src/domain/replication/log/EntryRecord.ts"
import {
  KvStore,
  MemoryDisk,
  NodeHalted,
  NodeName,
  type RaftUnwrapFailed,
  Replica,
  Sealog
} from "../../../src/index.ts"
import { untilHalted } from "../../../src/layers/node/UntilHalted.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage, get, put } from "../../support/NodeCalls.ts"
import * as StoppedDirectory from "../../support/StoppedDirectory.ts"

const nodeName = NodeName.make("n1")
const provided = Layer.merge(kek(), Layer.succeed(References.MinimumLogLevel, "None"))
const inMemory = (disk: MemoryDisk) =>
  Layer.provide(Sealog.layerKvMemory({ disk, nodeName, beginSealed: false }), provided)

const encrypt = Effect.andThen(enableStorage, cutOver)

const flipLastBit = (bytes: Uint8Array) => {
  const flipped = Buffer.from(bytes)
  flipped[flipped.length - 1]! ^= 1
  return flipped
}

/**
 * A disk that has lost its state after the marker, and whose last entry is a sealed put with a flipped bit.
 */
const damagedDisk = Effect.gen(function* () {
  const disk = new MemoryDisk()
  yield* Effect.provide(encrypt, inMemory(disk))
  disk.flush()
  yield* Effect.provide(put("a", "1"), inMemory(disk))
  disk.crash({ keptCommits: 0 })
  const index = Math.max(...disk.entries.keys()) as LogIndex
  const groupId = 0 as GroupId
  const entry = Result.getOrThrow(EntryRecord.decode(groupId, index, disk.entries.get(index)!))
  const data = flipLastBit(entry.data)
  disk.entries.set(index, EntryRecord.encode(groupId, { ...entry, data }))
  return { node: inMemory(disk), index }
})

/** The same damage in a data directory. */
const damagedDirectory = Effect.gen(function* () {
  const folder = mkdtempSync(join(tmpdir(), "sealog-halted-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const directory = join(folder, "node")
  const node = Layer.provide(Sealog.layerKv({ directory, nodeName, beginSealed: false }), provided)
  const { state } = StoppedDirectory.environments(directory)
  yield* Effect.provide(encrypt, node)
  yield* StoppedDirectory.replace(join(folder, "state"), state)
  yield* Effect.provide(put("a", "1"), node)
  yield* StoppedDirectory.replace(state, join(folder, "state"))
  let index = 0
  yield* StoppedDirectory.rewriteLastEntries(directory, 1, ([last]) => {
    index = last!.index
    return Effect.succeed([{ ...last!, data: flipLastBit(last!.data) }])
  })
  return { node, index }
})

describe("a sealed entry that cannot be decrypted", () => {
  const detailsOf = ({ index, reason }: RaftUnwrapFailed) => Effect.succeed({ index, reason })

  it.live.each([
    ["in memory", damagedDisk],
    ["on LMDB", damagedDirectory]
  ] as const)(
    "halts a node that runs %s, and the program can catch the error by its tag RaftUnwrapFailed",
    ([, damaged]) =>
      Effect.gen(function* () {
        const { index, node } = yield* damaged
        const expected = { index, reason: "tagMismatch" }
        const told = <A, E>(way: Effect.Effect<A, E, Sealog.Services | KvStore>) =>
          Effect.provide(way, node)

        const stopped = Effect.flatMap(Replica, (replica) => replica.stopped)
        expect(yield* told(Effect.catchTag(stopped, "RaftUnwrapFailed", detailsOf))).toEqual(
          expected
        )

        const halted = Effect.catchReason(
          Sealog.halted,
          "NodeHalted",
          "RaftUnwrapFailed",
          detailsOf
        )
        expect(yield* told(halted)).toEqual(expected)

        const program = untilHalted(get("a"))
        const caught = Effect.catchReason(program, "NodeHalted", "RaftUnwrapFailed", detailsOf)
        expect(yield* told(caught)).toEqual(expected)
        const unwrapped = Effect.unwrapReason(program, "NodeHalted")
        expect(yield* told(Effect.catchTag(unwrapped, "RaftUnwrapFailed", detailsOf))).toEqual(
          expected
        )

        const launched = Sealog.launch(node).pipe(
          Effect.catchReason("NodeHalted", "RaftUnwrapFailed", detailsOf)
        )
        expect(yield* launched).toEqual(expected)
      })
  )
})

describe("untilHalted", () => {
  const failing = Effect.fnUntraced(function* (disk: MemoryDisk) {
    const store = yield* KvStore
    disk.nextLogFault = new Error("EIO")
    yield* store.put(Buffer.from("a"), Buffer.from("1"))
  })

  it.live("fails with NodeHalted and exit code 70 if a write halts the node", () =>
    Effect.gen(function* () {
      const disk = new MemoryDisk()
      const program = failing(disk).pipe(untilHalted, Effect.provide(inMemory(disk)))
      const halted = yield* Effect.flip(program)
      expect(halted).toBeInstanceOf(NodeHalted)
      expect(halted).toMatchObject({ reason: { _tag: "LogWriteFailure" } })
      expect(Runtime.getErrorExitCode(halted)).toBe(70)
    })
  )

  it.live("returns the result or error of the wrapped effect if the node does not halt", () =>
    Effect.gen(function* () {
      const node = inMemory(new MemoryDisk())
      expect(yield* Effect.provide(untilHalted(Effect.succeed("done")), node)).toBe("done")
      const refused = Effect.flip(untilHalted(Effect.fail("a refusal of its own")))
      expect(yield* Effect.provide(refused, node)).toBe("a refusal of its own")
      const endless = yield* Effect.forkChild(Effect.provide(untilHalted(Effect.never), node))
      yield* Fiber.interrupt(endless)
      expect(endless.pollUnsafe()).toMatchObject({ _tag: "Failure" })
    })
  )
})

describe("the reason of a halt", () => {
  it("is NodeBug if the cause is an unrecognized error, and keeps that error's message", () => {
    const halted = new NodeHalted({ cause: new Error("never") })
    expect(halted.reason).toMatchObject({ _tag: "NodeBug", message: "never" })
    expect(halted.message).toBe("the node has halted: never")
    expect(new NodeHalted({ cause: { _tag: "toString" } }).reason._tag).toBe("NodeBug")
  })
})
