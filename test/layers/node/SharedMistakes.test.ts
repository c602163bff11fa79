/** SPEC §25: neither a quick change of the KEK nor a wrong directory loses the log. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import type { GroupId, Incarnation } from "../../../src/domain/Ids.ts"
import { EncryptionAdmin, KekProvider, KeyEncryptionKey, NodeName } from "../../../src/index.ts"
import { LocalStore } from "../../../src/services/storage/LocalStore.ts"
import {
  LogMove,
  MemoryDatabase,
  MovableNode,
  SharedLog,
  SharedLogMemory,
  SharedNode
} from "../../../src/shared.ts"
import { copied } from "../../support/CopiedDirectory.ts"
import { get, put } from "../../support/NodeCalls.ts"
import { storesIn } from "../../support/SnapshotStores.ts"

const keyOf = (byte: number) => new KeyEncryptionKey(Buffer.alloc(32, byte))
const move = LogMove.use((service) => service.move)

function setUp() {
  const state = { kek: 7, losesSnapshots: false, lines: [] as Array<string> }
  /** A snapshot takes longer than the entries that follow it. */
  const slow = Effect.map(SharedLog, (log) =>
    SharedLog.of({
      ...log,
      saveSnapshot: (lead, snapshot) =>
        state.losesSnapshots ? Effect.never : Effect.delay(log.saveSnapshot(lead, snapshot), 200)
    })
  )
  const parts = Layer.mergeAll(
    Layer.provide(
      Layer.effect(SharedLog, slow),
      SharedLogMemory.layer({ database: new MemoryDatabase(), log: "orders" })
    ),
    Layer.succeed(KekProvider, { source: "a test", load: Effect.sync(() => keyOf(state.kek)) }),
    Logger.layer([Logger.make(({ message }) => state.lines.push(String(message)))])
  )
  const shared = (options: SharedNode.Options = {}) =>
    Effect.provide(Layer.provide(SharedNode.layerKv({ beginSealed: true, ...options }), parts))
  const movable = (directory: string) =>
    Effect.provide(
      Layer.provide(
        MovableNode.layerKv({ beginSealed: true, directory, nodeName: NodeName.make("n1") }),
        parts
      )
    )
  const addSlot = EncryptionAdmin.use((admin) =>
    admin.addSlot({ name: "next", kind: "node", publicKey: keyOf(8).slotKey })
  )
  const removeSlot = EncryptionAdmin.use((admin) => {
    state.kek = 8
    return admin.removeSlots(["kek"])
  })
  return { addSlot, movable, removeSlot, shared, state }
}

it.live.each(["begun", "moved"])(
  "a log in a database reopens with the new KEK right after a KEK change, even if snapshots are slow (the log was %s there)",
  (way) =>
    Effect.gen(function* () {
      const { addSlot, movable, removeSlot, shared } = setUp()
      const change = Effect.all([put("a", "1"), addSlot, removeSlot])
      if (way === "begun") yield* shared()(change)
      else yield* movable(yield* TemporaryDirectory.make("kek"))(Effect.andThen(move, change))
      expect(yield* shared()(get("a"))).toBe("1")
    })
)

it.live(
  "a KEK change times out if no snapshot can be saved in the database, and the old KEK still opens the log",
  () =>
    Effect.gen(function* () {
      const { addSlot, removeSlot, shared, state } = setUp()
      yield* shared()(put("a", "1"))
      state.losesSnapshots = true
      const change = Effect.all([Effect.flip(addSlot), Effect.flip(removeSlot)])
      const failures = yield* shared({ settings: { proposalTimeoutMillis: 1_500 } })(change)
      expect(failures.map(({ _tag }) => _tag)).toEqual(["ProposalTimedOut", "ProposalTimedOut"])
      Object.assign(state, { kek: 7, losesSnapshots: false })
      expect(yield* shared()(get("a"))).toBe("1")
    })
)

it.live(
  "a node on a shared log refuses a data directory that holds a local log, and keeps that directory's data",
  () =>
    Effect.gen(function* () {
      const [one, other] = [setUp(), setUp()]
      const directory = yield* TemporaryDirectory.make("own")
      yield* one.movable(directory)(put("a", "mine"))
      yield* other.shared()(Effect.forEach([..."abcdef"], (key) => put(key, "theirs")))
      yield* other.shared({ sealing: "convert" })(get("a"))
      expect(yield* Effect.flip(other.shared({ directory })(get("a")))).toMatchObject({
        setting: "directory"
      })
      expect(yield* one.movable(directory)(get("a"))).toBe("mine")
    })
)

it.live(
  "after a log moves to a database, a node refuses an older copy of its directory, and reports a directory that has another log",
  () =>
    Effect.gen(function* () {
      const { movable, shared, state } = setUp()
      const folder = yield* TemporaryDirectory.make("moved")
      const hasReport = () => state.lines.some((line) => line.includes("has a different log"))
      yield* movable(`${folder}/node`)(put("a", "1"))
      yield* movable(`${folder}/other`)(put("a", "other"))
      copied(`${folder}/node`, `${folder}/copy`)
      yield* movable(`${folder}/node`)(move)
      yield* shared()(put("a", "2"))
      expect(yield* Effect.flip(movable(`${folder}/copy`)(get("a")))).toMatchObject({
        setting: "directory"
      })
      expect(hasReport()).toBe(false)
      expect(yield* movable(`${folder}/other`)(get("a"))).toBe("other")
      expect(hasReport()).toBe(true)
    })
)

it.live("a MovableNode with an empty directory serves the database's log, at every start", () =>
  Effect.gen(function* () {
    const { movable, shared } = setUp()
    const folder = yield* TemporaryDirectory.make("moved")
    yield* movable(`${folder}/node`)(Effect.andThen(put("a", "0"), move))
    for (const round of [0, 1]) {
      const read = Effect.all([get("a"), LogMove.useSync(({ isDone }) => isDone())])
      const seen = yield* movable(`${folder}/new`)(Effect.tap(read, put("a", `${round + 1}`)))
      expect(seen).toEqual([`${round}`, true])
    }
    expect(yield* shared()(get("a"))).toBe("2")
  })
)

it.live("a MovableNode founds no log over the cache of a log that the database lacks", () =>
  Effect.gen(function* () {
    const [one, other] = [setUp(), setUp()]
    const directory = yield* TemporaryDirectory.make("cache")
    yield* one.shared({ directory })(put("a", "1"))
    const failure = yield* Effect.flip(other.movable(directory)(get("a")))
    expect(failure._tag).toBe("SharedLogRolledBack")
    expect(yield* one.shared({ directory })(get("a"))).toBe("1")
  })
)

it.live("a MovableNode whose first start was cut short founds no log beside the database's", () =>
  Effect.gen(function* () {
    const { movable, shared } = setUp()
    const directory = yield* TemporaryDirectory.make("unfounded")
    const record = {
      nodeName: NodeName.make("n1"),
      incarnation: "01".repeat(16) as Incarnation,
      groupId: 0 as GroupId,
      admitted: undefined,
      bootCount: 1,
      epochs: new Map(),
      peers: new Map()
    }
    yield* Effect.provide(
      LocalStore.use(({ write }) => write(record)),
      storesIn(directory)
    )
    yield* shared()(put("a", "1"))
    expect(yield* movable(directory)(get("a"))).toBe("1")
  })
)
