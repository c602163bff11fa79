/**
 * A member's lag: the number of committed entries that the member has not acknowledged (SPEC §15).
 *
 * Proof: `test/domain/membership/members/Lag.test.ts`.
 */

/** Returns how many committed entries a member lacks. Returns 0 if its log reaches the commit index. */
export const of = (position: {
  readonly commitIndex: number
  readonly lastIndex: number
}): number => Math.max(0, position.commitIndex - position.lastIndex)

/** Returns how far a member's log (`lastIndex`) is behind the highest commit index in `statuses`. */
export const among = (
  statuses: ReadonlyArray<{ readonly commitIndex: number }>,
  { lastIndex }: { readonly lastIndex: number }
): number =>
  of({ commitIndex: Math.max(0, ...statuses.map(({ commitIndex }) => commitIndex)), lastIndex })

/** Whether the leader, if it is among `statuses`, reports that the lag of this member grows. */
export const isGrowing = (
  statuses: ReadonlyArray<{ readonly fallingBehind?: ReadonlyArray<string> }>,
  nodeName: string
): boolean => statuses.some(({ fallingBehind }) => fallingBehind?.includes(nodeName) === true)

export const growthOf = (nodeName: string): string =>
  `the lag of ${nodeName} grows, because the writes outrun its link or its disk`

export const growthRemedy = "slow down the writers"
