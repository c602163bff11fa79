/**
 * The changes of a cluster's store, asked from elsewhere: from one node after the other, without a gap or a
 * repetition (SPEC §22).
 *
 * It knows how far it was told, also where nothing of its keys was changed, and goes on from there. Proof:
 * `test/contracts/Watch.ts`, `test/e2e/Watch.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type { Revision } from "../../domain/Ids.ts"
import type { ChangeSet } from "../../domain/watch/Change.ts"
import { Watch, type WatchFailure, type WatchOptions } from "../../services/requests/Watch.ts"
import * as Outage from "../Outage.ts"
import * as Calls from "./Calls.ts"
import * as ClientFailure from "./ClientFailure.ts"
import { ClientWay } from "./ClientWay.ts"
import { Handover } from "./Handover.ts"
import * as Idempotent from "./Idempotent.ts"
import * as Pauses from "./Pauses.ts"

/** Messages that wait to be taken; the node sends no more until then. */
const messagesMax = 2

/** `isPatient`: once it was answered it goes on through outages of any length. */
const make = Effect.fnUntraced(function* ({ isPatient }: { readonly isPatient: boolean }) {
  const { deadlineMillis, way } = yield* ClientWay
  const call = Calls.make(way)

  /** What a node tells, and the next one where that ends; until it fails. */
  const heard = ({ from, span }: WatchOptions, told: Handover<ChangeSet, WatchFailure>) => {
    let next = from
    let isHeard = false
    let hasBegun = false
    const once = Effect.suspend(() => {
      isHeard = false
      const asked = next === undefined ? { span } : { span, from: next }
      return way.ask("never", (node) =>
        Stream.runForEach(node.Watch(asked), (sets) => {
          const last = sets.at(-1)
          if (last !== undefined) next = (last.revision + 1) as Revision
          isHeard = true
          hasBegun = true
          return told.give(sets)
        })
      )
    })
    // The time for trying again begins anew with each node that has answered.
    const onwards: Effect.Effect<void, WatchFailure> = Effect.suspend(() =>
      Effect.flatMap(Pauses.until(deadlineMillis), (schedule) =>
        once.pipe(
          Effect.retry({
            schedule,
            while: (failure) => !isHeard && FailureMeaning.passes(failure)
          }),
          Effect.catch((failure) =>
            isHeard && FailureMeaning.passes(failure)
              ? onwards
              : Effect.fail(ClientFailure.ofQuestion(failure))
          )
        )
      )
    )
    const asked = isPatient ? Outage.outlasting(onwards, () => hasBegun) : onwards
    return Effect.catchCause(asked, (cause) => told.fail(cause))
  }

  const keep: Watch["Service"]["keep"] = ({ bytes, isRenewed = false }) =>
    Idempotent.ask(
      bytes === undefined ? call("WatchKeep", { isRenewed }) : call("WatchLimit", { bytes }),
      { deadlineMillis }
    ).pipe(Effect.mapError(ClientFailure.ofWrite))

  return Watch.of({
    changes: (options) =>
      Stream.unwrap(
        Effect.suspend(() => {
          const told = new Handover<ChangeSet, WatchFailure>(messagesMax)
          const all = Stream.fromPull(Effect.succeed(told.take))
          return Effect.as(Effect.forkScoped(heard(options, told)), all)
        })
      ).pipe(Stream.filter(({ changes }) => options.marks === true || changes.length > 0)),
    keep
  })
})

export const layer: Layer.Layer<Watch, never, ClientWay> = Layer.effect(
  Watch,
  make({ isPatient: false })
)

/** For commands, which go on until somebody stops them. */
export const patient: Layer.Layer<Watch, never, ClientWay> = Layer.effect(
  Watch,
  make({ isPatient: true })
)
