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
  kek: "put the previous KEK file back. The file may now hold a KEK that you have removed, and adding that KEK would undo its removal. Only if the KEK is new, add it with `sealog encryption slot add NAME --kek-file FILE`"
} satisfies Record<Reason, string>

/** `reason` can come from a later release. */
export const remedyOf = (reason: string): string =>
  `keep the node running, and ${Object.hasOwn(remedies, reason) ? remedies[reason] : "read its log"}`
