/**
 * Run under strace: one part of the life of a node, with clients that write at once. Every
 * acknowledgement is a line in the file of marks, so that the trace shows it among the writes and syncs.
 *
 * The parts, in order: phases 0 and 1 in a directory that does not exist yet; the cutover, then killed
 * while clients write; phase 2 on what the kill has left, and killed again; phase 2, closed in good
 * order. So one opening finds a state that was flushed, and two replay the log. In the last two both files
 * are written anew while clients write (SPEC §18).
 *
 * `node RunProcess.ts <directory> <marks file> <seed> <writes of a client> <part>`
 */
import { spawn } from "node:child_process"
import { openSync, writeSync } from "node:fs"
import { crc32 } from "node:zlib"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as StateRenewal from "../../src/layers/cleanup/StateRenewal.ts"
import * as Patience from "../../src/layers/front/Patience.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import { Opening } from "../../src/services/admission/Opening.ts"
import { RaftEngine } from "../../src/services/engine/RaftEngine.ts"
import { KvStore } from "../../src/services/requests/KvStore.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { cutOver, enableStorage, ready } from "../support/NodeCalls.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as Mark from "./Mark.ts"
import * as PowerLossNode from "./Node.ts"

const [directory, marksFile, seed, writesPerClient, part] = process.argv.slice(2)
const clientCount = 8
/** Few, so that they are overwritten and deleted. */
const keyCount = 60
const smallBytes = 600
const largeBytes = 65_536
const largeShare = 0.08
const deleteShare = 0.2
/** Of the writes behind which somebody waits for the state, which else is written now and then. */
const flushedShare = 0.3
/** In some runs, at once: more than one entry, one run of entries and one commit of the state hold. */
const burstCount = 96
const hasBurst = Number(seed) % 4 === 0

type Services = Layer.Success<ReturnType<typeof PowerLossNode.layer>>

const numbers = seededNumbers(4 * Number(seed) + Number(part))
const marksDescriptor = openSync(marksFile!, "a")
const mark = (line: Mark.Mark) =>
  Effect.sync(() => {
    writeSync(marksDescriptor, Mark.encode(line))
  })

const valueOf = (size: number): Buffer => {
  const bytes = Buffer.allocUnsafeSlow(size)
  for (let at = 0; at < size; at++) bytes[at] = numbers.below(256)
  return bytes
}

const keyOf = (number: number) => `key-${number}`

const put = Effect.fnUntraced(function* (key: string, size: number) {
  const store = yield* KvStore
  const patience = yield* Patience.make
  const value = valueOf(size)
  const { revision } = yield* patience.duringCutover(store.put(Buffer.from(key), value))
  yield* mark({ _tag: "Put", key, digest: crc32(value), revision })
})

const write = Effect.suspend(() =>
  numbers.next() < flushedShare
    ? Effect.andThen(
        change,
        Effect.flatMap(StateStore, ({ flush }) => flush)
      )
    : change
)

const change = Effect.gen(function* () {
  const key = keyOf(numbers.below(keyCount))
  if (numbers.next() >= deleteShare) {
    return yield* put(key, numbers.below(numbers.next() < largeShare ? largeBytes : smallBytes))
  }
  const store = yield* KvStore
  const patience = yield* Patience.make
  const answer = yield* patience.duringCutover(store.delete(Buffer.from(key)))
  yield* mark({ _tag: "Deleted", key, ...answer })
})

const times = <A, E, R>(count: number, effect: Effect.Effect<A, E, R>) =>
  Effect.forEach(Array.from({ length: count }), () => effect, { discard: true })

const client = times(Number(writesPerClient), write)
const clients = Effect.all(
  Array.from({ length: clientCount }, () => client),
  { concurrency: "unbounded", discard: true }
)

/** The administrator comes when the clients are busy. */
const whileClientsWrite = <A, E, R>(change: Effect.Effect<A, E, R>) =>
  Effect.all([clients, Effect.andThen(times(2, write), change)], {
    concurrency: "unbounded",
    discard: true
  })

const enable = Effect.flatMap(enableStorage, ({ index }) =>
  mark({ _tag: "StorageEnvelope", index })
)
const cut = Effect.flatMap(cutOver, ({ cutoverIndex: index }) => mark({ _tag: "CutOver", index }))

const opened = Effect.gen(function* () {
  yield* ready
  const { bootCount, clusterId } = yield* Opening
  const { term } = (yield* RaftEngine).status()
  yield* mark({ _tag: "Opened", bootCount, clusterId, term })
})

const burst = Effect.forEach(
  Array.from({ length: hasBurst ? burstCount : 0 }, (_, number) => keyOf(number % keyCount)),
  (key) => put(key, largeBytes),
  { concurrency: "unbounded", discard: true }
)

/** Both files are written anew. The log keeps its entries, against which images are held. */
const scrub = Effect.andThen(
  StateRenewal.renew(groupId),
  Effect.flatMap(RaftLogStore, ({ writeAnew }) => writeAnew)
)

/**
 * Stops the process, then kills it once every thread has been stopped for a while.
 *
 * A thread that is killed when it has just entered a call may have made it or not, and the trace does not
 * show which: then the next part of the run would go on from another disk than the images.
 */
const killer = `
kill -STOP $0
for look in 1 2 3 4 5; do
  while cat /proc/$0/task/*/stat | sed 's/.*) //' | grep -qv '^[tT]'; do sleep 0.01; done
  sleep 0.02
done
kill -KILL $0`

/** The others go on writing when it comes. */
const kill = Effect.callback<never>(() => {
  spawn("sh", ["-c", killer, String(process.pid)], { detached: true, stdio: "ignore" })
})

const parts = [
  () => Effect.all([client, whileClientsWrite(enable), clients]),
  () => Effect.all([client, whileClientsWrite(cut), whileClientsWrite(kill)]),
  () => Effect.all([clients, burst, whileClientsWrite(scrub), whileClientsWrite(kill)]),
  () => whileClientsWrite(scrub)
]

const life: Effect.Effect<unknown, unknown, Services> = parts[Number(part)]!()
await mark({ _tag: "Opening" }).pipe(
  Effect.andThen(Effect.provide(Effect.andThen(opened, life), PowerLossNode.layer(directory!))),
  Effect.runPromise
)
