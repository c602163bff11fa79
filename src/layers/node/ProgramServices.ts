/**
 * What a program calls, with a span on each call; and who leads, which every node can tell.
 *
 * Proof: `test/layers/ServiceSpans.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Replica } from "../../services/requests/Replica.ts"
import * as LeadershipLive from "../administration/LeadershipLive.ts"
import * as GivenBytes from "../GivenBytes.ts"
import * as ServiceSpans from "../ServiceSpans.ts"

/** Stands in front of the services that it requires. */
export const layer = Layer.mergeAll(
  LeadershipLive.layer,
  ServiceSpans.administration,
  Layer.effect(
    Replica,
    Effect.map(Replica, (service) => GivenBytes.replica(ServiceSpans.replica(service)))
  )
)

/** The same with the key-value store. */
export const layerKv = Layer.merge(layer, ServiceSpans.store)
