/** SPEC §9: a write with gets on a node whose memory for results is taken. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import { ByteBudget, ConnectionBudget } from "../../../../src/domain/server/shares/ByteBudget.ts"
import { KvStore, MemoryDisk } from "../../../../src/index.ts"
import { RequestRoom } from "../../../../src/layers/base/runtime/RequestRoom.ts"
import * as WriteDeadline from "../../../../src/layers/base/runtime/WriteDeadline.ts"
import { OwnNode } from "../../../../src/layers/node/OwnNode.ts"
import { endlessRooms, ResponseBudget } from "../../../../src/layers/server/rpc/ResponseBudget.ts"
import * as ResultRoom from "../../../../src/layers/server/rpc/ResultRoom.ts"
import { RequestCaller } from "../../../../src/services/server/RequestCaller.ts"
import { settled, start } from "../../../support/Fibers.ts"
import { inTime } from "../../../support/FrontedCluster.ts"
import { text } from "../../../support/NodeCalls.ts"
import { quietNode } from "../../../support/QuietNode.ts"

type Rpc = Effect.Success<OwnNode["Service"]["connect"]>
type Request = (rpc: Rpc) => Effect.Effect<unknown, { readonly _tag: string }>

const mebibyte = 2 ** 20
const putOf = (value: string) => ({ _tag: "Put", key: text("k"), value: text(value) }) as const

const busyNode = Effect.fnUntraced(function* (
  kind: string,
  caller: "Anybody" | "Operator" = "Anybody"
) {
  const disk = new MemoryDisk()
  const node = yield* Layer.build(quietNode(disk))
  const store = Context.get(node, KvStore)
  // A frame is served in the context of its connection, so each request connects with its own budget.
  const { connect } = Context.get(node, OwnNode)
  yield* inTime(store.put(text("large"), new Uint8Array(100_000)))
  const budget = new ByteBudget({ connection: mebibyte, node: mebibyte })
  const spare = new ByteBudget({ connection: mebibyte, node: mebibyte })
  spare.takeNow(new ConnectionBudget(), mebibyte - 50_000)
  const other = new RequestRoom(budget, new ConnectionBudget())
  yield* other.take(mebibyte)
  const connection = new ConnectionBudget()
  /** Starts a request, which ends with "applied" or the tag of its failure. */
  const send = (request: Request, written = new RequestRoom(budget, connection)) =>
    Effect.flatMap(connect, request).pipe(
      Effect.ensuring(Effect.sync(() => written.settle(0))),
      Effect.provideService(ResponseBudget, {
        ...endlessRooms,
        written,
        estimated: new RequestRoom(spare, new ConnectionBudget())
      }),
      Effect.provideService(RequestCaller, { _tag: caller }),
      Effect.match({ onSuccess: () => "applied", onFailure: ({ _tag }) => _tag }),
      start,
      Effect.tap(settled)
    )
  const frameOf =
    (command: KvFrame.Write["command"]): Request =>
    (rpc) =>
      Effect.flatMap(
        rpc.KvWriteAll({
          writes: [{ command, content: KvFrame.contentOf(command), session: undefined }]
        }),
        ({ answers: [answer] }) => (answer instanceof Error ? Effect.fail(answer) : Effect.void)
      )
  return {
    budget,
    disk,
    free: Effect.sync(() => other.settle(0)),
    store,
    stored: Effect.map(store.get(text("k")), (found) => found && String(Buffer.from(found.value))),
    put: (value: string) => send(frameOf(putOf(value))),
    /** Puts `value`, and reads `key`. */
    transact: (value: string, key: string) => {
      const txn = {
        compares: [],
        onSuccess: [putOf(value), { _tag: "Get", key: text(key) }],
        onFailure: []
      } as const
      return send(kind === "a frame" ? frameOf({ _tag: "Txn", ...txn }) : (rpc) => rpc.KvTxn(txn))
    }
  }
})

describe.each(["a frame", "a single transaction"])("%s", (kind) => {
  it.effect("begins at once if its values are small", () =>
    Effect.gen(function* () {
      const { transact } = yield* busyNode(kind)
      expect(yield* inTime(Fiber.join(yield* transact("1", "missing")), 500)).toBe("applied")
    })
  )

  it.effect(
    "waits for its largest possible result if a value is large, and nothing overtakes it",
    () =>
      Effect.gen(function* () {
        const { budget, free, put, stored, transact } = yield* busyNode(kind)
        const calls = [
          yield* transact("1", "large"),
          yield* transact("2", "missing"),
          yield* put("3")
        ]
        yield* TestClock.adjust(5_000)
        expect(yield* stored).toBeUndefined()
        yield* free
        expect(yield* inTime(Fiber.joinAll(calls))).toEqual(["applied", "applied", "applied"])
        expect([yield* stored, budget.bytesTaken]).toEqual(["3", 0])
      })
  )

  it.effect("fails as not applied in time, together with the writes behind it", () =>
    Effect.gen(function* () {
      const { budget, free, put, stored, transact } = yield* busyNode(kind)
      const first = yield* transact("1", "large")
      yield* TestClock.adjust(500)
      const calls = [first, yield* put("2"), yield* transact("3", "large")]
      yield* TestClock.adjust(8_499)
      expect(first.pollUnsafe()).toBeUndefined()
      expect(yield* inTime(Fiber.joinAll(calls), 100)).toEqual(Array(3).fill("NotLeader"))
      yield* Effect.andThen(free, settled)
      expect([yield* stored, budget.bytesTaken]).toEqual([undefined, 0])
    })
  )

  it.effect("waits if its small values do not fit either, or a large write is in flight", () =>
    Effect.gen(function* () {
      for (const bytes of [60_000, 900_000]) {
        const { disk, free, store, transact } = yield* busyNode(kind)
        disk.logWriteMillis = 100
        const put = yield* start(store.put(text("value"), new Uint8Array(bytes)))
        if (bytes === 60_000) yield* inTime(Fiber.join(put))
        const call = yield* transact("1", "value")
        yield* inTime(Effect.sleep(1_000))
        expect(call.pollUnsafe()).toBeUndefined()
        yield* free
        expect(yield* inTime(Fiber.join(call))).toBe("applied")
      }
    })
  )

  it.effect.each([
    ["Anybody", "ProposalTimedOut"],
    ["Operator", "applied"]
  ] as const)(
    "of the caller %s ends as %s if its result outgrows the memory",
    ([caller, outcome]) =>
      Effect.gen(function* () {
        const { disk, store, stored, transact } = yield* busyNode(kind, caller)
        disk.logWriteMillis = 100
        yield* start(store.put(text("grows"), new Uint8Array(60_000)))
        expect(yield* inTime(Fiber.join(yield* transact("1", "grows")))).toBe(outcome)
        expect(yield* inTime(stored)).toBe("1")
      })
  )
})

it.effect(
  "a late forwarded write takes along the waiting writes of its own client, and no others",
  () =>
    Effect.gen(function* () {
      const budget = new ByteBudget({ connection: mebibyte, node: mebibyte })
      const other = new RequestRoom(budget, new ConnectionBudget())
      yield* other.take(mebibyte)
      const connection = new ConnectionBudget()
      const begun: Array<string> = []
      const send = (caller: string, name: string, bytesMax: number) =>
        WriteDeadline.within(
          10_000,
          ResultRoom.run({
            ...{ bytesMax, caller, store: undefined, bytesOf: () => 0, orElse: Effect.succeed },
            commands: () => [
              {
                _tag: "Txn",
                compares: [],
                onSuccess: [{ _tag: "Get", key: text("k") }],
                onFailure: []
              }
            ],
            write: () => Effect.sync(() => begun.push(name))
          })
        ).pipe(
          Effect.provideService(ResponseBudget, {
            ...endlessRooms,
            written: new RequestRoom(budget, connection)
          }),
          Effect.match({ onSuccess: () => "applied", onFailure: ({ _tag }) => _tag }),
          start
        )
      const late = yield* send("ada", "late", 1_000)
      yield* TestClock.adjust(2_000)
      const calls = [
        late,
        yield* send("bob", "another client's", 1_000),
        yield* send("ada", "behind", 0)
      ]
      yield* TestClock.adjust(7_500)
      other.settle(0)
      expect(yield* inTime(Fiber.joinAll(calls))).toEqual(["NotLeader", "applied", "NotLeader"])
      expect(begun).toEqual(["another client's"])
    })
)
