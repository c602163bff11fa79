/**
 * Answers the introductions (requests to join) of new nodes. An answer depends on the applied membership and
 * the current leader (SPEC §15).
 *
 * Proof: `test/layers/node/joining/Introductions.test.ts`,
 * `test/domain/replication/peer/IntroductionBook.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { invariant } from "../../../domain/Invariant.ts"
import type { AdmissionAnswer } from "../../../domain/replication/peer/AdmissionAnswer.ts"
import * as IntroductionBook from "../../../domain/replication/peer/IntroductionBook.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { type ClusterView, Introductions } from "../../../services/node/Introductions.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"

const limits = { countMax: 64, keptMillis: 30_000 }

const isNameTaken = (answer: AdmissionAnswer): boolean =>
  answer._tag === "Refused" && answer.reason === "nameTaken"

const make = Effect.gen(function* () {
  const clock = yield* Clock.Clock
  const { clusterId, memberId: self } = yield* Boot
  const book = new IntroductionBook.IntroductionBook(limits)
  let cluster: ClusterView | undefined
  return Introductions.of({
    answer: (introduction, isLetIn = true) => {
      if (cluster === undefined) return { _tag: "Waiting", leader: undefined }
      const answer = IntroductionBook.answerTo(introduction, {
        clusterId,
        self,
        members: cluster.members(),
        leader: cluster.leader()
      })
      if (!isLetIn && answer._tag !== "Admitted") {
        return { _tag: "Refused", reason: "invitationUnknown" }
      }
      // Keep the introduction even if the node's name is already taken, so that `member add` can report the
      // conflict.
      const shouldKeep = answer._tag === "Waiting" || isNameTaken(answer)
      if (shouldKeep) book.keep(introduction, clock.currentTimeMillisUnsafe())
      // The node is a member now, so drop its introduction. If the node is later removed and wiped, a
      // leftover introduction could be mistaken for a new request to join.
      if (answer._tag === "Admitted") book.forget(introduction.nodeName)
      return answer
    },
    newest: (nodeName) => book.newest(nodeName, clock.currentTimeMillisUnsafe()),
    forget: (nodeName) => book.forget(nodeName),
    waiting: () => {
      const members = new Set(
        Array.from(cluster?.members() ?? [], ({ incarnation }) => incarnation)
      )
      const introductions = book.all(clock.currentTimeMillisUnsafe())
      // List only the nodes that wait for an operator. Skip any introduction that has a pin (key
      // fingerprint): such an introduction was signed with a secret, so its sender is added automatically.
      return introductions.filter(
        ({ incarnation, pin }) => pin === undefined && !members.has(incarnation)
      )
    },
    attach: (view) => {
      invariant(cluster === undefined, "Introductions.attach must be called only once")
      cluster = view
    }
  })
})

export const layer: Layer.Layer<Introductions, never, Boot> = Layer.effect(Introductions, make)

/**
 * Gives the `Introductions` service access to the applied state and the Raft engine. `layer` cannot depend on
 * those two services: both are built after the peer port, and the peer port needs `Introductions`.
 */
export const attached: Layer.Layer<never, never, AppliedState | Introductions | RaftEngine> =
  Layer.effectDiscard(
    Effect.gen(function* () {
      const applied = yield* AppliedState
      const engine = yield* RaftEngine
      const introductions = yield* Introductions
      introductions.attach({
        members: () => applied.members.byId.values(),
        leader: () => engine.status().leader
      })
    })
  )
