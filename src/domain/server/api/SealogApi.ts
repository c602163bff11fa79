/**
 * The whole RPC contract that a node serves: KV, administration and membership (SPEC §7, §12, §15).
 *
 * Client and server must use the same RPC group and the same limit on the size of a frame. An oversized frame
 * would break the connection, and every call on that connection would fail. So a client checks sizes before
 * sending.
 * Proof: `test/layers/server/rpc/RpcSocket.test.ts`.
 */
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import { AccessApi, AuthMiddleware } from "./AccessApi.ts"
import { AdminApi } from "./AdminApi.ts"
import { AuditApi } from "./AuditApi.ts"
import { CheckApi } from "./CheckApi.ts"
import { KvApi } from "./KvApi.ts"
import { LeaseApi } from "./LeaseApi.ts"
import { MemberApi } from "./MemberApi.ts"
import { PurgeApi } from "./PurgeApi.ts"
import { ReplicaApi } from "./ReplicaApi.ts"
import { ScrubApi } from "./ScrubApi.ts"
import { SnapshotApi } from "./SnapshotApi.ts"
import { WatchApi } from "./WatchApi.ts"

export const SealogApi = KvApi.merge(
  AdminApi,
  MemberApi,
  AccessApi,
  SnapshotApi,
  AuditApi,
  CheckApi,
  ReplicaApi,
  ScrubApi,
  PurgeApi,
  WatchApi,
  LeaseApi
).middleware(AuthMiddleware)

/** The size limit of an RPC message, for client and server. The largest request or response fits. */
export const frameBytesMax = 8 * Limits.mebibyte

/** A generous upper bound on the encoding overhead of one range entry, compare or operation. */
const itemOverheadBytes = 128

invariant(
  Limits.requestBytesMax + Limits.mebibyte <= frameBytesMax,
  "the largest request, with its envelope, fits in a frame"
)
invariant(
  Limits.answerBytesMax + Limits.rangeEntriesMax * itemOverheadBytes + Limits.mebibyte <=
    frameBytesMax,
  "the largest answer, with its envelope, fits in a frame"
)
/** Generous upper bounds on a listed client without its prefixes, and on the overhead of one prefix. */
const [clientBytes, prefixOverheadBytes] = [512, 48]
invariant(
  Limits.grantsMax *
    (clientBytes + Limits.keyBytesMax + Limits.grantPrefixesMax * prefixOverheadBytes) +
    Limits.otherPrefixesBytesMax <=
    frameBytesMax,
  "the longest list of clients fits in a frame"
)
