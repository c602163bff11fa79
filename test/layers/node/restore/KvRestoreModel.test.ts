/**
 * `restoreKeys` against a map, while seeded writers act between its calls and its writes fail at random.
 *
 * The store cuts most of its pages short, so that they end at other keys than the snapshot's pages do.
 */
import { afterAll, assert, beforeAll, expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import type { LeaseId } from "../../../../src/domain/Ids.ts"
import { LeaderLost, NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as KeyDifference from "../../../../src/domain/replication/snapshot/KeyDifference.ts"
import * as ExpiringWrites from "../../../../src/layers/base/calls/ExpiringWrites.ts"
import { limits } from "../../../../src/layers/node/restore/KvRestorePage.ts"
import type { ExpiringTxnOptions } from "../../../../src/services/store/KvStore.ts"
import { backedUpStore, type Store, textOf } from "../../../support/BackedUpStore.ts"
import { text } from "../../../support/NodeCalls.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

interface Content {
  readonly value: string
  readonly expiresAt?: number | undefined
  readonly lease?: LeaseId | undefined
}

const keys = Array.from({ length: 300 }, (_, at) => `k/${1_000 + at}`)
const leaseId = "31".repeat(16) as LeaseId
const tomorrow = Effect.runSync(Clock.currentTimeMillis) + 86_400_000
const lifetimes = [
  {},
  {},
  {},
  {},
  { expiresAt: tomorrow },
  { expiresAt: tomorrow + 1 },
  { lease: leaseId }
]

// The keys fill two pages of the snapshot, and the first page can need two transactions.
const { rowsMax } = limits
beforeAll(() => void Object.assign(limits, { rowsMax: 220 }))
afterAll(() => void Object.assign(limits, { rowsMax }))

const formOf = (content: Content | undefined): string =>
  `${content?.value} ${content?.expiresAt} ${content?.lease ?? null}`

/** The state of a key that no writer touches during the restore. */
function expectedOf(saved: Content | undefined, live: Content | undefined, overwrite: boolean) {
  if (formOf(saved) === formOf(live)) return undefined
  if (saved === undefined) return "added"
  if (saved.lease !== undefined || live?.lease !== undefined) return "leased"
  if (live === undefined) return "restored"
  return overwrite ? "replaced" : "changed"
}

type Bug = (txn: ExpiringTxnOptions) => ExpiringTxnOptions

const makeWorld = Effect.fnUntraced(function* (seed: number) {
  const { below } = seededNumbers(seed)
  const node = yield* backedUpStore()
  yield* node.leases.grant({ leaseId, ttlMillis: 3_600_000 })
  const model = new Map<string, Content>()
  /** Puts or deletes each key, and returns the keys that have changed. */
  const change = Effect.fnUntraced(function* (names: ReadonlyArray<string>, deletePercent: number) {
    const changed: Array<string> = []
    const onSuccess = [...new Set(names)].map((name) => {
      if (below(100) < deletePercent) {
        if (model.delete(name)) changed.push(name)
        return { _tag: "Delete", key: text(name) } as const
      }
      const content = { value: `v${below(3)}`, ...lifetimes[below(lifetimes.length)] }
      model.set(name, content)
      changed.push(name)
      return ExpiringWrites.putOf(text(name), text(content.value), content)
    })
    yield* Effect.orDie(ExpiringWrites.txn(node.store, { compares: [], onSuccess, onFailure: [] }))
    return changed
  })
  const changeAll = (deletePercent: number) =>
    Effect.forEach([0, 100, 200], (at) => change(keys.slice(at, at + 100), deletePercent))
  yield* changeAll(10)
  const [from, saved] = [yield* node.save, new Map(model)]
  yield* changeAll(50)
  return { below, change, from, model, node, saved }
})

type World = Effect.Success<ReturnType<typeof makeWorld>>

/** Wraps the store. `applied` lists the restore's puts, and `violations` those that the model forbids. */
function disturbed({ below, change, model, node, saved }: World, overwrite: boolean, bug: Bug) {
  const [touched, sinceStart] = [new Set<string>(), new Set<string>()]
  let hasStarted = false
  const [applied, violations] = [new Set<string>(), [] as Array<string>]
  const interfere = Effect.fnUntraced(function* (near: ReadonlyArray<string>) {
    const names = [
      keys[below(keys.length)]!,
      ...(below(4) === 0 ? [near[below(near.length)]!] : [])
    ]
    for (const name of yield* change(names, 25)) {
      touched.add(name)
      if (hasStarted) sinceStart.add(name)
    }
  })
  // The model must see concurrent transactions in the same order as the store.
  const oneAtATime = Semaphore.makeUnsafe(1).withPermits(1)
  const txn = Effect.fnUntraced(function* (options: ExpiringTxnOptions) {
    const names = options.onSuccess.map(({ key }) => textOf(key))
    yield* interfere(names)
    const fate = below(60)
    if (fate === 0) return yield* new NotLeader({ leader: undefined })
    if (fate === 1) return yield* new LeaderLost({ leader: 1, cause: "before the write" })
    const done = yield* Effect.orDie(ExpiringWrites.txn(node.store, bug(options)))
    for (const name of done.succeeded ? names : []) {
      const [content, live] = [saved.get(name), model.get(name)]
      const mayReplace = overwrite && !sinceStart.has(name) && live?.lease === undefined
      if (!content || content.lease || (live && !mayReplace)) violations.push(name)
      model.set(name, content!)
      applied.add(name)
    }
    return fate === 2 ? yield* new LeaderLost({ leader: 1, cause: "after the write" }) : done
  }, oneAtATime)
  const store: Store = {
    ...node.store,
    txn,
    txnExpiring: txn,
    range: (options) =>
      Effect.andThen(interfere(keys), () => {
        hasStarted = true
        return node.store.range(below(3) === 0 ? options : { ...options, limit: 1 + below(80) })
      })
  }
  return { applied, store, touched, violations }
}

const play = Effect.fnUntraced(function* (seed: number, bug: Bug = (txn) => txn) {
  const world = yield* makeWorld(seed)
  const { from, model, node, saved } = world
  const overwrite = seed % 2 === 0
  const options = { from, keys: { prefix: "k/" }, overwrite }
  const before = new Map(model)
  const { applied, store, touched, violations } = disturbed(world, overwrite, bug)
  const { differences, outcome } = yield* node.restore(options, store)
  expect(violations, "puts that discard a write").toEqual([])

  const names = differences.map(({ key }) => textOf(key))
  expect(names).toEqual([...new Set(names)].sort())
  const states = new Map(differences.map(({ state }, at) => [names[at]!, state]))
  const namesIn = (...some: ReadonlyArray<string>) =>
    names.filter((name) => some.includes(states.get(name)!))
  const confirmed = [...applied].filter((name) => states.get(name) !== "unknown").sort()
  expect(namesIn("restored", "replaced")).toEqual(confirmed)
  expect(namesIn("conflict").filter((name) => !touched.has(name))).toEqual([])
  const stop = Result.isFailure(outcome) ? outcome.failure : undefined
  if (stop !== undefined && stop._tag !== "RestoreStopped") {
    expect([stop._tag, applied.size]).toEqual(["NotLeader", 0])
  } else {
    const { same: _, ...counts } = stop?.counts ?? Result.getOrThrow(outcome)
    for (const [state, count] of Object.entries(counts))
      expect(count, state).toBe(namesIn(state).length)
  }
  for (const name of stop ? [] : keys.filter((key) => !touched.has(key)))
    expect(states.get(name), name).toBe(expectedOf(saved.get(name), before.get(name), overwrite))

  // A second run, without writers, finishes the work.
  for (const name of keys) {
    const state = expectedOf(saved.get(name), model.get(name), overwrite)
    if (state === "restored" || state === "replaced") model.set(name, saved.get(name)!)
  }
  assert(Result.isSuccess((yield* node.restore(options)).outcome))
  const stored = (yield* node.page).entries.map(
    ({ expiresAt, key, lease, value }) =>
      `${textOf(key)} ${formOf({ value: textOf(value), expiresAt, lease: lease ?? undefined })}`
  )
  expect(stored).toEqual([...model].map(([name, content]) => `${name} ${formOf(content)}`).sort())
  return [...states.values()]
}, Effect.scoped)

const seeds = Array.from({ length: 20 }, (_, at) => at + 1)

it.live("a restore under writers and failures loses no write, and its counts are true", () =>
  Effect.gen(function* () {
    const seen = new Set<string>(["missing", "expired", "damaged", "same"])
    for (const seed of seeds) {
      const states = yield* Effect.tapCause(play(seed), () => Effect.logError(`seed ${seed}`))
      for (const state of states) seen.add(state)
    }
    expect([...seen].sort()).toEqual(Object.keys(KeyDifference.none).sort())
  })
)

it.live.each(["Exists", "Revision"])("the model catches a restore without its %s compares", (tag) =>
  Effect.gen(function* () {
    const bug: Bug = (txn) => ({
      ...txn,
      compares: txn.compares.filter(({ _tag }) => _tag !== tag)
    })
    const exit = yield* Effect.exit(Effect.forEach(seeds, (seed) => play(seed, bug)))
    expect(String(exit)).toContain("puts that discard a write")
  })
)
