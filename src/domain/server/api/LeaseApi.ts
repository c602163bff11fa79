/**
 * The RPC contract for leases (SPEC §23).
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/e2e/Leases.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { LeaseId } from "../../Ids.ts"
import { LeaseTimeOutOfRange, LeaseUnknown, TooManyLeases } from "../../store/lease/Errors.ts"
import { UpgradeUnfinished } from "../../store/watch/Errors.ts"
import { proposeFailures } from "./ProposeFailures.ts"

export class LeaseApi extends RpcGroup.make(
  /** Creates a lease. Use the returned id from then on: it may differ from the `leaseId` that you sent. */
  Rpc.make("LeaseGrant", {
    payload: { leaseId: LeaseId, ttlMillis: Schema.Finite },
    success: Schema.Struct({ leaseId: LeaseId }),
    error: Schema.Union([...proposeFailures, LeaseTimeOutOfRange, TooManyLeases, UpgradeUnfinished])
  }),
  Rpc.make("LeaseKeepAlive", {
    payload: { leaseId: LeaseId },
    success: Schema.Struct({ ttlMillis: Schema.Int }),
    error: Schema.Union([...proposeFailures, LeaseUnknown])
  }),
  Rpc.make("LeaseRevoke", {
    payload: { leaseId: LeaseId },
    success: Schema.Struct({ wasThere: Schema.Boolean }),
    error: Schema.Union(proposeFailures)
  }),
  Rpc.make("LeaseList", {
    success: Schema.Array(
      Schema.Struct({
        leaseId: LeaseId,
        ttlMillis: Schema.Int,
        remainingMillis: Schema.Finite,
        keyCount: Schema.Int
      })
    ),
    error: Schema.Union(proposeFailures)
  })
) {}
