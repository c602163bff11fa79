/**
 * Maps the lease id that a client draws to an id that only this client can use: nobody else can renew the
 * lease, revoke it, or put keys under it (SPEC §21, §23). Proof: `Judgement.test.ts`.
 */
import * as Owner from "../grants/Owner.ts"
import { LeaseId } from "../Ids.ts"
import type { Caller } from "./Caller.ts"

export const of = (caller: Caller, drawn: LeaseId): LeaseId =>
  caller._tag === "Client" ? LeaseId.make(Owner.idOf(caller.pin, "sealog/lease", drawn)) : drawn

/** Callers that are not clients with a key may use all leases. */
export const isOf = (caller: Caller, leaseId: LeaseId): boolean =>
  caller._tag !== "Client" || Owner.ownerIn(leaseId) === Owner.of(caller.pin)
