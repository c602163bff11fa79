/** Makes awkward writes through the public calls, and applies them to the model. */
import assert from "node:assert/strict"
import * as Effect from "effect/Effect"
import * as Limits from "../../src/domain/Limits.ts"
import { Kv, KvSpan, KvStore, LeaseId, Leases } from "../../src/index.ts"
import * as ExpiringWrites from "../../src/layers/base/calls/ExpiringWrites.ts"
import * as Awkward from "../support/AwkwardData.ts"
import type { Content, Write } from "./Model.ts"
import type { World } from "./Reads.ts"

const { bytesOf, pick } = Awkward

/** A node writes its state file before it opens a view. The second read ends that view. */
export const flush = KvStore.use((store) =>
  Effect.forEach([KvSpan.all, KvSpan.key("")], (span) =>
    store.range({ span, limit: 1, keysOnly: true, viewId: "flush" })
  )
)

const writeOne = Effect.fnUntraced(function* ({ model }: World, [key, content]: Write) {
  const { value, ...lifetime } = content ?? {}
  const { revision } = yield* value === undefined
    ? Kv.delete(bytesOf(key))
    : Kv.put(bytesOf(key), value, lifetime as ExpiringWrites.ExpiryOptions)
  model.apply([[key, content]])
  assert.equal(revision, model.revision)
})

/** Uses transactions that are as large as the limits allow. */
const writeAll = Effect.fnUntraced(function* ({ model }: World, writes: Array<Write>) {
  while (writes.length > 0) {
    let bytes = 0
    const fitting = writes.slice(0, Limits.transactionOperationsMax).filter(([key, content]) => {
      bytes += key.length + (content?.value.length ?? 0) + 32
      return bytes < Limits.requestBytesMax
    })
    const onSuccess = writes
      .splice(0, fitting.length)
      .map(([key, content]) =>
        content === undefined
          ? ({ _tag: "Delete", key: bytesOf(key) } as const)
          : ExpiringWrites.putOf(
              bytesOf(key),
              content.value,
              content as ExpiringWrites.ExpiryOptions
            )
      )
    const { revision } = yield* Kv.txn({ onSuccess })
    model.apply(fitting)
    assert.equal(revision, model.revision)
  }
})

/** The last bytes of the later deadline, which precede the key in the index, are 0x00 or 0xFF. */
const deadlinesOf = (startMillis: number) => [
  startMillis + Limits.leaseMillisMax,
  (Math.ceil(startMillis / 2 ** 32) + 99) * 2 ** 32
]
const leaseIds = ["00", "03", "ff"].map((byte) => LeaseId.make(byte.repeat(16)))

const drawContent = ({ numbers, startMillis }: World, bytesMax?: number): Content => ({
  value: Awkward.value(numbers, bytesMax),
  ...(numbers.below(4) === 0 && {
    expiresAt: pick(numbers, deadlinesOf(startMillis)) - numbers.below(3)
  })
})

const drawKeys = ({ model, numbers }: World): Array<string> => {
  const count = pick(numbers, [3, 40, 150])
  const draw = pick(numbers, [
    Awkward.keys,
    Awkward.series,
    () => Awkward.run(numbers, model.keys, count)
  ])
  return Awkward.inOrder(numbers, draw(numbers, count))
}

/** Each key gets a write of the state file to itself. */
export const trickle = (world: World, keys: ReadonlyArray<string>) =>
  Effect.forEach(keys, (key) =>
    Effect.andThen(writeOne(world, [key, drawContent(world, 40)]), flush)
  )

const deletesOf = (keys: ReadonlyArray<string>): Array<Write> => keys.map((key) => [key, undefined])

export const kinds = {
  "put many": (world: World) =>
    writeAll(
      world,
      drawKeys(world).map((key) => [key, drawContent(world)])
    ),
  "put one by one": (world: World) => trickle(world, drawKeys(world).slice(0, 20)),
  "put at the limits": (world: World) => {
    const key = pick(world.numbers, ["\0", "\xff"]).repeat(
      pick(world.numbers, [1, Limits.keyBytesMax])
    )
    return writeOne(world, [key, { value: Buffer.alloc(Limits.valueBytesMax, 0xff) }])
  },
  "delete a run": (world: World) =>
    writeAll(world, deletesOf(Awkward.run(world.numbers, world.model.keys))),
  "delete at both ends": Effect.fnUntraced(function* (world: World) {
    // Some keys that begin with 0x00 or 0xFF are to remain.
    yield* writeAll(
      world,
      Awkward.keys(world.numbers, 100).map((key) => [key, drawContent(world, 40)])
    )
    const keys = Awkward.inOrder(world.numbers, world.model.keys, "alternating")
    yield* flush
    for (const write of deletesOf(keys.slice(0, 40))) yield* writeOne(world, write)
  }),
  "attach keys to a lease": Effect.fnUntraced(function* (world: World) {
    const request = { leaseId: pick(world.numbers, leaseIds), ttlMillis: Limits.leaseMillisMax }
    const { leaseId: lease } = yield* (yield* Leases).grant(request)
    const keyCount = [...world.model.contents.values()].filter(
      (each) => each.lease === lease
    ).length
    const keys = drawKeys(world).slice(0, Limits.leaseKeysMax - keyCount)
    yield* writeAll(
      world,
      keys.map((key) => [key, { value: Awkward.value(world.numbers), lease }])
    )
  }),
  "revoke a lease": Effect.fnUntraced(function* ({ model, numbers }: World) {
    const lease = pick(numbers, leaseIds)
    yield* (yield* Leases).revoke(lease)
    model.apply(deletesOf(model.keys.filter((key) => model.contents.get(key)!.lease === lease)))
  }),
  "let a key expire": Effect.fnUntraced(function* (world: World) {
    const key = Awkward.near(world.numbers, world.model.keys)
    yield* writeOne(world, [key, { ...drawContent(world), expiresAt: world.startMillis - 60_000 }])
    assert.equal(yield* Kv.get(bytesOf(key)), undefined)
    world.model.apply(deletesOf([key]))
  })
}
