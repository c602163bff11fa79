/**
 * The header of a forwarded request. The header identifies the member that should receive the request
 * (SPEC §9).
 *
 * A different node might now listen at that member's address. Such a node sees from the header that the
 * request is for another member, and rejects it.
 * Proof: `test/layers/server/forwarding/ForwardingAddressee.test.ts`.
 */
import type { ClusterId, MemberId } from "../../Ids.ts"

/** The header's name. A request with this header is never forwarded again, whatever the header's value. */
export const name = "sealog-forwarded"

/** One member of one cluster. Member ids are never reused within a cluster. */
export interface Addressee {
  readonly clusterId: ClusterId
  readonly memberId: MemberId
}

/**
 * Returns the header's value for this addressee. The format must not change, because the receiving node calls
 * this function with its own ids, and compares the result with the header.
 */
export const valueFor = ({ clusterId, memberId }: Addressee): string => `${clusterId}/${memberId}`
