/** Who may use the cluster, on the wire, and that every request is judged by it (SPEC §21). */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as RpcMiddleware from "effect/rpc/RpcMiddleware"
import * as Schema from "effect/Schema"
import { CapabilityCheckFailed } from "../capability/Errors.ts"
import { DekUnknown } from "../encryption/Errors.ts"
import { LeaderLost } from "../engine/Errors.ts"
import { roles } from "../grants/Access.ts"
import { AccessDenied, AccessRefused } from "../grants/Errors.ts"
import { fileStates } from "../grants/SeenKeys.ts"
import { KeyId, namePattern, Pin } from "../Ids.ts"
import * as Limits from "../Limits.ts"
import { MembershipChangeInProgress } from "../members/Errors.ts"
import { proposeFailures } from "./ProposeFailures.ts"

/** Runs in front of every handler. */
export class Judged extends RpcMiddleware.Service<Judged>()("sealog/Judged", {
  error: AccessDenied
}) {}

const Name = Schema.String.check(Schema.isPattern(namePattern))
const Grant = Schema.Struct({
  name: Name,
  role: Schema.Literals(roles),
  prefix: Schema.Uint8Array.check(Schema.isMaxLength(Limits.keyBytesMax)),
  pin: Pin
})

const ListedGrant = Schema.Struct({
  ...Grant.fields,
  /** Absent in answers of earlier releases, as is the next one. */
  accessFile: Schema.optionalKey(Schema.Literals(fileStates)),
  /** Of the cluster, which its access file should name. */
  fingerprint: Schema.optionalKey(Pin)
})

export class AccessApi extends RpcGroup.make(
  Rpc.make("AccessList", { success: Schema.Array(ListedGrant) }),
  Rpc.make("AccessAdd", {
    payload: Grant,
    success: Schema.Struct({ fingerprint: Pin, wasAlready: Schema.Boolean }),
    error: Schema.Union([
      ...proposeFailures,
      LeaderLost,
      AccessRefused,
      CapabilityCheckFailed,
      MembershipChangeInProgress
    ])
  }),
  /** Unknown to members of earlier releases. */
  Rpc.make("AccessRenewKey", {
    payload: { keyId: KeyId },
    success: Schema.Struct({ fingerprint: Pin }),
    error: Schema.Union([
      ...proposeFailures,
      LeaderLost,
      DekUnknown,
      CapabilityCheckFailed,
      MembershipChangeInProgress
    ])
  }),
  /** Of members: a client has used that key of the cluster. Unknown to members of earlier releases. */
  Rpc.make("AccessSeen", {
    payload: { pin: Pin, keyId: KeyId },
    error: Schema.Union([...proposeFailures, LeaderLost])
  }),
  Rpc.make("AccessRemove", {
    payload: { name: Name },
    success: Schema.Struct({
      wasAlready: Schema.Boolean,
      clientCount: Schema.Int,
      /** Absent in answers of earlier releases, as are the next ones. */
      isClosed: Schema.optionalKey(Schema.Boolean),
      leaseCount: Schema.optionalKey(Schema.Int),
      leasedKeyCount: Schema.optionalKey(Schema.Int)
    }),
    error: Schema.Union([...proposeFailures, LeaderLost])
  }),
  /** Lets local users in again. Unknown to members of earlier releases. */
  Rpc.make("AccessOpen", {
    success: Schema.Struct({ wasAlready: Schema.Boolean }),
    error: Schema.Union([...proposeFailures, LeaderLost, AccessRefused])
  })
) {}
