/**
 * The shipped client writes while its sessions are ended under its retries (SPEC §7). Its answers get lost,
 * and its requests arrive late. The check `once` sees the lost answers too.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Result from "effect/Result"
import { SessionId } from "../../src/domain/replication/log/Request.ts"
import { ConnectionLost } from "../../src/domain/server/api/Errors.ts"
import * as FailureMeaning from "../../src/domain/server/api/FailureMeaning.ts"
import type * as KvFrame from "../../src/domain/server/api/KvFrame.ts"
import * as KvResult from "../../src/domain/store/kv/Result.ts"
import * as KeyWrites from "../../src/layers/client/KeyWrites.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { wayTo } from "../support/WayToNode.ts"
import type { Linearizable } from "./invariants/Linearizable.ts"
import type { World } from "./World.ts"

const key = "ended"
const lost = new ConnectionLost({ endpoint: "the cluster", cause: "no answer" })

interface OfSession {
  readonly sessionId: SessionId
}

export const writer = (world: World, history: Linearizable): Effect.Effect<void> =>
  Effect.gen(function* () {
    const { sim } = world
    const client = yield* KeyWrites.make(wayTo(nodeOf(world)), {
      deadlineMillis: 500,
      isPatient: true
    })
    for (let number = 1; !world.isOver; number++) {
      const invokedAt = sim.currentTimeMillisUnsafe()
      const value = `value ${number}`
      const result = yield* Effect.result(client.put(Buffer.from(key), Buffer.from(value)))
      history.note({
        client: key,
        writes: [{ _tag: "Put", key, value }],
        isInSession: true,
        invokedAt,
        end: Result.isSuccess(result)
          ? {
              _tag: "Answered",
              at: sim.currentTimeMillisUnsafe(),
              answer: { parts: [], taken: result.success.revision }
            }
          : {
              _tag: FailureMeaning.isOutcomeUnknown(result.failure) ? "Unknown" : "Refused",
              reason: result.failure._tag
            }
      })
      yield* Effect.sleep(1 + sim.numbers.below(100))
    }
  }).pipe(Effect.scoped)

function nodeOf(world: World): Parameters<typeof wayTo>[0] {
  const { cluster, findings, sim, watch } = world
  const isOneIn = (count: number) => sim.numbers.below(count) === 0
  const late: Array<Effect.Effect<unknown, unknown>> = []
  /** The client's ids are truly random. They are numbered here, so that a seed repeats its run. */
  const ids: Array<SessionId> = []
  const idOf = ({ sessionId }: OfSession) => {
    if (!ids.includes(sessionId)) ids.push(sessionId)
    return SessionId.make(String(ids.indexOf(sessionId)).padStart(32, "e"))
  }
  const call = Effect.fnUntraced(function* <A, E>(
    use: (store: KvStore["Service"]) => Effect.Effect<A, E>
  ) {
    const name = cluster.readyLeader() ?? world.pick(cluster.openNames)
    const answer = name === undefined ? "lost" : yield* world.call(name, KvStore.use(use), 300)
    if (answer === "lost" || (Exit.isFailure(answer) && !Cause.hasFails(answer.cause)))
      return yield* lost
    return yield* answer
  })
  const sometimesLate = <A>(request: Effect.Effect<A, unknown>) => {
    if (!isOneIn(6)) return request
    late.push(request)
    return Effect.fail(lost)
  }
  /** Uses the entry with which a leader also makes room. */
  const end = (session: OfSession) => call((store) => store.closeSession(idOf(session)))
  const put = Effect.fnUntraced(function* ({ command, session }: KvFrame.Write) {
    if (command._tag !== "Put" || session === undefined) throw new Error("each put has a session")
    const options = { session: { ...session, sessionId: idOf(session) } }
    const number = Number(Buffer.from(command.value).toString().split(" ")[1])
    const { revision } = yield* sometimesLate(
      Effect.tap(
        call((store) => store.put(command.key, command.value, options)),
        (answer) => Effect.sync(() => watch.once.seen(key, number, answer.revision))
      )
    )
    const hasEnded = isOneIn(4) && (yield* Effect.isSuccess(end(session)))
    if (hasEnded) yield* Effect.forEach(late.splice(0), (request) => Effect.ignore(request))
    if (!isOneIn(3)) return KvResult.encode({ _tag: "Written", revision })
    if (hasEnded) findings.reach("sessionEndedUnderRetry")
    return yield* lost
  })
  return {
    KvOpenSession: (session: OfSession) =>
      sometimesLate(call((store) => store.openSession(idOf(session)))),
    KvCloseSession: end,
    KvWriteAll: ({ writes }: { readonly writes: ReadonlyArray<KvFrame.Write> }) =>
      Effect.map(Effect.forEach(writes, put), (answers) => ({ answers }))
  }
}
