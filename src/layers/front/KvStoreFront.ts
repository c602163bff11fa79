/**
 * The KV store as its users call it, at a node that may not lead: writes and sessions go to the leader, and
 * what means "not yet" is a pause (SPEC §9, §13).
 *
 * Reads stay here: a follower's read index makes them linearizable. What must never happen: a request
 * repeated that may be applied; {@link Patience} does not. Proof: `test/layers/front/Forwarding.test.ts`,
 * `test/layers/node/Sealog.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as KvFrame from "../../domain/api/KvFrame.ts"
import { NotLeader } from "../../domain/engine/Errors.ts"
import type { MemberId } from "../../domain/Ids.ts"
import type { QuiescenceBarrier } from "../../services/cutover/QuiescenceBarrier.ts"
import type { MemberConnection } from "../../services/front/MemberConnection.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import { KvStore, type Together, type WriteOptions } from "../../services/requests/KvStore.ts"
import * as FramedCalls from "../wire/FramedCalls.ts"
import * as Forwarding from "./Forwarding.ts"
import * as LeaderAnswer from "./LeaderAnswer.ts"
import * as Patience from "./Patience.ts"
import * as Routes from "./Routes.ts"

const make = Effect.gen(function* () {
  const store = yield* KvStore
  const { here, leader, orAtLeader } = yield* Routes.make
  const { eachDuringCutover } = yield* Patience.make
  const { together } = store
  const writtenAll = together && makeWriteAll(together.writeAll, orAtLeader.proposal)
  return KvStore.of({
    get: (key, options) => here("KvGet", store.get(key, options)),
    range: (options) => here("KvRange", store.range(options)),
    put: (key, value, options) =>
      leader(
        "KvPut",
        { key, value, lease: options?.lease, ...sessionOf(options) },
        store.put(key, value, options)
      ),
    delete: (key, options) =>
      leader("KvDelete", { key, ...sessionOf(options) }, store.delete(key, options)),
    txn: ({ atLeast, session, ...txn }) =>
      leader(
        "KvTxn",
        { ...txn, ...sessionOf({ session }) },
        store.txn({ ...txn, atLeast, session })
      ),
    openSession: (sessionId) =>
      leader("KvOpenSession", { sessionId }, store.openSession(sessionId)),
    closeSession: (sessionId) =>
      leader("KvCloseSession", { sessionId }, store.closeSession(sessionId)),
    together: together && {
      getAll: (keys, options) => here("KvGetAll", together.getAll(keys, options)),
      writeAll: (writes, judge) => eachDuringCutover(writes, (left) => writtenAll!(left, judge))
    }
  })
})

type WriteAll = Together["writeAll"]

/** One attempt: here, and what only the leader takes in goes to it as one frame. */
const makeWriteAll =
  (writeHere: WriteAll, orAtLeader: Effect.Success<ReturnType<typeof Forwarding.make>>): WriteAll =>
  (writes, judge) =>
    Effect.suspend(() => {
      const refusalOf = judge?.()
      const answers: Array<KvFrame.Answer> = writes.map((write) => refusalOf?.(write))
      const fill = (places: ReadonlyArray<number>, ask: WriteAll) =>
        places.length === 0
          ? Effect.void
          : Effect.map(ask(places.map((place) => writes[place]!)), (answered) => {
              for (const [at, place] of places.entries()) answers[place] = answered[at]
            })
      const placesOf = (isMeant: (answer: KvFrame.Answer) => boolean) =>
        [...answers.keys()].filter((place) => isMeant(answers[place]))
      const allowed = placesOf((answer) => answer === undefined)
      return Effect.andThen(
        fill(allowed, writeHere),
        Effect.suspend(() => {
          // Also of a leader that is not known: a member that was removed has more to say then.
          const elsewhere = placesOf((answer) => answer instanceof NotLeader)
          const refusals = elsewhere.map((place) => answers[place])
          const refusal = refusals.find(Forwarding.isElsewhere) ?? refusals[0]
          if (!(refusal instanceof NotLeader)) return Effect.succeed(answers)
          // No leader is asked where the refusal names none.
          const leaderId = refusal.leader as MemberId
          const atLeader: WriteAll = (left) =>
            orAtLeader(Effect.fail(refusal), (leader) => FramedCalls.writeAll(leader, left)).pipe(
              Effect.map((told) => told.map((answer) => LeaderAnswer.ofCall(leaderId, answer))),
              Effect.catch((failure) => Effect.succeed(left.map(() => failure)))
            )
          return Effect.as(fill(elsewhere, atLeader), answers)
        })
      )
    })

/** A field that is absent, not undefined, without a session. */
const sessionOf = ({ session }: WriteOptions = {}) => (session === undefined ? {} : { session })

/** Stands in front of the store that it requires. */
export const layer: Layer.Layer<
  KvStore,
  never,
  KvStore | MemberConnection | NodeConfig | NodeStatus | QuiescenceBarrier
> = Layer.effect(KvStore, make)
