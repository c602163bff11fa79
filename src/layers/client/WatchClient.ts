/**
 * Implements the `Watch` service for a remote client. If the connected node fails, a watch continues on
 * another node without missing or repeating a change (SPEC §22).
 *
 * The client tracks the last revision that it received, including the revisions of empty change sets. On
 * another node, the watch resumes after that revision, and fails if the store has gone back.
 * Proof: `test/contracts/Watch.ts`, `test/layers/store/WatchAhead.test.ts`, `test/e2e/Watch.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import type { Revision } from "../../domain/Ids.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import * as Txn from "../../domain/store/kv/Txn.ts"
import type { ChangeSet } from "../../domain/store/watch/Change.ts"
import { Watch, type WatchFailure, type WatchOptions } from "../../services/store/Watch.ts"
import * as OutageRetry from "../base/runtime/OutageRetry.ts"
import * as Calls from "./Calls.ts"
import * as ClientFailure from "./ClientFailure.ts"
import { ClientTransport } from "./ClientTransport.ts"
import { HandoffBuffer } from "./HandoffBuffer.ts"
import * as Idempotent from "./Idempotent.ts"
import * as RetrySchedule from "./RetrySchedule.ts"

type Handover = HandoffBuffer<ChangeSet, WatchFailure | Cause.Done>

/** The maximum number of buffered messages. When the buffer is full, the node waits for the consumer. */
const messagesMax = 2

/**
 * Builds the `Watch` service. If `isPatient` is set, a watch that has started successfully keeps retrying
 * through an outage of any length.
 */
const make = Effect.fnUntraced(function* ({ isPatient }: { readonly isPatient: boolean }) {
  const { deadlineMillis, way } = yield* ClientTransport
  const call = Calls.make(way)

  /** Passes changes to `handover`, and switches nodes as needed, until the watch ends. */
  const feed = (options: WatchOptions, handover: Handover) => {
    const { from, isKeyWait, isOnePage, span } = options
    const selection = {
      span,
      ...(isKeyWait === true && { isKeyWait }),
      ...(isOnePage === true && { isOnePage })
    }
    let nextRevision = from
    let hasResponse = false
    let hasBegun = false
    const ask = Effect.suspend(() => {
      hasResponse = false
      const isResumed = options.isResumed !== false || nextRevision !== from
      const query =
        nextRevision === undefined ? selection : { ...selection, from: nextRevision, isResumed }
      return way.ask("never", (node) =>
        Stream.runForEach(node.Watch(query), (sets) => {
          const last = sets.at(-1)
          if (last !== undefined) nextRevision = (last.revision + 1) as Revision
          hasResponse = true
          hasBegun = true
          return handover.give(sets)
        })
      )
    })
    // This effect retries the watch until the deadline. If an attempt receives a response before it fails,
    // the retries start over with a new deadline.
    const watchAcrossNodes: Effect.Effect<void, WatchFailure> = Effect.suspend(() =>
      Effect.flatMap(RetrySchedule.until(deadlineMillis), (schedule) =>
        ask.pipe(
          Effect.retry({
            schedule,
            while: (failure) => !hasResponse && FailureMeaning.isTemporary(failure)
          }),
          Effect.catch((failure) =>
            hasResponse && FailureMeaning.isTemporary(failure)
              ? watchAcrossNodes
              : Effect.fail(ClientFailure.ofQuestion(failure))
          )
        )
      )
    )
    const watching =
      isPatient && isOnePage !== true
        ? OutageRetry.retryDuringOutage(watchAcrossNodes, () => hasBegun)
        : watchAcrossNodes
    // Only a key wait or a single page ends without a failure.
    return Effect.catchCause(Effect.andThen(watching, Cause.done()), (cause) =>
      handover.fail(cause)
    )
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
          // A request cannot carry a number that is not a revision.
          const refusal = Txn.revisionRefusalOf(options.from ?? 1)
          if (refusal !== undefined) return Effect.fail(refusal)
          const handover: Handover = new HandoffBuffer(messagesMax)
          const all = Stream.fromPull(Effect.succeed(handover.take))
          return Effect.as(Effect.forkScoped(feed(options, handover)), all)
        })
      ).pipe(Stream.filter(({ changes }) => options.marks === true || changes.length > 0)),
    keep
  })
})

export const layer: Layer.Layer<Watch, never, ClientTransport> = Layer.effect(
  Watch,
  make({ isPatient: false })
)

/** A watch that survives outages, for commands that run until the user stops them. */
export const patient: Layer.Layer<Watch, never, ClientTransport> = Layer.effect(
  Watch,
  make({ isPatient: true })
)
