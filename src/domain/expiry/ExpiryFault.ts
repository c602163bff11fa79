/** The conditions of a member that delay the expiry of keys, or put keys at risk (SPEC §28). */

export const reasons = ["off", "noAgreement", "clockWrong"] as const
export type Reason = (typeof reasons)[number]

export const details: Readonly<Record<Reason, string>> = {
  off: "it runs with --no-expiry, so it serves expired keys, and deletes none while it leads",
  noAgreement:
    "it finds no majority of voters whose clocks agree, so keys do not expire and puts with a ttl fail; correct the clocks, or start the missing voters",
  clockWrong: "its clock differs from the majority's by more than 2 seconds; correct that clock"
}
