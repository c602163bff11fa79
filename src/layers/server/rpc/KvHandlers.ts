/**
 * The RPC handlers of the KV store. Each calls one method of `KvStore`, and reserves memory for its response.
 *
 * The handlers only pass requests on. A client cannot set the `ProposalSource`, so its write can never pose
 * as an administrative command.
 * Proof: `test/layers/server/rpc/RpcSocket.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Compatibility from "../../../domain/Compatibility.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as OwnedSession from "../../../domain/membership/access/OwnedSession.ts"
import type { NotLeader, ProposalTimedOut } from "../../../domain/replication/engine/Errors.ts"
import type { SessionId, SessionSequence } from "../../../domain/replication/log/Request.ts"
import { KvApi } from "../../../domain/server/api/KvApi.ts"
import * as PackedPage from "../../../domain/server/api/PackedPage.ts"
import * as KvResult from "../../../domain/store/kv/Result.ts"
import * as Txn from "../../../domain/store/kv/Txn.ts"
import { TooManySessions } from "../../../domain/store/session/Errors.ts"
import { UpgradeUnfinished } from "../../../domain/store/watch/Errors.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import type { ExpiringTxnOptions } from "../../../services/store/KvStore.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as ExpiringWrites from "../../base/calls/ExpiringWrites.ts"
import { ConnectionKind } from "./ConnectionKind.ts"
import * as KvFrames from "./KvFrames.ts"
import * as Requests from "./Requests.ts"
import { ResponseBudget } from "./ResponseBudget.ts"
import * as ResultRoom from "./ResultRoom.ts"

export const layer = KvApi.toLayer(
  Effect.gen(function* () {
    const store = yield* KvStore
    const { serve } = yield* Requests.make
    const frames = yield* KvFrames.make

    return KvApi.of({
      KvPut: ({ key, lease, session: requestSession, value }, request) =>
        Effect.flatMap(ownSession(requestSession), (session) =>
          serve(request, withoutSessionLimit(store.put(key, value, { lease, session })))
        ),
      KvDelete: ({ key, session: requestSession }, request) =>
        Effect.flatMap(ownSession(requestSession), (session) =>
          serve(request, withoutSessionLimit(store.delete(key, { session })))
        ),
      KvGet: ({ key, ...options }, request) =>
        Effect.flatMap(ResponseBudget, ({ read: room }) =>
          Effect.map(serve(request, store.get(key, { ...options, room })), (stored) =>
            stored === undefined ? {} : { found: stored }
          )
        ),
      KvRange: ({ acceptsPacked, ...range }, request) =>
        Effect.map(frames.KvRange(range, request), (page) =>
          acceptsPacked === true ? PackedPage.pack(page, range.withExpiry) : page
        ),
      KvTxn: (payload, request) =>
        Txn.isReadOnly({ _tag: "Txn", ...payload })
          ? Effect.flatMap(ResponseBudget, ({ read: room }) =>
              serve(
                request,
                withoutSessionLimit(store.txn({ ...payload, session: undefined, room }))
              )
            )
          : transact(store, payload, (txn) => serve(request, withoutSessionLimit(store.txn(txn)))),
      KvTxnExpiring: (payload, request) =>
        transact(store, payload, (txn) =>
          serve(request, withoutSessionLimit(ExpiringWrites.txn(store, txn)))
        ),
      KvRaiseRevision: ({ atLeast }, request) =>
        serve(request, store.raiseRevision?.(atLeast) ?? Effect.fail(new UpgradeUnfinished({}))),
      KvOpenSession: ({ sessionId }, request) =>
        Effect.flatMap(ownSessionId(sessionId), (id) => serve(request, store.openSession(id))),
      KvCloseSession: ({ sessionId }, request) =>
        Effect.flatMap(ownSessionId(sessionId), (id) => serve(request, store.closeSession(id))),
      KvWriteAll: (payload, request) => withProtocol(frames.KvWriteAll(payload, request)),
      KvGetAll: (payload, request) => withProtocol(frames.KvGetAll(payload, request))
    })
  })
)

/** Runs a transaction in the caller's own session, once there is room for its answer. */
function transact<Payload extends ExpiringTxnOptions, A extends Omit<KvResult.TxnDone, "_tag">, E>(
  { together }: KvStore["Service"],
  payload: Payload,
  run: (txn: Payload) => Effect.Effect<A, E>
): Effect.Effect<A, E | NotLeader | ProposalTimedOut> {
  const command = { _tag: "Txn", ...payload } as const
  const bytesMax = Txn.answerBytesMax(command)
  const result = Effect.flatMap(ownSession(payload.session), (session) =>
    run({ ...payload, session })
  )
  if (bytesMax === 0) return result
  return ResultRoom.run<A, E | ProposalTimedOut>({
    write: () => result,
    bytesMax,
    store: together,
    commands: () => [command],
    bytesOf: (done) => KvResult.bytesOf({ _tag: "TxnDone", ...done }),
    orElse: (_, failure) => Effect.fail(failure)
  })
}

const withProtocol = <A, E>(response: Effect.Effect<A, E>) =>
  Effect.map(response, (answers) => ({ ...answers, ...Compatibility.announcement }))

const withoutSessionLimit = <A, E>(write: Effect.Effect<A, E>) =>
  Effect.mapError(write, (failure) => {
    invariant(!(failure instanceof TooManySessions), "a write on a node must not open a session")
    return failure as Exclude<E, TooManySessions>
  })

/**
 * Maps a session id to an id that only the calling client can use. In a forwarded request, the id is already
 * mapped.
 */
const ownSessionId = (sessionId: SessionId) =>
  Effect.gen(function* () {
    const isFromMember = (yield* ConnectionKind) === "member"
    return isFromMember ? sessionId : OwnedSession.of(yield* RequestCaller, sessionId)
  })

const ownSession = (
  session: SessionSequence | undefined
): Effect.Effect<SessionSequence | undefined> =>
  session === undefined
    ? Effect.undefined
    : Effect.map(ownSessionId(session.sessionId), (sessionId) => ({ ...session, sessionId }))
