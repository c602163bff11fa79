/**
 * The header that marks a forwarded request and names the member that it is meant for (SPEC §9).
 *
 * If a different node now listens at that member's endpoint, that node never serves the request.
 * Proof: `test/layers/front/ForwardingAddressee.test.ts`.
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
 * Returns the header's value for this addressee. The receiving node does not parse the value, but compares it
 * with the value computed for itself. Each addressee therefore has exactly one spelling.
 */
export const valueFor = ({ clusterId, memberId }: Addressee): string => `${clusterId}/${memberId}`
