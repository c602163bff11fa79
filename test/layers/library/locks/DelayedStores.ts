/** The stores of a client, a leader and a follower, whose writes a test can delay while reads go on. */
import { vi } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import type { PayloadOf } from "../../../../src/domain/server/api/Operations.ts"
import * as Expiry from "../../../../src/domain/store/expiry/Expiry.ts"
import { ClientTransport } from "../../../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../../../src/layers/client/KvStoreClient.ts"
import * as LocksLive from "../../../../src/layers/library/locks/LocksLive.ts"
import { OwnNode } from "../../../../src/layers/node/OwnNode.ts"
import type { KvStore } from "../../../../src/services/store/KvStore.ts"
import type { Leases } from "../../../../src/services/store/Leases.ts"
import type { Watch } from "../../../../src/services/store/Watch.ts"
import { elected } from "../../../support/FrontedCluster.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { wayTo } from "../../../support/WayToNode.ts"

export type Services = Context.Context<KvStore | Leases | Watch>

export interface DelayedStore {
  /** The services of the program whose writes are delayed. */
  readonly own: Services
  /** The services of another program. */
  readonly other: Services
}

/** Runs before a write of a key under `data/` is applied. */
export type Delay = Effect.Effect<void>

export const writesData = (writes: PayloadOf<"KvWriteAll">["writes"]): boolean =>
  writes.some(({ command }) =>
    Expiry.partsOf(command).some(({ key }) => Buffer.from(key).toString().startsWith("data/"))
  )

/** Later frames overtake a delayed frame. */
export const ofClient = Effect.fnUntraced(function* (delay: Delay) {
  const node = yield* Layer.build(quietNode())
  const rpc = yield* Context.get(node, OwnNode).connect
  const way = wayTo({
    ...rpc,
    KvWriteAll: (frame: PayloadOf<"KvWriteAll">) =>
      Effect.andThen(writesData(frame.writes) ? delay : Effect.void, rpc.KvWriteAll(frame))
  })
  const client = yield* Layer.build(Layer.fresh(KvStoreClient.layer)).pipe(
    Effect.provideService(ClientTransport, { way, deadlineMillis: 30_000 })
  )
  const store: DelayedStore = { own: Context.merge(node, client), other: node }
  return store
})

/** The leader has the write in its log, but the followers receive it late. */
const ofMember = (role: "leader" | "follower") =>
  Effect.fnUntraced(function* (delay: Delay) {
    const { at, cluster, followers, leader } = yield* elected({ level: Level.newest })
    const { network } = cluster
    const deliver = network.deliver.bind(network)
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    vi.spyOn(network, "deliver").mockImplementation((message, caller) => {
      const isDelayed =
        message._tag === "Append" &&
        message.entries.some(({ data }) => Buffer.from(data).includes("data/"))
      if (!isDelayed) return deliver(message, caller)
      runFork(Effect.map(delay, () => deliver(message, caller)))
      return true
    })
    const servicesOf = (name: string) => at(name, Effect.context<KvStore | Leases | Watch>())
    const store: DelayedStore = {
      own: yield* servicesOf(role === "leader" ? leader : followers[0]),
      other: yield* servicesOf(followers[1])
    }
    return store
  })

export const kinds = {
  "a client": ofClient,
  "an embedded leader": ofMember("leader"),
  "an embedded follower": ofMember("follower")
}

/** Adds locks and elections to the services, until the scope closes. */
export const withLocks = (services: Services) =>
  Layer.build(
    Layer.fresh(Layer.merge(LocksLive.layer({ ttl: 60_000 }), LocksLive.elections()))
  ).pipe(
    Effect.provideContext(Context.omit(Layer.CurrentMemoMap)(services)),
    Effect.map((locks) => Context.merge(services, locks))
  )
