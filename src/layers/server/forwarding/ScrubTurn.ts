/**
 * Keeps two members from scrubbing at once, even if two commands run (SPEC §18).
 *
 * A member first claims the turn, and then asks the other members for their claims. So of two members that
 * start together, at least one sees the other's claim. The member with the higher id gives way.
 * Proof: `test/layers/server/forwarding/ClusterScrub.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { ScrubNotDone } from "../../../domain/encryption/scrub/Errors.ts"
import type { MemberId, NodeName } from "../../../domain/Ids.ts"

interface Member {
  readonly id: MemberId
  readonly nodeName: NodeName
}

export interface ScrubTurn<E> {
  /** Whether this member scrubs, or is about to. */
  readonly isClaimed: () => boolean
  /** Runs `scrub`, unless a scrub already runs on any member. */
  readonly run: <A, F>(scrub: Effect.Effect<A, F>) => Effect.Effect<A, E | F | ScrubNotDone>
}

/** A member asks again this often, while it waits for members with higher ids to give way. */
const looksMax = 5
const lookMillis = 100

/** `rivals` returns the other members that claim the turn. It must fail if a member does not answer. */
export function make<E>(
  self: Member,
  rivals: Effect.Effect<ReadonlyArray<Member>, E>
): ScrubTurn<E> {
  const { nodeName } = self
  let isClaimed = false
  const requireNoRival = Effect.repeat(rivals, {
    while: (members) => members.length > 0 && members.every(({ id }) => id > self.id),
    schedule: Schedule.spaced(lookMillis),
    times: looksMax
  }).pipe(
    Effect.flatMap(([rival]) =>
      rival === undefined
        ? Effect.void
        : Effect.fail(new ScrubNotDone({ nodeName, reason: "inProgress", runsOn: rival.nodeName }))
    )
  )
  const claim = Effect.suspend(() => {
    if (isClaimed) return Effect.fail(new ScrubNotDone({ nodeName, reason: "inProgress" }))
    isClaimed = true
    return Effect.void
  })
  const release = Effect.sync(() => {
    isClaimed = false
  })
  return {
    isClaimed: () => isClaimed,
    run: (scrub) =>
      Effect.acquireUseRelease(
        claim,
        () => Effect.andThen(requireNoRival, scrub),
        () => release
      )
  }
}
