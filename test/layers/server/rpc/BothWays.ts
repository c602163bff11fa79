/** Three encrypted members, each with two direct servers: one with the short way, and one without. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Result from "effect/Result"
import type { Pin } from "../../../../src/domain/Ids.ts"
import type { Caller } from "../../../../src/domain/membership/access/Caller.ts"
import type { Grant } from "../../../../src/domain/membership/grants/Access.ts"
import * as DirectMessage from "../../../../src/domain/server/api/DirectMessage.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import { AccessLog } from "../../../../src/layers/server/rpc/AccessLog.ts"
import * as DirectServer from "../../../../src/layers/server/rpc/DirectServer.ts"
import { RpcDrain } from "../../../../src/layers/server/rpc/Drain.ts"
import * as Handlers from "../../../../src/layers/server/rpc/Handlers.ts"
import { AccessAdmin } from "../../../../src/services/membership/AccessAdmin.ts"
import type { NodeSettings } from "../../../../src/services/node/NodeConfig.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { TaskHalt } from "../../../../src/services/replication/TaskHalt.ts"
import { RequestCaller } from "../../../../src/services/server/RequestCaller.ts"
import { KvStore, type Together } from "../../../../src/services/store/KvStore.ts"
import { elected, founders, inTime } from "../../../support/FrontedCluster.ts"
import { cutOver, enableStorage, text } from "../../../support/NodeCalls.ts"
import { seen } from "../../../support/SwappedLayers.ts"

const pin = "a".repeat(64) as Pin
/** This client may read the keys under `shop/`. */
export const shop: Caller = { _tag: "Client", pin }

interface Options {
  readonly settings?: Partial<NodeSettings>
  /** Wraps the `getAll` of each member, as a program's own layer would. */
  readonly wrap?: (getAll: Together["getAll"]) => Together["getAll"]
}

export const setUp = Effect.fnUntraced(function* ({ settings = {}, wrap }: Options = {}) {
  const clock = { offsetMillis: 0 }
  const clockOffsetOf = () => 100 * 86_400_000 + clock.offsetMillis
  const halts = new Map<string, TaskHalt["Service"]>()
  const swaps = (name: string) => [seen(TaskHalt, (halt) => halts.set(name, halt))]
  const fronted = yield* elected({ level: 12, settings, clockOffsetOf, swaps })
  const { at, cluster, leader } = fronted
  yield* inTime(at(leader, Effect.andThen(enableStorage, cutOver)))
  const grant: Grant = { name: "shop", role: "read", prefix: text("shop/"), pin }
  const access = { grants: new Map([["shop", grant]]), isClosed: false }
  const serve = Effect.gen(function* () {
    const admin = yield* AccessAdmin
    const store = yield* KvStore
    const { getAll } = store.together!
    // A mark would stop the member for a rebuild.
    Object.assign(yield* DamageMark, { set: () => {} })
    const own = Context.make(KvStore, {
      ...store,
      together: { ...store.together!, getAll: wrap?.(getAll) ?? getAll }
    }).pipe(
      Context.add(AccessAdmin, {
        ...admin,
        current: () => access.grants,
        isClosed: () => access.isClosed
      })
    )
    const handlers = yield* Effect.provideContext(Handlers.buildInProcess("client"), own)
    const context = Context.merge(Context.merge(yield* Effect.context(), own), handlers)
    const open = yield* Effect.provideContext(DirectServer.make, context)
    // An access log turns the short way off.
    const logged = Context.add(context, AccessLog, (handler) => handler)
    const openOrdinary = yield* Effect.provideContext(DirectServer.make, logged)
    return { context, open, openOrdinary, drain: Context.get(handlers, RpcDrain).drain }
  })
  const servers = new Map()
  for (const name of founders) servers.set(name, yield* cluster.on(name, at(name, serve)))
  return {
    ...fronted,
    access,
    clock,
    halts,
    drain: (name: string) => servers.get(name).drain as Effect.Effect<void>,
    connect: (name: string, caller = shop) => connect(servers.get(name), caller),
    connectOrdinary: (name: string, caller = shop) =>
      connect({ ...servers.get(name), open: servers.get(name).openOrdinary }, caller)
  }
})

export type Scene = Effect.Success<ReturnType<typeof setUp>>

export interface Get {
  /** The response as text, once it has arrived. */
  outcome?: string
  way?: "short" | "ordinary"
  readonly cancel: () => void
}

function connect({ context, open }, caller: Caller) {
  const gets = new Map<number, Get & { readonly withExpiry: boolean }>()
  const reading = Latch.makeUnsafe(true)
  let isReading = true
  const deliver = (bytes: Uint8Array, way: Get["way"]) => {
    const [part] = new DirectMessage.Splitter().split(bytes)
    const response = Result.getOrThrow(DirectMessage.decode(part!.bytes)) as DirectMessage.Response
    const get = gets.get(response.id)!
    if (get.outcome !== undefined) throw new Error("a get was answered twice")
    Object.assign(get, { way, outcome: outcomeOf(response, get.withExpiry) })
  }
  const connection: DirectServer.Connection = open(
    (bytes) => Effect.map(reading.await, () => deliver(bytes, "ordinary")),
    (bytes) => {
      if (isReading) deliver(bytes, "short")
      return isReading
    }
  )
  const receive = connection.receiverWith(Context.add(context, RequestCaller, caller))
  return {
    receive,
    close: connection.close,
    setReading: (value: boolean) => {
      isReading = value
      if (value) reading.openUnsafe()
      else reading.closeUnsafe()
    },
    get: (key: string, { stale = false, withExpiry = false } = {}): Get => {
      const id = gets.size + 1
      gets.set(id, { withExpiry, cancel: () => void receive({ _tag: "Cancellation", id }) })
      receive({ _tag: "Gets", id, keys: [text(key)], stale, withExpiry })
      return gets.get(id)!
    }
  }
}

function outcomeOf(response: DirectMessage.Response, withExpiry: boolean): string {
  if (response._tag === "Defect") return `defect ${response.cause}`
  if (response._tag === "Refusal") return `refused ${response.failure._tag}`
  const [answer] = response.answers
  if (!(answer instanceof Uint8Array)) return `failed ${answer?._tag}`
  const found = Result.getOrThrow(KvFrame.decodeFound(answer))
  if (found === undefined) return "absent"
  const lifetime = withExpiry ? ` until ${found.expiresAt}` : ""
  return `found ${Buffer.from(found.value)} at ${found.revision}${lifetime}`
}
