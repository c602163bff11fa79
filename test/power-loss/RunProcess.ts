/**
 * Runs one part of a node's life under strace, with concurrent clients. Each acknowledgement is written to
 * the marks file, so that the trace orders it among the writes and syncs.
 *
 * The parts, in order:
 * 0. Phases 0 and 1, in a directory that does not exist yet. With an even seed, phase 1 begins before the
 *    first write, so the state file is sealed in place.
 * 1. The cutover, and then a kill while clients write.
 * 2. Phase 2 on what the kill left, and another kill.
 * 3. Phase 2, a rotation of the storage key, and a clean shutdown.
 *
 * So one restart finds a flushed state, and two replay the log. The last two parts also scrub both files
 * while clients write (SPEC §18). With an odd seed, the first scrub seals the names. One seed in four stays
 * at the first level until part 2, which raises it.
 *
 * `node RunProcess.ts <directory> <marks file> <seed> <writes per client> <part>`
 */

import { spawn } from "node:child_process"
import { openSync, writeSync } from "node:fs"
import { crc32 } from "node:zlib"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import { headerOf } from "../../src/domain/encryption/names/NameKeys.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as StateScrub from "../../src/layers/encryption/cleanup/StateScrub.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import * as RetryPolicies from "../../src/layers/server/forwarding/RetryPolicies.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { ClusterAdmin } from "../../src/services/membership/ClusterAdmin.ts"
import { Boot } from "../../src/services/node/Boot.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { cutOver, enableStorage, ready } from "../support/NodeCalls.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as SmallNameNodes from "../support/SmallNameNodes.ts"
import * as Mark from "./Mark.ts"
import * as PowerLossNode from "./Node.ts"

const [directory, marksFile, seed, writesPerClient, part] = process.argv.slice(2)
const clientCount = 8
/** There are few keys, so that they get overwritten and deleted. */
const keyCount = 60
const smallBytes = 600
const largeBytes = 65_536
const largeShare = 0.08
const deleteShare = 0.2
/** The fraction of writes that are followed by a flush of the state, which otherwise is only occasional. */
const flushedShare = 0.3
/** Some runs send this many large puts at once: more than fit in one entry, batch or commit of the state. */
const burstCount = 96
const hasBurst = Number(seed) % 4 === 0
const isSealedInPlace = Number(seed) % 2 === 0
const level = Number(seed) % 4 === 1 && Number(part) < 2 ? Level.first : undefined

SmallNameNodes.use({ nodeBytesMax: 128, sweepCount: 2 })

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

const keyOf = (number: number) => `${PowerLossNode.keyPrefix}${number}`

const put = Effect.fnUntraced(function* (key: string, size: number) {
  const store = yield* KvStore
  const patience = yield* RetryPolicies.make
  const value = valueOf(size)
  const { revision } = yield* patience.duringCutover(store.put(Buffer.from(key), value))
  yield* mark({ _tag: "Put", key, digest: crc32(value), revision })
})

const flush = Effect.flatMap(StateStore, (store) => store.flush)

const write = Effect.suspend(() =>
  numbers.next() < flushedShare ? Effect.andThen(change, flush) : change
)

const change = Effect.gen(function* () {
  const key = keyOf(numbers.below(keyCount))
  if (numbers.next() >= deleteShare) {
    return yield* put(key, numbers.below(numbers.next() < largeShare ? largeBytes : smallBytes))
  }
  const store = yield* KvStore
  const patience = yield* RetryPolicies.make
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

/** Runs `change` once the clients are busy writing. */
const whileClientsWrite = <A, E, R>(change: Effect.Effect<A, E, R>) =>
  Effect.all([clients, Effect.andThen(times(2, write), change)], {
    concurrency: "unbounded",
    discard: true
  })

const enable = Effect.flatMap(enableStorage, ({ index }) =>
  mark({ _tag: "StorageEnvelope", index })
)
const runCutover = Effect.flatMap(cutOver, ({ cutoverIndex: index }) =>
  mark({ _tag: "CutOver", index })
)

const during = <A, E, R>(step: Mark.Step, effect: Effect.Effect<A, E, R>) =>
  Effect.all([mark({ _tag: "Began", step }), effect, mark({ _tag: "Ended", step })])

const raiseLevel = Effect.flatMap(ClusterAdmin, (admin) => admin.raiseLevel)

/** The first flush gives the plaintext file its rows, so that a later write must seal it. */
const sealInPlace = Effect.all([flush, during("sealing", Effect.andThen(enable, flush))])

const hasNodesBesides = (keyId: number) =>
  Effect.flatMap(StateStore, ({ snapshot }) => snapshot).pipe(
    Effect.map(({ stored }) =>
      stored.range("names", {}).some(({ value }) => headerOf(value).keyId !== keyId)
    ),
    Effect.scoped
  )

/** Rotates the storage key, and writes until the sweep has resealed every node. */
const rotate = Effect.gen(function* () {
  const { keyId } = yield* (yield* EncryptionAdmin).rotateDek({ purpose: "storage" })
  yield* mark({ _tag: "Rotated", keyId })
  yield* mark({ _tag: "Began", step: "sweep" })
  while (yield* hasNodesBesides(keyId)) yield* Effect.andThen(change, flush)
  yield* mark({ _tag: "Ended", step: "sweep" })
})

const markOpened = Effect.gen(function* () {
  yield* ready
  const { bootCount, clusterId } = yield* Boot
  const { term } = (yield* RaftEngine).status()
  yield* mark({ _tag: "Opened", bootCount, clusterId, term })
})

const burst = Effect.forEach(
  Array.from({ length: hasBurst ? burstCount : 0 }, (_, number) => keyOf(number % keyCount)),
  (key) => put(key, largeBytes),
  { concurrency: "unbounded", discard: true }
)

/** Scrubs both files. The log keeps its entries, because the images are compared with them. */
const scrub = Effect.andThen(
  during("scrub", StateScrub.renew(groupId)),
  Effect.flatMap(RaftLogStore, ({ writeAnew }) => writeAnew)
)

/**
 * Stops the process, and kills it once every thread has been stopped for a while.
 *
 * If a thread is killed just as it enters a system call, the trace does not show whether the call took
 * effect. The next part of the run could then start from a disk that differs from the model.
 */
const killer = `
kill -STOP $0
for look in 1 2 3 4 5; do
  while cat /proc/$0/task/*/stat | sed 's/.*) //' | grep -qv '^[tT]'; do sleep 0.01; done
  sleep 0.02
done
kill -KILL $0`

/** Starts the killer. The other clients keep writing until it stops the process. */
const kill = Effect.callback<never>(() => {
  spawn("sh", ["-c", killer, String(process.pid)], { detached: true, stdio: "ignore" })
})

const parts = [
  () =>
    isSealedInPlace
      ? Effect.all([sealInPlace, client, during("sealedWrites", clients)])
      : Effect.all([client, whileClientsWrite(enable), clients]),
  () => Effect.all([client, whileClientsWrite(runCutover), whileClientsWrite(kill)]),
  () => Effect.all([clients, burst, raiseLevel, whileClientsWrite(scrub), whileClientsWrite(kill)]),
  () => Effect.all([during("sealedWrites", clients), rotate, whileClientsWrite(scrub)])
]

const life: Effect.Effect<unknown, unknown, Services> = parts[Number(part)]!()
await mark({ _tag: "Opening" }).pipe(
  Effect.andThen(
    Effect.provide(Effect.andThen(markOpened, life), PowerLossNode.layer(directory!, level))
  ),
  Effect.runPromise
)
