/**
 * SPEC §9: on every member, a range returns what it would return without the cache.
 *
 * Three members take random steps. After each step, their ranges must equal their own reads of the disk, and
 * a plain map. Each planted bug must break that.
 */
import { expect, it, vi } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type { LeaseId, StateGeneration } from "../../../src/domain/Ids.ts"
import { ListedRows } from "../../../src/domain/replication/apply/ListedRows.ts"
import { type Change, Changes, isRemoval } from "../../../src/domain/storage/Changes.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import { Telemetry } from "../../../src/services/base/Telemetry.ts"
import { EncryptionAdmin } from "../../../src/services/encryption/EncryptionAdmin.ts"
import { Purger } from "../../../src/services/encryption/Purger.ts"
import { Scrub } from "../../../src/services/encryption/Scrub.ts"
import { LogCompaction } from "../../../src/services/replication/LogCompaction.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { KvStore, type RangeOptions, type RangePage } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import {
  elected,
  type FrontServices,
  founders,
  inTime,
  until
} from "../../support/FrontedCluster.ts"
import { cutOver, enableStorage, orderRewrite, text } from "../../support/NodeCalls.ts"
import { seedCount } from "../../support/SeedCount.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import type { NodeServices } from "../../support/TestCluster.ts"

const hourMillis = 3_600_000
const keys = ["a", "a/1", "a/2", "a/3", "b", "b/1", "b/2", "c", "c/1", "d"]

class RangeDiffers extends Error {}

const linesOf = ({ entries }: RangePage): ReadonlyArray<string> =>
  entries.map(({ key, value }) => `${Buffer.from(key)}=${Buffer.from(value)}`)

function requireEqual(actual: unknown, expected: unknown, place: string): void {
  const [one, other] = [actual, expected].map((each) =>
    JSON.stringify(each, (_, field) => (field?.type === "Buffer" ? field.data : field))
  )
  if (one !== other) throw new RangeDiffers(`${place}: ${one} instead of ${other}`)
}

const setUp = Effect.fnUntraced(function* (seed: number) {
  const clock = { offsetMillis: 2_400 * hourMillis }
  const settings = { compactionTailEntries: 1 }
  const fronted = yield* elected({ seed, settings, clockOffsetOf: () => clock.offsetMillis })
  const { cluster } = fronted
  const leader = Effect.map(
    until(() => cluster.readyLeader() !== undefined),
    () => cluster.readyLeader()!
  )
  const atLeader = <A, E>(work: Effect.Effect<A, E, FrontServices | NodeServices>) =>
    Effect.flatMap(leader, (name) =>
      inTime(fronted.at(name, Effect.provideContext(work, cluster.services(name))))
    )
  const caughtUp = Effect.flatMap(leader, (name) =>
    until(() =>
      founders.every(
        (other) => cluster.applier(other).position.index >= cluster.applier(name).position.index
      )
    )
  )
  const model = new Map<string, { readonly value: string; readonly ends?: "lease" | "deadline" }>()
  return { ...fronted, ...seededNumbers(seed), atLeader, caughtUp, clock, leader, model }
})

type Scene = Effect.Success<ReturnType<typeof setUp>>

function writesOf({ atLeader, below, clock, model }: Scene) {
  let [writeCount, leaseCount] = [0, 0]
  let lease: LeaseId | undefined
  const put = Effect.fnUntraced(function* (ends?: "lease" | "deadline") {
    const [key, value] = [keys[below(keys.length)]!, `value ${++writeCount}`]
    const pair = { key: text(key), value: text(value) }
    const expiry = { ttlMillis: hourMillis }
    const onSuccess = [
      ends === "deadline"
        ? ({ _tag: "ExpiringPut", ...pair, expiry } as const)
        : ({ _tag: "Put", ...pair, lease: ends && lease } as const)
    ]
    yield* atLeader(
      KvStore.use((store) => store.txnExpiring!({ compares: [], onSuccess, onFailure: [] }))
    )
    model.set(key, { value, ...(ends && { ends }) })
  })
  const end = (ends: "lease" | "deadline"): void => {
    for (const [key, entry] of model) if (entry.ends === ends) model.delete(key)
  }
  return {
    put,
    remove: Effect.fnUntraced(function* () {
      const key = [...model.keys()][below(model.size)] ?? "a"
      yield* atLeader(KvStore.use((store) => store.delete(text(key))))
      model.delete(key)
    }),
    putExpiring: () => put("deadline"),
    expire: Effect.fnUntraced(function* () {
      clock.offsetMillis += 2 * hourMillis
      yield* inTime(Effect.sleep(3_000))
      end("deadline")
    }),
    putLeased: Effect.fnUntraced(function* () {
      lease ??= `${++leaseCount}`.padStart(32, "0") as LeaseId
      const leaseId = lease
      yield* atLeader(Leases.use(({ grant }) => grant({ leaseId, ttlMillis: hourMillis })))
      yield* put("lease")
    }),
    revoke: Effect.fnUntraced(function* () {
      const leaseId = lease
      if (leaseId !== undefined) yield* atLeader(Leases.use(({ revoke }) => revoke(leaseId)))
      lease = undefined
      end("lease")
    })
  }
}

function proceduresOf(scene: Scene, writes: ReturnType<typeof writesOf>) {
  const { atLeader, below, cluster } = scene
  const follower = Effect.map(
    scene.leader,
    (leader) => founders.filter((name) => name !== leader)[below(2)]!
  )
  const scrub = Effect.fnUntraced(function* () {
    const name = yield* follower
    yield* scene.caughtUp
    yield* inTime(
      cluster.on(
        name,
        Scrub.use(({ run }) => run({ again: true }))
      )
    )
  })
  return {
    scrub,
    rotate: Effect.fnUntraced(function* () {
      yield* atLeader(EncryptionAdmin.use(({ rotateDek }) => rotateDek({ purpose: "storage" })))
      yield* atLeader(orderRewrite)
      yield* scrub()
    }),
    purge: Effect.fnUntraced(function* () {
      yield* atLeader(Purger.use(({ begin }) => begin(0)))
      yield* until(() => cluster.applier(cluster.leader()!).purge?.stage === "files")
    }),
    /** A member misses some writes while it holds rows, and then receives a snapshot. */
    snapshot: Effect.fnUntraced(function* () {
      const name = yield* follower
      const { fate } = cluster.network
      const id = cluster.memberId(name)
      const installed = cluster.disk(name).state
      cluster.network.fate = (sent) => (sent.to === id || sent.from === id ? [] : fate(sent))
      yield* Effect.all([writes.put(), writes.remove(), writes.put(), writes.put()])
      yield* atLeader(
        Effect.gen(function* () {
          yield* (yield* StateStore).flush
          yield* (yield* LogCompaction).forget(cluster.applier(cluster.leader()!).position.index)
        })
      )
      cluster.network.fate = fate
      yield* scene.caughtUp
      expect(cluster.disk(name).state === installed, "the state was replaced").toBe(false)
    })
  }
}

/** Returns how many rows the ranges of this member did not have to decrypt. */
const check = Effect.fnUntraced(function* (scene: Scene, name: string, place: string) {
  const { below, cluster, model } = scene
  const { range } = Context.get(cluster.services(name), KvStore)
  const { opens } = Context.get(cluster.services(name), Telemetry).counters
  const anyKey = () => text(keys[below(keys.length)]!)
  const spans = [
    Span.all,
    Span.of({ prefix: anyKey() }),
    Span.of({ from: anyKey(), until: anyKey() })
  ]
  let savedCount = 0
  for (const span of spans) {
    const options: RangeOptions = {
      span,
      limit: [1, 3, 100][below(3)]!,
      reverse: below(3) === 0,
      keysOnly: below(4) === 0,
      withExpiry: below(2) === 0,
      stale: true
    }
    const before = opens.storage
    const page = yield* range(options)
    savedCount += page.entries.length - (opens.storage - before)
    // An empty continuation skips no key, and a later page reads the disk.
    requireEqual(page, yield* range({ ...options, continuation: text("") }), place)
  }
  const expected = [...model.keys()].sort().map((key) => `${key}=${model.get(key)!.value}`)
  requireEqual(linesOf(yield* range({ span: Span.all, limit: 100, stale: true })), expected, place)
  return savedCount
})

const run = Effect.fnUntraced(function* (seed: number, plant: (scene: Scene) => void = () => {}) {
  const scene = yield* setUp(seed)
  const writes = writesOf(scene)
  // These rows stay in plaintext until a rewrite.
  yield* Effect.all([writes.put(), writes.put()])
  yield* scene.atLeader(Effect.andThen(enableStorage, cutOver))
  yield* Effect.all([writes.put(), writes.put(), writes.put()])
  plant(scene)
  const steps = Object.entries<() => Effect.Effect<void, unknown>>({
    ...writes,
    ...proceduresOf(scene, writes)
  })
  const remaining = [...steps, ...steps, ...Array(10).fill(["put", writes.put] as const)]
  let savedCount = 0
  while (remaining.length > 0) {
    const [title, step] = remaining.splice(scene.below(remaining.length), 1)[0]
    yield* step() as Effect.Effect<void, unknown>
    yield* scene.caughtUp
    for (const name of founders)
      savedCount += yield* check(scene, name, `seed ${seed}, ${name} after ${title}`)
  }
  return savedCount
}, Effect.scoped)

const seeds = Array.from({ length: seedCount({ few: 2, all: 10 }) }, (_, at) => at + 1)

it.effect.each(seeds)(
  "ranges equal the disk and a map under puts, deletes, expiry, leases, purges, rotations, snapshots and scrubs (seed %i)",
  (seed) => Effect.map(run(seed), (savedCount) => expect(savedCount).toBeGreaterThan(100))
)

/** Hides some changes of each commit from the cache. */
const overlooks = (isHidden: (change: Change, isNew: boolean) => boolean) => () => {
  const { observe } = ListedRows.prototype
  vi.spyOn(ListedRows.prototype, "observe").mockImplementation(function (
    this: ListedRows,
    changes
  ) {
    const seen = new Changes()
    changes.forEach((table, key, change) => {
      const isNew = (Reflect.get(this, "slots") as Map<string, unknown>).get(key) === undefined
      if (!isHidden(change, isNew)) seen.set(table, key, change)
    })
    return observe.call(this, seen)
  })
}

const bugs: Record<string, (scene: Scene) => void> = {
  "an overwrite": overlooks((change, isNew) => !isRemoval(change) && !isNew),
  "a new key": overlooks((_, isNew) => isNew),
  "a delete": overlooks(isRemoval),
  "an installed snapshot": ({ cluster }) => {
    for (const name of founders) {
      const generation = () => 0 as StateGeneration
      Object.assign(Context.get(cluster.services(name), StateStore), { generation })
    }
  }
}

it.effect.each(Object.keys(bugs))("the model catches a cache that overlooks %s", (bug) =>
  Effect.gen(function* () {
    yield* Effect.addFinalizer(() => Effect.sync(() => vi.restoreAllMocks()))
    const outcome = yield* Effect.catchDefect(run(1, bugs[bug]), Effect.succeed)
    expect(outcome).toBeInstanceOf(RangeDiffers)
  })
)
