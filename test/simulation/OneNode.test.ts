/**
 * Runs a whole node (driver, coordinator, cutover, applier) under a simulated scheduler, clock and disk.
 *
 * While clients write and the node goes through the encryption phases, it is killed at moments that the seed
 * draws. A prefix of the unflushed state commits survives each kill. After each seed, the test checks that:
 * - no acknowledged write is lost;
 * - no entry above the marker is plaintext, and no entry at or below it is sealed;
 * - no nonce was used twice;
 * - a second run of the seed is identical.
 */

import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { describe, expect, it } from "vitest"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { Cutover } from "../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { Applier } from "../../src/services/replication/Applier.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { memoryNode } from "../support/MemoryNode.ts"
import { checkSealedLog } from "./SealedLogCheck.ts"
import { checkSealedState } from "./SealedStateCheck.ts"
import { Sim } from "./Sim.ts"

const lives = 4
const writersPerLife = 4

interface World {
  readonly sim: Sim
  readonly disk: MemoryDisk
  /** For each key: the last acknowledged value, and (in `open`) later values that got no answer. */
  readonly acknowledged: Map<string, string>
  readonly open: Map<string, Set<string>>
  cutoverIndex: number | undefined
  acknowledgedCount: number
  sealedValues: number
}

/** Writes one key with a put, or two keys with a transaction. */
const writer = (world: World, life: number, name: number) =>
  Effect.gen(function* () {
    const store = yield* KvStore
    for (let at = 0; ; at++) {
      const key = `w${name}/${at % 5}`
      const keys = at % 3 === 0 ? [key, `${key}/twin`] : [key]
      const value = `value ${life}/${name}/${at}`
      for (const each of keys) {
        const open = world.open.get(each) ?? new Set()
        world.open.set(each, open.add(value))
      }
      const exit = yield* Effect.exit(write(store, keys, Buffer.from(value)))
      if (Exit.isSuccess(exit)) {
        for (const each of keys) {
          world.acknowledged.set(each, value)
          world.open.set(each, new Set())
        }
        world.acknowledgedCount += 1
      }
      yield* Effect.sleep(world.sim.numbers.below(4))
    }
  })

const write = (store: KvStore["Service"], keys: ReadonlyArray<string>, value: Uint8Array) => {
  const [first, ...others] = keys.map((key) => Buffer.from(key))
  if (others.length === 0) return Effect.asVoid(store.put(first!, value))
  const onSuccess = [first!, ...others].map((key) => ({ _tag: "Put", key, value }) as const)
  return Effect.asVoid(store.txn({ compares: [], onSuccess, onFailure: [] }))
}

const operator = (world: World) =>
  Effect.gen(function* () {
    const admin = yield* EncryptionAdmin
    const cutover = yield* Cutover
    for (;;) {
      yield* Effect.sleep(world.sim.numbers.below(40))
      yield* Effect.exit(admin.enableStorageEnvelope)
      yield* Effect.sleep(world.sim.numbers.below(20))
      const exit = yield* Effect.exit(cutover.enableRaftEnvelope)
      if (Exit.isFailure(exit)) continue
      const { cutoverIndex } = exit.value
      expect(world.cutoverIndex ?? cutoverIndex).toBe(cutoverIndex)
      world.cutoverIndex = cutoverIndex
    }
  })

/** Runs the node from its start until it is killed under load. */
const life = (world: World, number: number) =>
  Effect.gen(function* () {
    const { disk, sim } = world
    const scope = yield* Scope.make()
    const node = memoryNode({ disk, seed: 100 + number, settings: { tickMillis: 20 } })
    const context = yield* Layer.buildWithScope(node, scope)
    for (let name = 0; name < writersPerLife; name++) {
      const user = writer(world, number, name).pipe(Effect.provideContext(context))
      yield* Effect.forkIn(user, scope)
    }
    yield* Effect.forkIn(Effect.provideContext(operator(world), context), scope)
    yield* Effect.sleep(20 + sim.numbers.below(60))
    disk.crash({ keptCommits: sim.numbers.below(disk.unflushedCommits + 1) })
    disk.isOpen = true
    yield* Scope.close(scope, Exit.void)
    disk.isOpen = false
  })

/** Starts the node once more and only reads. */
const verify = (world: World) =>
  Effect.gen(function* () {
    const store = yield* KvStore
    const engineReady = Effect.retry(store.get(Buffer.from("nothing")), {
      while: (error) => error._tag === "LeaderNotReady" || error._tag === "NotLeader",
      times: 1_000
    })
    yield* engineReady
    // The replay after a kill may have applied a marker that no caller was informed of.
    const { raftEnvelopeCutoverIndex } = (yield* Applier).sidecar
    expect(world.cutoverIndex ?? raftEnvelopeCutoverIndex).toBe(raftEnvelopeCutoverIndex)
    world.cutoverIndex = raftEnvelopeCutoverIndex === 0 ? undefined : raftEnvelopeCutoverIndex
    for (const [key, value] of world.acknowledged) {
      const entry = yield* store.get(Buffer.from(key))
      const text = entry === undefined ? undefined : Buffer.from(entry.value).toString()
      const allowed = new Set([value, ...(world.open.get(key) ?? [])])
      expect(allowed.has(text ?? "(nothing)"), `${key}: ${text}`).toBe(true)
    }
  }).pipe(Effect.provide(memoryNode({ disk: world.disk, seed: 999 })))

function simulate(seed: number) {
  const world: World = {
    sim: new Sim(seed),
    disk: new MemoryDisk(),
    acknowledged: new Map(),
    open: new Map(),
    cutoverIndex: undefined,
    acknowledgedCount: 0,
    sealedValues: 0
  }
  const program = Effect.gen(function* () {
    for (let number = 0; number < lives; number++) yield* life(world, number)
    yield* verify(world)
  })
  const exit = world.sim.run(program)
  if (Exit.isFailure(exit)) throw new Error(`seed ${seed}: ${JSON.stringify(exit.cause)}`)
  checkSealedLog(world.disk, { cutoverIndex: world.cutoverIndex, plainText: "value " })
  world.sealedValues = checkSealedState(world.disk)
  return world
}

describe("a simulated single node that is killed at random moments (SPEC §19: I4, I7, I8, I9, I10)", () => {
  it("loses no acknowledged write, reuses no nonce, and encrypts only the entries after the cutover marker, over 60 seeds", () => {
    let acknowledged = 0
    let cutOver = 0
    let sealedValues = 0
    for (let seed = 1; seed <= 60; seed++) {
      const first = simulate(seed)
      const second = simulate(seed)
      expect(second.sim.traceHash, `seed ${seed} is a replay`).toBe(first.sim.traceHash)
      expect(second.sim.steps).toBe(first.sim.steps)
      acknowledged += first.acknowledgedCount
      cutOver += first.cutoverIndex === undefined ? 0 : 1
      sealedValues += first.sealedValues
    }
    expect(acknowledged).toBeGreaterThan(1_000)
    expect(cutOver).toBeGreaterThan(30)
    expect(sealedValues).toBeGreaterThan(1_000)
  })
})
