/**
 * The header that marks a forwarded request and names the member that it is meant for (SPEC §9).
 *
 * Another node that has since taken over the member's endpoint never serves the request. Proof:
 * `test/layers/front/ForwardingAddressee.test.ts`.
 */
import type { ClusterId, MemberId } from "../Ids.ts"

/** A request with this header is never forwarded again, whatever the header's value. */
export const name = "sealog-forwarded"

/** One member of one cluster. Member ids are never reused within a cluster. */
export interface Addressee {
  readonly clusterId: ClusterId
  readonly memberId: MemberId
}

/**
 * Returns the header's value for this addressee. A node compares the received value with its own instead of
 * parsing it, so each addressee has exactly one spelling.
 */
export const valueFor = ({ clusterId, memberId }: Addressee): string => `${clusterId}/${memberId}`
