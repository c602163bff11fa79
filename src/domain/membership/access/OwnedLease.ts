/**
 * Ties a lease to its client. The client generates a lease id, and this module converts it into an id that
 * also identifies the client (SPEC §21, §23). Another client can renew the lease, revoke it or attach keys to
 * it only if that client is an administrator.
 *
 * Proof: `AccessPolicy.test.ts`.
 */

import { LeaseId } from "../../Ids.ts"
import * as Owner from "../grants/Owner.ts"
import type { Caller } from "./Caller.ts"

export const of = (caller: Caller, leaseId: LeaseId): LeaseId =>
  caller._tag === "Client" ? LeaseId.make(Owner.idOf(caller.pin, "sealog/lease", leaseId)) : leaseId

/** Returns true if the caller may use the lease. A client with an access file may use only its own leases. */
export const isOf = (caller: Caller, leaseId: LeaseId): boolean =>
  caller._tag !== "Client" || Owner.ownerIn(leaseId) === Owner.of(caller.pin)
