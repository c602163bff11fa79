/**
 * Why a running node would not survive its restart, and how to save its data meanwhile (SPEC §17).
 *
 * Proof: `test/e2e/RestartCheck.test.ts`.
 */

export const reasons = ["files", "kek"] as const

export type Reason = (typeof reasons)[number]

const remedies: Readonly<Record<string, string>> = {
  files:
    "put moved files back. Otherwise stop the writers, run `sealog snapshot save` and `sealog snapshot verify`, and only then stop the node and restore the snapshot. Replace a member only if a majority has no finding",
  kek: "put the old KEK file back, or add the new KEK with `sealog encryption slot add NAME --kek-file FILE`"
} satisfies Record<Reason, string>

/** `reason` can come from a later release. */
export const remedyOf = (reason: string): string =>
  `keep the node running, and ${Object.hasOwn(remedies, reason) ? remedies[reason] : "read its log"}`
