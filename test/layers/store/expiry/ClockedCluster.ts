/** Three members whose wall clocks a test can shift. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import type { KvStore } from "../../../../src/services/store/KvStore.ts"
import { elected, inTime } from "../../../support/FrontedCluster.ts"
import { text } from "../../../support/NodeCalls.ts"

export const day = 86_400_000
export const pass = (millis: number) => inTime(Effect.sleep(millis))

export const setUp = Effect.fnUntraced(function* (settings: { expiryKeysMax?: number } = {}) {
  const offsets: Record<string, number> = {}
  const clockOffsetOf = (name: string) => 100 * day + (offsets[name] ?? 0)
  const fronted = yield* elected({ level: 12, clockOffsetOf, settings })
  const { at, cluster } = fronted
  return {
    ...fronted,
    offsets,
    on: <A, E>(name: string, call: Effect.Effect<A, E, KvStore>) => inTime(at(name, call)),
    holders: (key: string) =>
      cluster.openNames.filter(
        (name) => cluster.applier(name).lifetimeOf(text(key)).expiresAt !== undefined
      ),
    faultOf: (name: string) =>
      Context.get(cluster.services(name), NodeStatus).read().expiryFault?.reason
  }
})
