/**
 * A member's answer when another member asks about a node that it does not know (SPEC §9).
 *
 * `removed` is final even if the answering member is behind, because an id is never reused. `unknown` means
 * that the id or the key may be newer than that member's state.
 * Proof: `test/domain/members/Standing.test.ts`.
 */
import type { Incarnation, MemberId, Pin } from "../Ids.ts"
import type { Members } from "./Members.ts"

export type Standing = "member" | "removed" | "unknown"

interface Subject {
  readonly id: MemberId
  readonly incarnation: Incarnation
  readonly pin: Pin
}

export function standingOf(
  { byId, nextMemberId }: Pick<Members, "byId" | "nextMemberId">,
  { id, incarnation, pin }: Subject
): Standing {
  if (id >= nextMemberId) return "unknown"
  const row = byId.get(id)
  if (row?.incarnation !== incarnation) return "removed"
  return row.pin === pin ? "member" : "unknown"
}

/** One `removed` overrides every `member`, which may be outdated. Returns `undefined` if no member knows. */
export function agreed(
  answers: ReadonlyArray<Standing | undefined>
): "member" | "removed" | undefined {
  if (answers.includes("removed")) return "removed"
  return answers.includes("member") ? "member" : undefined
}
