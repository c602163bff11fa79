/**
 * The conditions of a member that delay the expiry of keys, or put keys at risk (SPEC §28).
 *
 * Proof: `test/layers/store/expiry/Clocks.test.ts`, `test/layers/store/expiry/KeyExpiry.test.ts`.
 */

export const reasons = ["off", "noAgreement", "clockWrong", "behind"] as const
export type Reason = (typeof reasons)[number]

export const details: Readonly<Record<Reason, string>> = {
  off: "it runs with --no-expiry, so it serves expired keys, and deletes none while it leads",
  noAgreement:
    "it finds no majority of voters whose clocks agree, so keys expire late; without a majority within a minute, keys do not expire and puts with a ttl fail; correct the clocks, or start the missing voters",
  clockWrong: "its clock differs from the majority's by more than 2 seconds; correct that clock",
  behind:
    "the number of expired keys that it must delete has not fallen for five minutes; put fewer keys with a ttl, or check its disk and its load"
}
