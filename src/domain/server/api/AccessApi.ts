/**
 * The RPC contract for access control, and the middleware that authorizes every request (SPEC §21).
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/e2e/Access.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as RpcMiddleware from "effect/rpc/RpcMiddleware"
import * as Schema from "effect/Schema"
import { CapabilityCheckFailed } from "../../encryption/capability/Errors.ts"
import { DekUnknown } from "../../encryption/Errors.ts"
import { KeyId, namePattern, Pin } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import { roles } from "../../membership/grants/Access.ts"
import { AccessDenied, AccessRefused } from "../../membership/grants/Errors.ts"
import { fileStates } from "../../membership/grants/UsedClusterKeys.ts"
import { MembershipChangeInProgress } from "../../membership/members/Errors.ts"
import { LeaderLost } from "../../replication/engine/Errors.ts"
import { proposeFailures } from "./ProposeFailures.ts"

/** The authorization middleware. It runs before every handler. */
export class AuthMiddleware extends RpcMiddleware.Service<AuthMiddleware>()("sealog/Judged", {
  error: AccessDenied
}) {}

const Name = Schema.String.check(Schema.isPattern(namePattern))
const Role = Schema.Literals(roles)
const Prefix = Schema.Uint8Array.check(Schema.isMaxLength(Limits.keyBytesMax))
const Grant = Schema.Struct({ name: Name, role: Role, prefix: Prefix, pin: Pin })

const otherPrefixes = Schema.optionalKey(
  Schema.Array(Schema.Struct({ prefix: Prefix, isReadOnly: Schema.Boolean })).check(
    Schema.isMinLength(1),
    Schema.isMaxLength(Limits.grantPrefixesMax - 1)
  )
)
const Rights = Schema.Struct({ role: Role, prefix: Prefix, otherPrefixes })

const granting = {
  success: Schema.Struct({ fingerprint: Pin, wasAlready: Schema.Boolean }),
  error: Schema.Union([
    ...proposeFailures,
    LeaderLost,
    AccessRefused,
    CapabilityCheckFailed,
    MembershipChangeInProgress
  ])
}

const ListedGrant = Schema.Struct({
  ...Grant.fields,
  /** Whether the client's access file is up to date. */
  accessFile: Schema.optionalKey(Schema.Literals(fileStates)),
  /** The cluster's current fingerprint, which the client's access file should name. */
  fingerprint: Schema.optionalKey(Pin),
  /** The client's prefixes besides `prefix`, if it has several. */
  otherPrefixes
})

export class AccessApi extends RpcGroup.make(
  Rpc.make("AccessList", { success: Schema.Array(ListedGrant) }),
  Rpc.make("AccessAdd", { payload: Grant, ...granting }),
  /** Grants several prefixes. Release 2.0.0 would ignore a new field of `AccessAdd`, and grant only one. */
  Rpc.make("AccessAddSeveral", { payload: { ...Grant.fields, otherPrefixes }, ...granting }),
  /** Replaces a client's role and prefixes. */
  Rpc.make("AccessChange", {
    payload: { name: Name, rights: Rights },
    success: Schema.Struct({ before: Rights, wasAlready: Schema.Boolean }),
    error: Schema.Union([...proposeFailures, LeaderLost, AccessRefused])
  }),
  /** Derives a new cluster key from the storage DEK `keyId`. */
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
  /**
   * A member sends this request to report which cluster key a client used to verify the cluster. `keyId`
   * identifies the data key from which that cluster key is derived.
   */
  Rpc.make("AccessSeen", {
    payload: { pin: Pin, keyId: KeyId },
    error: Schema.Union([...proposeFailures, LeaderLost])
  }),
  /**
   * Returns the clients that use the cluster key of this DEK at the responding node, recorded or not. The
   * leader asks every member before it retires the DEK.
   */
  Rpc.make("AccessUsers", { payload: { keyId: KeyId }, success: Schema.Array(Pin) }),
  Rpc.make("AccessRemove", {
    payload: { name: Name },
    success: Schema.Struct({
      wasAlready: Schema.Boolean,
      clientCount: Schema.Int,
      /** True if local users stay locked out after the last client is removed. */
      isClosed: Schema.optionalKey(Schema.Boolean),
      leaseCount: Schema.optionalKey(Schema.Int),
      leasedKeyCount: Schema.optionalKey(Schema.Int)
    }),
    error: Schema.Union([...proposeFailures, LeaderLost])
  }),
  /** Gives local users access again. */
  Rpc.make("AccessOpen", {
    success: Schema.Struct({ wasAlready: Schema.Boolean }),
    error: Schema.Union([...proposeFailures, LeaderLost, AccessRefused])
  })
) {}
