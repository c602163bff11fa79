/**
 * The calls of a client on their way: those of one turn together in a frame, a few frames at a time, so that
 * what comes meanwhile makes the next ones larger; and asked again after a pause where that helps.
 *
 * Plain bookkeeping for each call, one effect for a frame. What must never happen: a caller that is never
 * answered, whatever became of its frame or of this client. Proof: `test/layers/client/Writes.test.ts`,
 * `test/layers/client/Gets.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import type * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import { ConnectionLost, EndpointUnreachable, RequestDied } from "../../domain/api/Errors.ts"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import type * as KvFrame from "../../domain/api/KvFrame.ts"
import { TooManyProposals } from "../../domain/engine/Errors.ts"
import { CallQueue, type QueuedCall } from "./CallQueue.ts"
import * as Pauses from "./Pauses.ts"

/** Frames of one kind that are under way. */
const framesMax = 4
const pauseMillis = { min: 10, max: 500 }

/** Before the next attempt, by how many there were. */
export const pauseAfter = (attemptCount: number): number =>
  Math.min(pauseMillis.min * 2 ** Math.max(0, attemptCount - 1), pauseMillis.max)

/** What befalls a call on this side. */
export type OwnFailure = ConnectionLost | EndpointUnreachable | RequestDied | TooManyProposals

interface Failed {
  readonly _tag: string
}

export interface Outgoing<F> extends QueuedCall {
  /** Times that it was sent. */
  attemptCount: number
  /** Tells its caller, if that is still there. */
  readonly end: (answer: Uint8Array | F) => void
  /** Its caller has gone. */
  readonly abandon: () => void
  /** Nobody asks for it again: gives back what it holds. */
  readonly leave: () => void
}

export interface Options<F, C extends Outgoing<F>> {
  /** What became of each; fails with what became of all. */
  readonly ask: (frame: ReadonlyArray<C>) => Effect.Effect<ReadonlyArray<KvFrame.Answer>, F>
  /** Ends the call, or returns the pause in milliseconds after which it is asked again. */
  readonly settle: (call: C, answer: Uint8Array | F | undefined) => number | undefined
  /** May it be sent now? */
  readonly mayGo?: (call: C) => boolean
  /** Run when nothing that waits may be sent. */
  readonly stuck?: Effect.Effect<void>
}

export interface Outbox<F, C> {
  readonly queue: CallQueue<C & QueuedCall>
  /** Something may go that could not. */
  readonly wake: () => void
  /** Makes a call and waits for its answer. Interrupting it takes it back if it was not sent. */
  readonly call: (
    make: (answer: (answer: Uint8Array | F) => void) => C
  ) => Effect.Effect<Uint8Array, F>
}

const closed = { endpoint: "the cluster", cause: "this client was closed" }

/** Where all calls met an end that passes, the node is left for another one. */
export const orFailure = (
  answers: ReadonlyArray<KvFrame.Answer>
): Effect.Effect<ReadonlyArray<KvFrame.Answer>, KvFrame.CallFailure> => {
  const isOver = (answer: KvFrame.Answer) =>
    answer instanceof Error && FailureMeaning.passes(answer)
  const [first] = answers
  return first instanceof Error && answers.every(isOver)
    ? Effect.fail(first)
    : Effect.succeed(answers)
}

export const make = Effect.fnUntraced(function* <
  F extends Failed,
  C extends Outgoing<F | OwnFailure>
>({
  ask,
  mayGo,
  settle,
  stuck = Effect.void
}: Options<F | OwnFailure, C>): Effect.fn.Return<Outbox<F | OwnFailure, C>, never, Scope.Scope> {
  const scope = yield* Effect.scope
  const isWaiting = yield* Latch.make(false)
  const places = yield* Semaphore.make(framesMax)
  const queue = new CallQueue<C>()
  /** Whose callers wait. */
  const open = new Set<C>()
  let isClosed = false
  const wake = () => void isWaiting.openUnsafe()

  const askAgain = (calls: ReadonlyArray<C>) => {
    for (const call of calls) {
      if (open.has(call)) queue.addAgain(call)
      else call.leave()
    }
    wake()
  }
  const settled = (frame: ReadonlyArray<C>, answerAt: (place: number) => Answer<F>) => {
    const again: Array<C> = []
    /** One of each tag: a frame may have thousands of calls. */
    const failures = new Map<string, Failed>()
    let pause = 0
    for (const [place, call] of frame.entries()) {
      call.attemptCount += 1
      const answer = answerAt(place)
      const millis = settle(call, answer)
      if (millis === undefined) continue
      again.push(call)
      pause = Math.max(pause, millis)
      if (answer !== undefined && !(answer instanceof Uint8Array)) {
        failures.set(answer._tag, answer)
      }
    }
    const next = Effect.sync(() => askAgain(again))
    if (pause === 0) return next
    const later = Effect.forEach(failures.values(), Pauses.logRepetition).pipe(
      Effect.andThen(Effect.sleep(pause)),
      Effect.andThen(next)
    )
    // Others are free to go meanwhile.
    return Effect.asVoid(Effect.forkIn(later, scope))
  }
  const send = (frame: ReadonlyArray<C>) =>
    ask(frame).pipe(
      // A bug on this side, too, is told to whoever waits.
      Effect.catchDefect((defect) =>
        Effect.fail(new RequestDied({ endpoint: "the cluster", cause: String(defect) }))
      ),
      Effect.matchEffect({
        onSuccess: (answers) => settled(frame, (place) => answers[place] as Answer<F>),
        onFailure: (failure) => settled(frame, () => failure)
      }),
      Effect.ensuring(places.release(1))
    )
  const next = Effect.suspend(() => {
    const frame = queue.takeFrame(mayGo)
    if (frame.length > 0) {
      return Effect.asVoid(Effect.forkIn(send(frame), scope, { startImmediately: true }))
    }
    isWaiting.closeUnsafe()
    return Effect.andThen(places.release(1), queue.count > 0 ? stuck : Effect.void)
  })
  yield* isWaiting.await.pipe(
    // Whoever calls in this turn is in the frame.
    Effect.andThen(Effect.yieldNow),
    Effect.andThen(places.take(1)),
    Effect.andThen(next),
    Effect.forever,
    Effect.forkScoped
  )
  yield* Effect.addFinalizer(() =>
    Effect.sync(() => {
      isClosed = true
      for (const call of open) call.end(call.attemptCount === 0 ? notSent : unanswered)
    })
  )
  return { queue, wake, call: makeCall({ queue, open, wake, isClosed: () => isClosed }) }
})

type Answer<F> = Uint8Array | F | OwnFailure | undefined

const notSent = new EndpointUnreachable(closed)
const unanswered = new ConnectionLost(closed)

interface Entrance<C extends QueuedCall> {
  readonly queue: CallQueue<C>
  readonly open: Set<C>
  readonly wake: () => void
  readonly isClosed: () => boolean
}

const makeCall =
  <F, C extends Outgoing<F | OwnFailure>>({ isClosed, open, queue, wake }: Entrance<C>) =>
  (make: (answer: (answer: Uint8Array | F | OwnFailure) => void) => C) =>
    Effect.callback<Uint8Array, F | OwnFailure>((resume) => {
      if (isClosed()) return resume(Effect.fail(notSent))
      const call = make((answer) => {
        open.delete(call)
        resume(answer instanceof Uint8Array ? Effect.succeed(answer) : Effect.fail(answer))
      })
      if (!queue.hasRoomFor(call.bytes)) {
        const [pendingCount, pendingBytes] = [queue.count, queue.bytes]
        return resume(Effect.fail(new TooManyProposals({ pendingCount, pendingBytes })))
      }
      open.add(call)
      queue.add(call)
      wake()
      return Effect.sync(() => {
        open.delete(call)
        call.abandon()
        if (queue.withdraw(call)) call.leave()
      })
    })
