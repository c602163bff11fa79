/** SPEC §23: a holder's abandoned write is applied before the next holder's turn, or never. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import { type ConnectedClient, connect } from "../../../../src/client.ts"
import { ConnectionLost } from "../../../../src/domain/server/api/Errors.ts"
import type { PayloadOf } from "../../../../src/domain/server/api/Operations.ts"
import * as Command from "../../../../src/domain/store/kv/Command.ts"
import {
  Elections,
  Kv,
  KvOperation,
  KvStore,
  Locks,
  Replica,
  SealogLocks
} from "../../../../src/index.ts"
import { ClientTransport } from "../../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../../src/layers/client/KvStoreClient.ts"
import { UnawaitedWrites, waitMillisMax } from "../../../../src/layers/client/UnawaitedWrites.ts"
import * as Writes from "../../../../src/layers/client/Writes.ts"
import { OwnNode } from "../../../../src/layers/node/OwnNode.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { settled, start } from "../../../support/Fibers.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { LossyNode } from "../../../support/LossyNode.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { ready, text } from "../../../support/NodeCalls.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"
import { servedNode, serving } from "../../../support/ServedNode.ts"
import { wayTo } from "../../../support/WayToNode.ts"
import { kinds, withLocks, writesData } from "./DelayedStores.ts"

type Work<A = unknown> = Effect.Effect<A, unknown, Elections | KvStore | Locks>
type Hold = <A>(work: Work<A>) => Work<A>

const lock: Hold = SealogLocks.withLock("seat")
const campaign: Hold = (work) => Elections.use(({ campaign }) => campaign("seat", "me", () => work))
const take: Hold = (work) =>
  Effect.scoped(Locks.use(({ take }) => Effect.andThen(take("seat"), work)))

const sell = Kv.put("data/seat", "sold")
const read = Kv.getText("data/seat")

/** Holds up writes until `release` runs. `isHeld` completes once a write is held up. */
const makeGate = () => {
  const [isHeld, isOpen] = [Latch.makeUnsafe(), Latch.makeUnsafe()]
  return { delay: Effect.andThen(isHeld.open, isOpen.await), isHeld, release: isOpen.open }
}

const passTime = Effect.replicateEffect(Effect.andThen(TestClock.adjust(50), settled), 6)

interface Story {
  readonly hold?: Hold
  /** Runs `work` under the lock, and abandons it when `timeOut` completes. */
  readonly holder: (work: Work, timeOut: Effect.Effect<void>) => Work
  readonly write?: Work
  readonly waiter?: "own" | "other"
}

/** Plays a story up to the end of the holder's call. The write is still held up then. */
const abandon = Effect.fnUntraced(function* (
  kind: keyof typeof kinds,
  { hold = lock, holder, waiter = "own", write = sell }: Story
) {
  const { delay, isHeld, release } = makeGate()
  const stores = yield* kinds[kind](delay)
  const locksScope = yield* Scope.make()
  const ownScope = yield* Scope.fork(locksScope)
  const own = yield* Scope.provide(withLocks(stores.own), ownScope)
  const programs = { own, other: yield* Scope.provide(withLocks(stores.other), locksScope) }
  // After a failed assertion, a revocation must not wait for the gate or for the test clock.
  yield* Effect.addFinalizer(() =>
    Effect.andThen(release, inTime(Scope.close(locksScope, Exit.void)))
  )
  const [hasBegun, mayWrite, timeOut] = [Latch.makeUnsafe(), Latch.makeUnsafe(), Latch.makeUnsafe()]
  const work = hasBegun.open.pipe(Effect.andThen(mayWrite.await), Effect.andThen(write))
  const holding = yield* start(Effect.provideContext(holder(work, timeOut.await), own))
  yield* until(() => hasBegun.isOpen())
  const next = yield* start(Effect.provideContext(hold(read), programs[waiter]))
  yield* passTime
  yield* mayWrite.open
  yield* until(() => isHeld.isOpen())
  const end = Effect.gen(function* () {
    yield* timeOut.open
    yield* settled
    expect(holding.pollUnsafe(), "the holder's call has returned").toBeDefined()
  })
  return { close: Scope.close(ownScope, Exit.void), end, next, own, release }
})

const interrupted =
  (hold: Hold): Story["holder"] =>
  (work, timeOut) =>
    Effect.raceFirst(hold(work), timeOut)
const catching: Story["holder"] = (work, timeOut) => lock(Effect.raceFirst(work, timeOut))
const put = { _tag: "Put", key: text("data/seat"), value: text("sold") } as const

const stories: Record<string, Story> = {
  "is interrupted": { holder: interrupted(lock) },
  "fails with a time-out": {
    holder: (work, timeOut) => catching(work, Effect.andThen(timeOut, Effect.die("late")))
  },
  "catches its own time-out": { holder: catching },
  "abandons a transaction": {
    holder: catching,
    write: Kv.txn({ onSuccess: [KvOperation.put("data/seat", "sold")] })
  },
  "has used withLockIfAvailable": {
    holder: (work, timeOut) =>
      Effect.raceFirst(SealogLocks.withLockIfAvailable(work, "seat"), timeOut)
  },
  "has used take": { holder: interrupted(take), hold: take },
  "has won an election": { holder: interrupted(campaign), hold: campaign },
  "is followed by another program": { holder: catching, waiter: "other" }
}

const expectOrder = Effect.fnUntraced(function* (kind: keyof typeof kinds, story: Story) {
  const { end, next, release } = yield* abandon(kind, story)
  yield* end
  yield* passTime
  expect(next.pollUnsafe()).toBeUndefined()
  yield* release
  expect(yield* inTime(Fiber.join(next))).toBe("sold")
})

/** Leaves a lock without a holder or a waiter, whose release waits for an abandoned write. */
const releasing = Effect.gen(function* () {
  const story = yield* abandon("a client", { hold: (work) => work, holder: catching })
  yield* story.end
  const attempt = Effect.provideContext(SealogLocks.withLockIfAvailable(read, "seat"), story.own)
  return { ...story, attempt }
})

describe.each(Object.keys(kinds) as Array<keyof typeof kinds>)("on %s", (kind) => {
  it.effect.each(Object.entries(stories))(
    "the next holder sees the abandoned write of a holder that %s",
    ([, story]) => expectOrder(kind, story)
  )

  it.effect("the next holder sees the write of a holder whose layer of locks closes", () =>
    Effect.gen(function* () {
      const { close, next, release } = yield* abandon(kind, { holder: lock, waiter: "other" })
      yield* start(close)
      yield* passTime
      yield* release
      expect(yield* inTime(Fiber.join(next))).toBe("sold")
    })
  )

  it.effect("the quick hand-over returns once no write is in doubt", () =>
    Effect.gen(function* () {
      const { end, next, own, release } = yield* abandon(kind, { holder: catching })
      yield* end
      yield* release
      yield* inTime(Fiber.join(next))
      // With deletions that never end, only a hand-over inside the program can admit a waiter.
      const store = { ...Context.get(own, KvStore), delete: () => Effect.never }
      const stuck = yield* withLocks(Context.add(own, KvStore, store))
      const turns = [lock(sell), Effect.ignore(lock(Effect.fail("own"))), lock(read)]
      const all = Effect.all(turns, { concurrency: "unbounded" })
      expect((yield* inTime(Effect.provideContext(all, stuck))).at(-1)).toBe("sold")
    })
  )
})

it.effect("the next holder sees an abandoned proposal to the node's state machine", () => {
  const write = Replica.use(({ propose }) => propose(Command.encode(put))) as Work
  return expectOrder("an embedded follower", { holder: catching, write })
})

it.effect.each(
  Object.entries({
    delete: Kv.delete("data/seat"),
    "put with a ttl": Kv.put("data/seat", "sold", { ttl: "1 hour" })
  })
)("the next holder waits for an abandoned %s on a node", ([, write]) =>
  Effect.gen(function* () {
    const { end, next, release } = yield* abandon("an embedded leader", { holder: catching, write })
    yield* end
    yield* passTime
    expect(next.pollUnsafe()).toBeUndefined()
    yield* release
    yield* inTime(Fiber.join(next))
  })
)

describe("a client's write that gets no answer", () => {
  it.effect("delays one release for a limited time, and no later release", () =>
    Effect.gen(function* () {
      const { end, next, own } = yield* abandon("a client", { holder: catching })
      yield* end
      const attempt = SealogLocks.withLockIfAvailable(Effect.void, "seat")
      expect(yield* inTime(Effect.provideContext(attempt, own))).toEqual(Option.none())
      yield* TestClock.adjust(waitMillisMax - 1_000)
      expect(next.pollUnsafe()).toBeUndefined()
      expect(yield* inTime(Fiber.join(next), 2_000)).toBeUndefined()
      yield* inTime(Effect.provideContext(lock(read), own), 500)
    })
  )

  it.effect("does not hold up the closing of the layer, and the lock ends with its lease", () =>
    Effect.gen(function* () {
      const { close, end, next } = yield* abandon("a client", { holder: catching, waiter: "other" })
      yield* end
      yield* inTime(close, 3_000)
      expect(next.pollUnsafe()).toBeUndefined()
      expect(yield* inTime(Fiber.join(next), 70_000)).toBeUndefined()
    })
  )
})

describe("a client's write that the network delivers after the connection was given up", () => {
  const ends: Record<string, (write: Work) => Work> = {
    "is interrupted": (write) => Effect.timeoutOption(write, 100),
    "fails with an unknown outcome": (write) => Effect.flip(write)
  }
  it.effect.each(Object.entries(ends))(
    "is never applied in the next holder's turn, if the call %s",
    ([, end]) =>
      Effect.gen(function* () {
        const node = yield* Layer.build(quietNode())
        const rpc = yield* Context.get(node, OwnNode).connect
        const delayed: Array<Effect.Effect<unknown, unknown>> = []
        const KvWriteAll = (frame: PayloadOf<"KvWriteAll">) => {
          const isPut = frame.writes.some(({ command }) => command._tag === "Put")
          if (!isPut || !writesData(frame.writes)) return rpc.KvWriteAll(frame)
          delayed.push(rpc.KvWriteAll(frame))
          return Effect.delay(
            Effect.fail(new ConnectionLost({ endpoint: "n", cause: "cut" })),
            4_000
          )
        }
        const client = yield* Layer.build(Layer.fresh(KvStoreClient.layer)).pipe(
          Effect.provideService(ClientTransport, {
            way: wayTo({ ...rpc, KvWriteAll }),
            deadlineMillis: 2_000
          })
        )
        const [own, other] = [yield* withLocks(Context.merge(node, client)), yield* withLocks(node)]
        yield* inTime(Effect.provideContext(lock(end(sell)), own))
        const nextTurn = Effect.gen(function* () {
          const { revision } = yield* Kv.put("data/seat", "next")
          expect(delayed).toHaveLength(1)
          yield* delayed[0]!
          return [yield* read, (yield* Kv.put("after", "")).revision - revision]
        })
        expect(yield* inTime(Effect.provideContext(lock(nextTurn), other))).toEqual(["next", 1])
      })
  )
})

it.effect(
  "through a follower, one attempt revokes a write that was applied, but whose answer was lost",
  () =>
    Effect.gen(function* () {
      const { at, followers } = yield* elected()
      const store = yield* at(followers[0], Effect.service(KvStore))
      const tags: Array<string> = []
      const way = wayTo({
        KvOpenSession: ({ sessionId }: PayloadOf<"KvOpenSession">) => store.openSession(sessionId),
        KvCloseSession: () => Effect.void,
        KvWriteAll: ({ writes }: PayloadOf<"KvWriteAll">) =>
          Effect.flatMap(store.together!.writeAll(writes), (answers) =>
            tags.push(writes[0]!.command._tag) > 1
              ? Effect.succeed({ answers })
              : Effect.fail(new ConnectionLost({ endpoint: "n", cause: "cut" }))
          )
      })
      const unawaited = new UnawaitedWrites()
      const write = yield* Writes.make(way, { deadlineMillis: 30_000, isPatient: true, unawaited })
      const writing = yield* start(write(put))
      while (tags.length === 0) yield* settled
      yield* Fiber.interrupt(writing)
      yield* inTime(unawaited.awaitOrder, 1_000)
      expect(tags).toEqual(["Put", "Txn"])
    })
)

describe("withLockIfAvailable during a delayed release", () => {
  it.effect("waits for the release, and sees the abandoned write", () =>
    Effect.gen(function* () {
      const { attempt, release } = yield* releasing
      const fiber = yield* start(attempt)
      yield* passTime
      yield* release
      expect(yield* inTime(Fiber.join(fiber))).toEqual(Option.some("sold"))
    })
  )

  it.effect("gives up although the test clock stands still, and at once behind a rival", () =>
    Effect.gen(function* () {
      const { attempt } = yield* releasing
      const first = yield* start(attempt)
      expect(yield* attempt).toEqual(Option.none())
      expect(first.pollUnsafe()).toBeUndefined()
      expect(yield* Fiber.join(first)).toEqual(Option.none())
    })
  )

  it.effect("fails if its layer closes", () =>
    Effect.gen(function* () {
      const { attempt, close, release } = yield* releasing
      const fiber = yield* start(Effect.flip(attempt))
      yield* settled
      yield* start(close)
      yield* release
      expect((yield* inTime(Fiber.join(fiber)))._tag).toBe("NodeStopped")
    })
  )
})

it.effect("withLockIfAvailable ignores its program's released key in an outdated read", () =>
  Effect.gen(function* () {
    const node = yield* Layer.build(quietNode())
    const store = Context.get(node, KvStore)
    const mayDelete = Latch.makeUnsafe()
    const late: typeof store = {
      ...store,
      delete: (key) => mayDelete.whenOpen(store.delete(key)),
      range: (query) =>
        Effect.tap(store.range(query), ({ entries }) =>
          entries.length > 1 ? Effect.andThen(mayDelete.open, settled) : Effect.void
        )
    }
    const twice = Effect.replicateEffect(SealogLocks.withLockIfAvailable(read, "seat"), 2)
    const own = yield* withLocks(Context.add(node, KvStore, late))
    expect((yield* Effect.provideContext(twice, own)).map(Option.isSome)).toEqual([true, true])
  })
)

it.effect("a waiter does not hang if the layer closes during a delayed hand-over", () =>
  Effect.gen(function* () {
    const { close, end, next, release } = yield* abandon("a client", { holder: catching })
    yield* end
    yield* start(close)
    yield* release
    expect(Exit.isFailure(yield* inTime(Fiber.await(next), 3_000))).toBe(true)
  })
)

it.effect(
  "a client does not send a write that was abandoned while it waited for a connection",
  () =>
    Effect.gen(function* () {
      const node = new LossyNode(seededNumbers(1), { percent: 0, expiryPercent: 0 })
      const isConnected = Latch.makeUnsafe(true)
      const ask: typeof node.way.ask = (repeat, call) =>
        isConnected.whenOpen(node.way.ask(repeat, call))
      const unawaited = new UnawaitedWrites()
      const options = { deadlineMillis: 30_000, isPatient: true, unawaited }
      const scope = yield* Scope.make()
      const write = yield* Scope.provide(Writes.make({ ...node.way, ask }, options), scope)
      yield* inTime(write({ ...put, key: text("first") }))
      yield* isConnected.close
      yield* inTime(Effect.timeoutOption(write(put), 100))
      yield* isConnected.open
      yield* passTime
      expect([...node.applied.keys()]).toEqual(["first"])
      expect(unawaited.isAnyInFlight).toBe(false)
      yield* inTime(Scope.close(scope, Exit.void))
    })
)

describe("in the promise client, the next holder sees a write that the holder abandons", () => {
  type Abandon = (client: ConnectedClient, timeOut: Promise<void>) => Promise<unknown>
  const racing =
    (write: (client: ConnectedClient) => Promise<unknown>): Abandon =>
    (client, timeOut) =>
      Promise.race([write(client), timeOut])
  const ways: Record<string, Abandon> = {
    "by a signal": (client, timeOut) => {
      const controller = new AbortController()
      void timeOut.then(() => controller.abort())
      return client.put("data/seat", "sold", { signal: controller.signal }).catch(() => {})
    },
    "in a race of put": racing((client) => client.put("data/seat", "sold")),
    "in a race of delete": racing((client) => client.delete("data/seat")),
    "in a race of modify": racing((client) => client.modify("data/seat", () => "sold")),
    "in a race of txn": racing((client) =>
      client.txn({ onSuccess: [KvOperation.put("data/seat", "sold")] })
    )
  }

  it.live.each(Object.entries(ways))("%s", ([title, way]) =>
    Effect.gen(function* () {
      const { delay, isHeld, release } = makeGate()
      const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
      yield* Effect.provideContext(ready, node)
      const store = Context.get(node, KvStore)
      yield* store.put(text("data/seat"), text("free"))
      const { getAll, writeAll } = store.together!
      const delayed: typeof writeAll = (writes, judge) =>
        Effect.andThen(writesData(writes) ? delay : Effect.void, writeAll(writes, judge))
      const together = { getAll, writeAll: delayed }
      const { address } = yield* serving(Context.add(node, KvStore, { ...store, together }))
      yield* Effect.promise(async () => {
        await using client = await connect({ endpoints: [address] })
        const holder = client.withLock("seat", () => way(client, Effect.runPromise(isHeld.await)))
        const next = client.withLock("seat", () => client.getText("data/seat"))
        await holder
        // Without the delay, the next holder reads during these round trips.
        for (let count = 0; count < 5; count++) await client.put("other", "")
        Effect.runSync(release)
        expect(await next).toBe(title.endsWith("delete") ? undefined : "sold")
      })
    })
  )
})

describe.concurrent("a slow modify that a holder of the promise client leaves behind", () => {
  const leaveBehind = async (client: ConnectedClient, name: string) => {
    const isDone = Latch.makeUnsafe()
    const change = () => Effect.runPromise(Effect.as(isDone.await, "new"))
    return client.withLock(name, async () => ({
      outcome: client.modify(`data/${name}`, change).catch(({ _tag }) => _tag),
      finish: () => isDone.openUnsafe()
    }))
  }
  const withClients = (test: (own: ConnectedClient, other: ConnectedClient) => Promise<void>) =>
    Effect.flatMap(servedNode, ({ address }) =>
      Effect.promise(async () => {
        // The deadline also limits how long `close` waits.
        await using own = await connect({ endpoints: [address], deadline: 2_000 })
        await using other = await connect({ endpoints: [address] })
        await test(own, other)
      })
    )

  it.live("delays only the locks that it was started under", () =>
    withClients(async (own, other) => {
      const { finish } = await own.withLock("outer", () => leaveBehind(own, "ada"))
      const reads = ["ada", "outer"].map((name) =>
        other.withLock(name, () => other.getText("data/ada"))
      )
      for (const client of [own, own, other])
        await client.withLock("bob", () => client.put("b", ""))
      finish()
      expect(await Promise.all(reads)).toEqual(["new", "new"])
    })
  )

  it.live("completes or is cancelled when the client closes, which frees every lock", () =>
    withClients(async (own, other) => {
      const [slow, quick] = [await leaveBehind(own, "lock/a"), await leaveBehind(own, "lock/b")]
      await own.withLock("lock/c", async () => {})
      const closing = own.close()
      await other.put("round trip", "")
      quick.finish()
      await closing
      for (const name of ["lock/a", "lock/b", "lock/c"])
        expect(await other.withLockIfAvailable(name, async () => {})).toHaveProperty(
          "acquired",
          true
        )
      slow.finish()
      expect([await slow.outcome, await quick.outcome]).toEqual(["LeaderLost", "new"])
      expect(await other.getText("data/lock/a")).toBeUndefined()
    })
  )
})
