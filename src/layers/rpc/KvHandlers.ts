/**
 * The KV store behind RPC: each handler calls one method of `KvStore`, with room for its
 * answer.
 *
 * No decision is made here, and the source of a proposal is never taken from the wire. Proof:
 * `test/layers/rpc/RpcSocket.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as OwnedSession from "../../domain/access/OwnedSession.ts"
import { KvApi } from "../../domain/api/KvApi.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Txn from "../../domain/kv/Txn.ts"
import type { SessionId, SessionSequence } from "../../domain/log/Request.ts"
import { TooManySessions } from "../../domain/session/Errors.ts"
import { KvStore } from "../../services/requests/KvStore.ts"
import { RequestCaller } from "../../services/rpc/RequestCaller.ts"
import { AnswerRoom } from "./AnswerRoom.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as KvFrames from "./KvFrames.ts"
import * as Requests from "./Requests.ts"

export const layer = KvApi.toLayer(
  Effect.gen(function* () {
    const store = yield* KvStore
    const { serve } = yield* Requests.make

    return KvApi.of({
      KvPut: ({ key, lease, session: named, value }, request) =>
        Effect.flatMap(ownSession(named), (session) =>
          serve(request, ofNode(store.put(key, value, { lease, session })))
        ),
      KvDelete: ({ key, session: named }, request) =>
        Effect.flatMap(ownSession(named), (session) =>
          serve(request, ofNode(store.delete(key, { session })))
        ),
      KvGet: ({ key, stale }, request) =>
        Effect.flatMap(AnswerRoom, ({ read: room }) =>
          Effect.map(serve(request, store.get(key, { stale, room })), (found) =>
            found === undefined ? {} : { found }
          )
        ),
      KvRange: (range, request) =>
        Effect.flatMap(AnswerRoom, ({ read: room }) =>
          serve(request, store.range({ ...range, room }))
        ),
      KvTxn: ({ session: named, ...txn }, request) => {
        const asked = { _tag: "Txn", ...txn } as const
        const bytesMax = Txn.answerBytesMax(asked)
        const done = Effect.flatMap(ownSession(named), (session) =>
          serve(request, ofNode(store.txn({ ...txn, session })))
        )
        return bytesMax === 0
          ? done
          : Effect.flatMap(AnswerRoom, ({ written }) =>
              Effect.andThen(written.take(bytesMax), done)
            )
      },
      KvOpenSession: ({ sessionId }, request) =>
        Effect.flatMap(own(sessionId), (id) => serve(request, store.openSession(id))),
      KvCloseSession: ({ sessionId }, request) =>
        Effect.flatMap(own(sessionId), (id) => serve(request, store.closeSession(id))),
      KvWriteAll: ({ writes }, request) => serve(request, KvFrames.write(store, writes)),
      KvGetAll: (asked, request) => serve(request, KvFrames.get(store, asked))
    })
  })
)

const ofNode = <A, E>(written: Effect.Effect<A, E>) =>
  Effect.mapError(written, (failure) => {
    invariant(!(failure instanceof TooManySessions), "a node opens no sessions for its writes")
    return failure as Exclude<E, TooManySessions>
  })

/** What a member hands on it has named so already. */
const own = (sessionId: SessionId) =>
  Effect.gen(function* () {
    const isOfMember = (yield* ConnectionKind) === "member"
    return isOfMember ? sessionId : OwnedSession.of(yield* RequestCaller, sessionId)
  })

const ownSession = (
  session: SessionSequence | undefined
): Effect.Effect<SessionSequence | undefined> =>
  session === undefined
    ? Effect.undefined
    : Effect.map(own(session.sessionId), (sessionId) => ({ ...session, sessionId }))
