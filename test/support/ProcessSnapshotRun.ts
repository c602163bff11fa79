/**
 * One side of the snapshot benchmark, run as a process with a small heap. It fills a store, sends its
 * snapshot through a local socket, or receives and installs a snapshot. Prints one line of JSON.
 */
import { readFileSync } from "node:fs"
import { connect, createServer, type Socket } from "node:net"
import { performance } from "node:perf_hooks"
import * as NodeStream from "@effect/platform-node/NodeStream"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import * as SnapshotInstall from "../../src/layers/replication/engine/SnapshotInstall.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { fill, identity, openSource, stateAt } from "./SnapshotStates.ts"
import { storesIn } from "./SnapshotStores.ts"

export const valueBytes = 8 * 1024

/** The resources that a process used. Memory is in bytes. */
export interface Report {
  readonly role: string
  readonly bytes: number
  readonly millis: number
  /** The peak of the JavaScript heap plus the buffers outside it. */
  readonly heapPeak: number
  /** The growth of that memory since the first piece, measured after collections. Needs `--expose-gc`. */
  readonly heldGrowth: number | undefined
  /** The peak of all resident memory. `anonymousPeak` excludes the mapped file. */
  readonly residentPeak: number
  readonly anonymousPeak: number
}

const anonymousBytes = (): number => {
  const match = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync("/proc/self/status", "utf8"))
  return Number(match?.[1] ?? 0) * 1024
}

const heapBytes = (): number => {
  const { arrayBuffers, heapUsed } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** Counts the bytes transferred and samples the memory at every piece. */
class Meter {
  private readonly role: string
  private bytes = 0
  private heapPeak = 0
  private heldBefore: number | undefined = undefined
  private heldGrowth: number | undefined = undefined
  private nextCollection = 0
  private anonymousPeak = 0
  private startedAt = 0

  constructor(role: string) {
    this.role = role
  }

  passed(piece: Uint8Array): void {
    if (this.bytes === 0) this.startedAt = performance.now()
    this.bytes += piece.length
    this.heapPeak = Math.max(this.heapPeak, heapBytes())
    this.collect()
    this.anonymousPeak = Math.max(this.anonymousPeak, anonymousBytes())
  }

  /** Collects garbage every 4 MiB, if the process runs with `--expose-gc`. */
  private collect(): void {
    if (globalThis.gc === undefined || this.bytes < this.nextCollection) return
    this.nextCollection += 4 * 1024 ** 2
    globalThis.gc()
    this.heldBefore ??= heapBytes()
    this.heldGrowth = Math.max(this.heldGrowth ?? 0, heapBytes() - this.heldBefore)
  }

  report(): Report {
    const { anonymousPeak, bytes, heapPeak, heldGrowth, role } = this
    const millis = performance.now() - this.startedAt
    const residentPeak = process.resourceUsage().maxRSS * 1024
    return { role, bytes, millis, heapPeak, heldGrowth, residentPeak, anonymousPeak }
  }
}

const printJson = (line: unknown) =>
  Effect.sync(() => void process.stdout.write(`${JSON.stringify(line)}\n`))

const write = (socket: Socket, piece: Uint8Array) =>
  Effect.callback<void, Error>((resume) => {
    socket.write(piece, (error) =>
      resume(error === undefined || error === null ? Effect.void : Effect.fail(error))
    )
  })

const send = (address: string) =>
  Effect.gen(function* () {
    const meter = new Meter("sender")
    const source = yield* openSource
    const socket = yield* Effect.acquireRelease(
      Effect.sync(() => connect(address)),
      (open) => Effect.sync(() => open.end())
    )
    yield* Stream.runForEach(source!.bytes, (piece) => {
      meter.passed(piece)
      return write(socket, piece)
    })
    yield* printJson(meter.report())
  }).pipe(Effect.scoped)

const receive = (address: string) =>
  Effect.gen(function* () {
    const meter = new Meter("receiver")
    const socket = yield* Effect.callback<Socket>((resume) => {
      const server = createServer((accepted) => {
        server.close()
        resume(Effect.succeed(accepted))
      })
      server.listen(address, () => process.stdout.write("listening\n"))
    })
    const bytes = NodeStream.fromReadable<Uint8Array, Error>({
      evaluate: () => socket,
      onError: (cause) => new Error("the socket failed", { cause })
    })
    const metered = Stream.map(bytes, (piece) => {
      meter.passed(piece)
      return piece
    })
    const received = yield* SnapshotInstall.receive(identity, metered)
    yield* SnapshotInstall.install(received)
    yield* printJson(meter.report())
  }).pipe(Effect.scoped)

/** Prints the number of values in the store. */
const count = Effect.gen(function* () {
  const { reader } = yield* StateStore
  let from: Uint8Array | undefined
  let rows = 0
  for (;;) {
    const page = reader.range("kv", { from, limit: 512 })
    const last = page.at(-1)
    if (last === undefined) break
    rows += page.length
    from = Buffer.concat([last.key, Buffer.of(0)])
  }
  yield* printJson({ rows })
})

const [role, directory, argument] = process.argv.slice(2) as [string, string, string]

const program = {
  fill: () =>
    fill(stateAt(9, 3), { count: (Number(argument) * 1024 ** 2) / valueBytes, valueBytes }),
  send: () => send(argument),
  receive: () => receive(argument),
  count: () => count
}[role as "fill" | "send" | "receive" | "count"]

if (program !== undefined) {
  await Effect.runPromise(program().pipe(Effect.provide(storesIn(directory))))
}
