/**
 * Checks that a lock has one holder at a time, and that each holder's fencing number is greater than all
 * earlier ones (SPEC §23).
 *
 * Proof: `test/nemesis/LockJudge.test.ts`.
 */
import { lockName, type Turn, type Witnessed } from "./Witnessed.ts"

/** Returns one sentence for each violation. */
export function findings({
  turns,
  watched
}: Pick<Witnessed, "turns" | "watched">): ReadonlyArray<string> {
  const queueRevisions = new Set(
    watched.flatMap(({ told }) =>
      told.flatMap(({ changes, revision }) =>
        changes.some(({ createRevision, key }) => isQueueKey(key) && createRevision === revision)
          ? [revision]
          : []
      )
    )
  )
  const inOrder = turns.toSorted((a, b) => a.beganAt - b.beganAt)
  return [
    ...inOrder.flatMap((turn, at) => (at === 0 ? [] : conflicts(inOrder.slice(0, at), turn))),
    ...inOrder.flatMap((turn) =>
      watched.length === 0 || queueRevisions.has(turn.fencing)
        ? []
        : [`${describe(turn)}, but no waiter's key has that revision`]
    )
  ]
}

const isQueueKey = (key: string): boolean => key.startsWith(`${lockName}/`)

/** Compares a turn with two earlier turns: the one with the highest fencing number, and the last to end. */
function conflicts(before: ReadonlyArray<Turn>, turn: Turn): ReadonlyArray<string> {
  const highest = before.reduce((most, other) => (other.fencing > most.fencing ? other : most))
  const longest = before.reduce((last, other) => (other.endedAt > last.endedAt ? other : last))
  return [
    ...(turn.fencing > highest.fencing ? [] : [`${describe(turn)}, after ${describe(highest)}`]),
    ...(turn.beganAt >= longest.endedAt
      ? []
      : [
          `${describe(turn)}, ${(longest.endedAt - turn.beganAt).toFixed(1)} ms too early: ${describe(longest)}`
        ])
  ]
}

const describe = ({ beganAt, fencing, holder }: Turn): string =>
  `${holder} had the lock at ${beganAt.toFixed(3)} with number ${fencing}`
