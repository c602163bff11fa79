/**
 * The services of a client, on top of any `ClientTransport`: a network, or a node in the same process.
 *
 * Proof: `test/layers/client/SealogClient.test.ts`, `test/layers/node/open/Open.test.ts`.
 */
import * as Layer from "effect/Layer"
import * as CallerGuard from "../base/calls/CallerGuard.ts"
import * as ServiceSpans from "../base/calls/ServiceSpans.ts"
import * as AdministrationClient from "./AdministrationClient.ts"
import * as ClusterOperationsClient from "./ClusterOperationsClient.ts"
import * as KvStoreClient from "./KvStoreClient.ts"
import * as LeasesClient from "./LeasesClient.ts"
import * as WatchClient from "./WatchClient.ts"

export const layer = Layer.provideMerge(
  ServiceSpans.client,
  Layer.mergeAll(
    KvStoreClient.layer,
    WatchClient.layer,
    LeasesClient.layer,
    Layer.provideMerge(AdministrationClient.layer, ClusterOperationsClient.layer)
  )
).pipe(CallerGuard.ofLayer)
