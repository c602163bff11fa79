/**
 * Refuses a write that would halt the last copy of a state (SPEC §26).
 *
 * Proof: `test/layers/replication/integrity/LastCopyWrites.test.ts`.
 */
import * as Effect from "effect/Effect"
import { SpaceLow } from "../../domain/replication/engine/Errors.ts"
import * as Mark from "../../domain/replication/integrity/Mark.ts"
import { isDamage } from "../../domain/replication/integrity/StateDamage.ts"
import type { Request, SessionId } from "../../domain/replication/log/Request.ts"
import { SessionUnknown } from "../../domain/store/session/Errors.ts"
import * as SessionTable from "../../domain/store/session/SessionTable.ts"
import { Boot } from "../../services/node/Boot.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { DamageMark } from "../../services/replication/DamageMark.ts"
import { makeIsLastCopy } from "../../services/replication/LastCopy.ts"
import { type ProposeRejection, RaftEngine } from "../../services/replication/RaftEngine.ts"
import { StateStore } from "../../services/storage/StateStore.ts"

export type Refusal = ProposeRejection | SessionUnknown | SpaceLow

/** Of the released errors of every write, only `SpaceLow` means "not applied, and do not retry". */
const refusal = (): SpaceLow => new SpaceLow({ freeBytes: 0, freeBytesMin: 0, isDamaged: true })

/** Only a marked node pays for this guard. */
export const make: Effect.Effect<
  (write: Request) => Refusal | undefined,
  never,
  AppliedState | DamageMark | RaftEngine
> = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const mark = yield* DamageMark
  const isLastCopy = yield* makeIsLastCopy(applied)
  return ({ content, session }) => {
    if (!Mark.isConvicted(mark.current()) || !isLastCopy()) return undefined
    const intake = engine.intake()
    if (intake._tag === "Shut") return intake.reason
    if (session !== undefined) {
      const isNew = mark.unlessDamaged(() => applied.isNewWrite(session))
      // This error makes the client open another session.
      if (isNew === undefined) return new SessionUnknown({ sessionId: session.sessionId })
      // A refusal of a repeated write would deny that it was applied.
      if (!isNew) return undefined
    }
    return isDamage(applied.rehearse(content)?.error) ? refusal() : undefined
  }
})

/** Guards a new session even before a mark, because its id can lie next to any damaged record. */
export const makeForSessions: Effect.Effect<
  (sessionId: SessionId) => SpaceLow | undefined,
  never,
  AppliedState | Boot | DamageMark | StateStore
> = Effect.gen(function* () {
  const applied = yield* AppliedState
  const mark = yield* DamageMark
  const { groupId } = yield* Boot
  const { reader } = yield* StateStore
  const isLastCopy = yield* makeIsLastCopy(applied)
  return (sessionId) => {
    const read = () => applied.session(sessionId) ?? SessionTable.countOf(reader, groupId)
    return isLastCopy() && mark.unlessDamaged(read) === undefined ? refusal() : undefined
  }
})
