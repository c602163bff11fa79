/**
 * An in-memory store of the invitations that this member has issued (SPEC §15).
 *
 * Proof: `test/e2e/Invited.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Queue from "effect/Queue"
import type { Caller } from "../../../domain/membership/access/AccessPolicy.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { InvitationRefused } from "../../../domain/membership/members/Errors.ts"
import type { Introduction } from "../../../domain/replication/peer/Introduction.ts"
import * as Invitation from "../../../domain/replication/peer/Invitation.ts"
import { InvitationBook } from "../../../domain/replication/peer/InvitationBook.ts"
import * as JoinSecret from "../../../domain/replication/peer/JoinSecret.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import { Invitations } from "../../../services/node/Invitations.ts"
import { PeerAddress } from "../../../services/node/PeerAddress.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import { NodeIdentity } from "../../../services/storage/NodeIdentity.ts"

const limits = { countMax: 64, keptMillis: 3_600_000 }
/** The maximum number of queued requests to join. Further requests are dropped, and the senders retry. */
const waitingMax = 8

interface Waiting {
  readonly by: Buffer
  readonly introduction: Introduction
}

const make = Effect.fnUntraced(function* (foundingKey: JoinSecret.JoinKey | undefined) {
  const applied = yield* AppliedState
  const clock = yield* Clock.Clock
  const csprng = yield* Csprng
  const identity = yield* NodeIdentity
  const { address } = yield* PeerAddress
  const book = new InvitationBook<Caller>(limits)
  const waiting = yield* Queue.dropping<Waiting>(waitingMax)
  const now = () => clock.currentTimeMillisUnsafe()
  return Invitations.of({
    foundingKey,
    invite: Effect.flatMap(RequestCaller, (host) => {
      const refuse = (reason: InvitationRefused["reason"]) =>
        Effect.fail(new InvitationRefused({ reason }))
      if (address === undefined) return refuse("noPeerAddress")
      if (applied.members.level < Level.memberPins) return refuse("noKeys")
      const { key, text } = JoinSecret.make(csprng.bytes(NodeKey.seedBytes))
      if (!book.keep(NodeKey.publicOf(key), now(), host)) return refuse("tooMany")
      const join = Invitation.format(address, identity.pin, text)
      return Effect.succeed({ join, validMillis: limits.keptMillis })
    }),
    claims: (by, introduction) => book.claims(by, introduction, now()),
    letIn: (by, introduction) => {
      Queue.offerUnsafe(waiting, { by, introduction })
      return book.whyNot(by)
    },
    next: Queue.take(waiting).pipe(
      Effect.repeat({ until: ({ by }) => book.isOpen(by) }),
      Effect.map(({ by, introduction }) => ({
        introduction,
        // `hostOf` returns the caller that created the invitation. If that caller is no longer known, assume
        // an anonymous local user.
        invitedBy: book.hostOf(by) ?? { _tag: "Anybody" },
        isIn: () => book.use(by),
        isNotIn: (why) => book.fail(by, why)
      }))
    )
  })
})

/** Provides `Invitations`. Pass `foundingKey` if this node was started with `--bootstrap-secret`. */
export const layer = (foundingKey?: JoinSecret.JoinKey) =>
  Layer.effect(Invitations, make(foundingKey))
