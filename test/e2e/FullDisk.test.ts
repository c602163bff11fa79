/**
 * SPEC §8: a real node runs on a private file system that is really full. The node refuses writes, serves
 * reads, and loses no acknowledged write. It never dies from a signal, which is how LMDB fails on a full
 * disk.
 */
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeSync
} from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { answered } from "../../scripts/processes/Asking.ts"
import { inPlaintext, serveArguments } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as Mount from "../support/Mount.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const { assertRefused, fresh, serve, stop } = Process
const { freeBytesHalt, freeBytesMin } = NodeConfigLive.defaults

const freeBytes = (path: string): number => {
  const { bavail, bsize } = statfsSync(path)
  return bavail * bsize
}

/** Grows a filler file until only `leftBytes` are free, or until the disk refuses more. */
const fillTo = (path: string, leftBytes: number): void => {
  const file = openSync(join(path, "filler"), "a")
  const chunk = Buffer.alloc(Limits.mebibyte)
  try {
    for (let excess = freeBytes(path) - leftBytes; excess > 0; ) {
      excess -= writeSync(file, chunk, 0, Math.min(excess, chunk.length))
    }
  } catch (error) {
    assert.propertyVal(error, "code", "ENOSPC")
  } finally {
    closeSync(file)
  }
}

const nextTurn = Effect.callback<void>((resume) => void setImmediate(() => resume(Effect.void)))

const unfill = (path: string): void => rmSync(join(path, "filler"))

/**
 * Takes a disk's free space below the mark for a halt, in one step. Retries if a write came in between. The
 * 28 MiB that remain hold the commits that have already passed their check.
 */
const shrink = Effect.fnUntraced(function* ({ path, remount }: Mount.Mounted) {
  for (;;) {
    const { bavail, blocks, bsize } = statfsSync(path)
    const complaint = yield* remount(`size=${(blocks - bavail) * bsize + 28 * Limits.mebibyte}`)
    if (complaint === undefined) return
  }
})

type Client = Effect.Success<ReturnType<typeof PlainClient.connect>>

/** Each writer puts its own keys, one at a time, until it is refused or disconnected. */
class Writers {
  /** The acknowledged writes. Each key is written only once. */
  readonly acknowledged = new Map<string, Buffer>()
  private readonly valueBytes: number
  private round = 0

  constructor({ valueBytes }: { readonly valueBytes: number }) {
    this.valueBytes = valueBytes
  }

  /** Starts the writers. The result reports the error that ended each writer. */
  run(client: Client, { count, atLeast = 0 }: { count: number; atLeast?: number }) {
    const round = this.round++
    const enough = Deferred.makeUnsafe<void>()
    const write = (writer: number) =>
      Effect.gen({ self: this }, function* () {
        for (let at = 0; ; at++) {
          const key = `${round}/${writer}/${at}`
          const value = Buffer.alloc(this.valueBytes, key)
          yield* client.put(key, value)
          this.acknowledged.set(key, value)
          if (this.acknowledged.size >= atLeast) yield* Deferred.succeed(enough, undefined)
        }
      }).pipe(Effect.flip)
    const writers = Array.from({ length: count }, (_, writer) => write(writer))
    return Effect.map(
      Effect.forkChild(Effect.all(writers, { concurrency: "unbounded" })),
      (fiber) => ({ enough: Deferred.await(enough), ended: Fiber.join(fiber) })
    )
  }

  readBack(client: Client) {
    return Effect.forEach(
      this.acknowledged,
      ([key, value]) =>
        Effect.map(client.get(key), (entry) => {
          assert.isTrue(entry !== undefined && value.equals(entry.value), `${key} is kept`)
        }),
      { concurrency: 16, discard: true }
    )
  }
}

const tagsOf = (errors: ReadonlyArray<{ readonly _tag: string }>) => [
  ...new Set(errors.map(({ _tag }) => _tag))
]

/** Prepares a node on its own disk, or returns the reason why no disk can be mounted. */
const onDisk = Effect.fnUntraced(function* (sizeMebibytes: number) {
  const mounted = yield* Mount.tmpfs({ sizeMebibytes })
  if (typeof mounted === "string") return mounted
  const { kekFile, nodeName } = yield* fresh
  return { ...mounted, options: { directory: join(mounted.path, "data"), kekFile, nodeName } }
})

describe("sealog serve on a disk that fills up", () => {
  it.live(
    "names `sealog compact` if its log holds the space, and then takes puts again",
    (context) =>
      Effect.gen(function* () {
        const disk = yield* onDisk(420)
        if (typeof disk === "string") return context.skip(`no tmpfs here, reason: ${disk}`)
        const node = yield* serve(disk.options)
        const client = yield* PlainClient.connect(node.endpoint)
        const sealog = (command: string) =>
          Process.sealog(command, "--endpoint", join(disk.options.directory, "SOCKET"))
        const save = client.put("document", Buffer.alloc(Limits.valueBytesMax))

        const refused = yield* Effect.flip(Effect.repeat(save, { times: 200 }))
        assert.match(refused.message, /not enough disk space.*its log holds.*`sealog compact`/)
        const { stderr, stdout } = yield* sealog("status")
        assert.match(stdout + stderr, /disk.*full.*sealog compact/s)
        assert.strictEqual((yield* sealog("compact")).code, 0)
        yield* save
      })
  )

  it.live("refuses writes but keeps serving reads, until there is space again", (context) =>
    Effect.gen(function* () {
      const disk = yield* onDisk(512)
      if (typeof disk === "string") return context.skip(`no tmpfs here, reason: ${disk}`)
      const { options, path } = disk
      const node = yield* serve({ ...options, launch: inPlaintext })
      const client = yield* PlainClient.connect(node.endpoint)
      const writers = new Writers({ valueBytes: 5000 })

      const running = yield* writers.run(client, { count: 16, atLeast: 200 })
      yield* running.enough
      fillTo(path, freeBytesMin - Limits.mebibyte)
      assert.deepStrictEqual(tagsOf(yield* running.ended), ["SpaceLow"])
      yield* writers.readBack(client)

      // Between the two free-space limits, admin requests still work. Below both, they are refused too.
      yield* client.call("EnableStorageEnvelope")
      yield* client.call("EnableRaftEnvelope")
      // The node then gets a new key, which it must announce in an entry that no client waits for.
      const keyFile = join(options.directory, "NODE-KEY")
      yield* answered(
        Effect.sync(() => (readFileSync(keyFile, "latin1").startsWith("-----") ? undefined : true))
      )
      fillTo(path, 0)
      assert.isBelow(freeBytes(path), Limits.mebibyte)
      const refused = yield* Effect.flip(client.put("k", "v"))
      assert.strictEqual(refused._tag, "SpaceLow")
      assert.match(refused.message, /not enough disk space on node a: .*free some disk space/)
      // The node checks for the new key once a second.
      yield* Effect.repeat(writers.readBack(client), { times: 40 })
      assert.strictEqual((yield* client.call("AdminStatus")).role, "Leader")

      // A node that restarts on the full disk is refused before it writes, and the dumps still work.
      unfill(path)
      yield* client.put("after", "there is room")
      yield* writers.readBack(client)
      assert.strictEqual((yield* stop(node, "SIGTERM")).code, 0)
      fillTo(path, freeBytesHalt - Limits.mebibyte)
      const { directory, kekFile, nodeName } = options
      const start = ["serve", "--data-dir", directory, "--listen", "127.0.0.1:0"]
      assertRefused(
        yield* Process.sealogProcess(...start, "--name", nodeName, "--kek-file", kekFile),
        /only \d+ bytes are free on the disk of the data directory.*free some space/
      )
      fillTo(path, Limits.mebibyte)
      const dump = yield* Process.sealogProcess(
        "sidecar",
        "dump",
        "--data-dir",
        directory,
        "--json"
      )
      assert.strictEqual(dump.code, 0, dump.stderr)

      unfill(path)
      const again = yield* serve(options)
      const reader = yield* PlainClient.connect(again.endpoint)
      yield* writers.readBack(reader)
      assert.strictEqual((yield* stop(again, "SIGTERM")).code, 0)
    })
  )

  it.live("refuses writes before they fill the disk beyond the free-space mark", (context) =>
    Effect.gen(function* () {
      const disk = yield* onDisk(320)
      if (typeof disk === "string") return context.skip(`no tmpfs here, reason: ${disk}`)
      const { options, path } = disk
      const node = yield* serve(options)
      const client = yield* PlainClient.connect(node.endpoint)
      for (const valueBytes of [64 * Limits.kibibyte, 100]) {
        const writers = new Writers({ valueBytes })
        const running = yield* writers.run(client, { count: 64 })
        assert.deepStrictEqual(tagsOf(yield* running.ended), ["SpaceLow"])
        // Applied entries may not have reached the state file yet when the write's promise resolves.
        assert.isAbove(freeBytes(path), freeBytesMin - 2 * Limits.stateWaitingBytesMax)
        yield* writers.readBack(client)
      }
      assert.strictEqual((yield* stop(node, "SIGKILL")).signal, "SIGKILL")
      const again = yield* serve(options)
      const reader = yield* PlainClient.connect(again.endpoint)
      assert.strictEqual((yield* Effect.flip(reader.put("k", Buffer.alloc(1))))._tag, "SpaceLow")
      assert.strictEqual((yield* stop(again, "SIGTERM")).code, 0)
    })
  )

  it.live(
    "starts and serves reads on a completely full disk once its ballast file is deleted",
    (context) =>
      Effect.gen(function* () {
        const disk = yield* onDisk(384)
        if (typeof disk === "string") return context.skip(`no tmpfs here, reason: ${disk}`)
        const { options, path } = disk
        const ballast = join(options.directory, "BALLAST")
        const ballastBytes = 64 * Limits.mebibyte
        const node = yield* serve({ ...options, ballastBytes })
        const client = yield* PlainClient.connect(node.endpoint)
        yield* client.put("k", "v")
        const isWhole = () => existsSync(ballast) && statSync(ballast).size === ballastBytes
        while (!isWhole()) yield* nextTurn
        assert.strictEqual((yield* stop(node, "SIGTERM")).code, 0)

        fillTo(path, 0)
        const refused = yield* Process.sealogProcess(...serveArguments(options))
        assertRefused(refused, /only 0 bytes are free .*\(DiskFullFailure\)/)
        rmSync(ballast)
        const again = yield* serve(options)
        const reader = yield* PlainClient.connect(again.endpoint)
        assert.strictEqual(Buffer.from((yield* reader.get("k"))!.value).toString(), "v")
        assert.strictEqual((yield* Effect.flip(reader.put("k", "w")))._tag, "SpaceLow")
        unfill(path)
        yield* reader.put("k", "w")
        assert.strictEqual((yield* stop(again, "SIGTERM")).code, 0)
      })
  )

  it.live(
    "refuses writes or halts with exit code 70 if the disk is suddenly full, and loses no acknowledged write",
    (context) =>
      Effect.gen(function* () {
        const disk = yield* onDisk(512)
        if (typeof disk === "string") return context.skip(`no tmpfs here, reason: ${disk}`)
        const { options } = disk
        const writers = new Writers({ valueBytes: 64 * Limits.kibibyte })
        for (let round = 0; round < 2; round++) {
          const node = yield* serve(options)
          const client = yield* PlainClient.connect(node.endpoint)
          const atLeast = writers.acknowledged.size + 100
          const running = yield* writers.run(client, { count: 64, atLeast })
          yield* running.enough
          yield* shrink(disk)
          const tags = tagsOf(yield* running.ended)
          if (tags.includes("SpaceLow") && tags.length === 1) {
            // Every admitted write had already reached the disk, so the node survives.
            assert.strictEqual((yield* client.call("AdminStatus")).role, "Leader")
            yield* stop(node, "SIGTERM")
          } else {
            const ended = yield* node.end
            assert.strictEqual(ended.signal, null, "LMDB has met a full disk")
            assert.strictEqual(ended.code, 70, ended.stderr)
            assert.match(
              ended.stderr,
              /halted: the (log|state) could not be written .*only \d+ bytes/,
              ended.stderr
            )
          }
          assert.isUndefined(yield* disk.remount("size=512m"))
        }
        const node = yield* serve(options)
        const client = yield* PlainClient.connect(node.endpoint)
        yield* client.put("k", "room again")
        yield* writers.readBack(client)
        assert.strictEqual((yield* stop(node, "SIGTERM")).code, 0)
      })
  )
})

describe("a cluster whose leader's disk fills up", () => {
  it.live("hands the leadership over, and accepts writes through every node", (context) =>
    Effect.gen(function* () {
      const places = yield* ProcessCluster.places(3)
      for (const { directory } of places) {
        mkdirSync(directory)
        const disk = yield* Mount.tmpfsAt(directory, { sizeMebibytes: 512 })
        if (typeof disk === "string") return context.skip(`no tmpfs here, reason: ${disk}`)
      }
      const nodes = yield* ProcessCluster.bootstrap(places)
      const clients = yield* Effect.forEach(nodes, ({ endpoint }) => PlainClient.connect(endpoint))
      yield* clients[0]!.put("before", "there is room")
      const statuses = yield* Effect.forEach(clients, (client) => client.call("AdminStatus"))
      const leader = statuses.findIndex(({ role }) => role === "Leader")
      const { place, said } = nodes[leader]!
      fillTo(place.directory, freeBytesMin - Limits.mebibyte)
      const logText = yield* said(/event=HandedOverForSpace .*/)
      assert.match(logText, /handed the leadership to another member/)
      for (const [at, client] of clients.entries()) {
        yield* client.put(`after-${at}`, "written all the same")
        assert.notStrictEqual(
          (yield* client.call("AdminStatus")).leader,
          statuses[leader]!.memberId
        )
      }
    })
  )
})
