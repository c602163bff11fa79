/**
 * Answers nodes that introduce themselves, from the applied members and the leader (SPEC §15).
 *
 * Proof: `test/layers/admission/Introductions.test.ts`, `test/domain/peer/IntroductionBook.test.ts`.
 */
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { invariant } from "../../domain/Invariant.ts"
import type { AdmissionAnswer } from "../../domain/peer/AdmissionAnswer.ts"
import * as IntroductionBook from "../../domain/peer/IntroductionBook.ts"
import { type ClusterView, Introductions } from "../../services/admission/Introductions.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"

const limits = { countMax: 64, keptMillis: 30_000 }

const isNameTaken = (answer: AdmissionAnswer): boolean =>
  answer._tag === "Refused" && answer.reason === "nameTaken"

const make = Effect.gen(function* () {
  const clock = yield* Clock.Clock
  const { clusterId, memberId: self } = yield* Opening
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
      // Also under a member's name: the operator who adds it is to be told that it is another one.
      const isKept = answer._tag === "Waiting" || isNameTaken(answer)
      if (isKept) book.keep(introduction, clock.currentTimeMillisUnsafe())
      // Kept, it would be taken for the node that comes after this one was removed and wiped.
      if (answer._tag === "Admitted") book.forget(introduction.nodeName)
      return answer
    },
    newest: (nodeName) => book.newest(nodeName, clock.currentTimeMillisUnsafe()),
    forget: (nodeName) => book.forget(nodeName),
    waiting: () => {
      const members = new Set(
        Array.from(cluster?.members() ?? [], ({ incarnation }) => incarnation)
      )
      const kept = book.all(clock.currentTimeMillisUnsafe())
      // Who has shown a key comes in by itself.
      return kept.filter(({ incarnation, pin }) => pin === undefined && !members.has(incarnation))
    },
    attach: (view) => {
      invariant(cluster === undefined, "the introductions are attached once")
      cluster = view
    }
  })
})

export const layer: Layer.Layer<Introductions, never, Opening> = Layer.effect(Introductions, make)

/** Attaches it to the node's own state and engine, which are built after the port that asks it. */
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
