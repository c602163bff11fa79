/** The key-value services that a program calls: keys, watches and leases (SPEC §7, §22, §23). */
import * as Layer from "effect/Layer"
import * as HistoryExpiryLive from "./HistoryExpiryLive.ts"
import * as KvStoreLive from "./KvStoreLive.ts"
import * as LeasesLive from "./LeasesLive.ts"
import * as WatchLive from "./WatchLive.ts"

export const layer = Layer.mergeAll(
  ...[KvStoreLive.layer, WatchLive.layer, LeasesLive.layer],
  HistoryExpiryLive.layer
)
