/**
 * The short way of a direct frame with one linearizable get (SPEC §9). Such a frame's fibers, middleware and
 * time-out cost more than its read. So the gets that arrive in one turn of the event loop, on any
 * connections, share one fiber and one call of the store's `getAll`.
 *
 * The short way can only succeed, and has no rule of its own. After a refusal, a failure, a large value or a
 * long wait, the frame starts again on the ordinary way. That is safe, because a get changes nothing.
 * Proof: `test/layers/server/rpc/ShortGets.test.ts`, `test/simulation/gets/SingleGets.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as Limits from "../../../domain/Limits.ts"
import * as AccessPolicy from "../../../domain/membership/access/AccessPolicy.ts"
import * as DirectMessage from "../../../domain/server/api/DirectMessage.ts"
import type * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { ForwardedRequest } from "../../../services/server/ForwardedRequest.ts"
import { RequestCaller } from "../../../services/server/RequestCaller.ts"
import { KvStore, type Together } from "../../../services/store/KvStore.ts"
import * as SharedTimeout from "../../base/runtime/SharedTimeout.ts"
import { AccessLog } from "./AccessLog.ts"
import { makeInFlightLimit } from "./ClientQuotas.ts"
import { RpcDrain } from "./Drain.ts"
import * as RequestMeter from "./RequestMeter.ts"
import * as Requests from "./Requests.ts"
import * as ResponseBudget from "./ResponseBudget.ts"

/** Bounds the time for which sending the answers of one batch holds the thread. */
const batchCountMax = 256
/** No budget counts a sent answer, so it must be small beside the socket's own buffer. */
const answerBytesMax = 16 * Limits.kibibyte
const waitMillisMax = 250
/** After a get has started again, this many gets of its connection go straight to the ordinary way. */
const detourCount = 32

export type Frame = Extract<DirectMessage.Request, { readonly _tag: "Gets" }>

/** What the short way needs from a connection. */
export interface Connection {
  readonly identity: AccessPolicy.Caller
  /** Sends the bytes only if nothing waits ahead of them. Returns whether it has sent them. */
  readonly tryWrite: (bytes: Uint8Array) => boolean
  /** Starts the frame on the ordinary way. */
  readonly restart: (frame: Frame & RequestMeter.Restarted) => void
}

/** The short way of one connection. */
export interface ShortGets {
  /** Returns false if the frame must take the ordinary way. */
  readonly take: (frame: Frame) => boolean
  readonly has: (id: number) => boolean
  readonly cancel: (id: number) => void
  readonly cancelAll: () => void
}

interface Get {
  readonly key: Uint8Array
  /**
   * Called once, unless the get is cancelled. `undefined` means that the batch has no answer for it. The gets
   * of a batch share their readings of the clock.
   */
  readonly settle: (answer: KvFrame.Answer, atMillis: number) => void
}

/** Returns a function that opens the short way of a connection, or `undefined` if the node has none. */
export const make = Effect.gen(function* () {
  const { together } = yield* KvStore
  if (together === undefined || (yield* AccessLog) !== undefined) return undefined
  const { current, isClosed } = yield* AccessAdmin
  const startRefusalOf = yield* Requests.makeRefusalOf
  const countRequest = yield* makeInFlightLimit
  const meter = yield* RequestMeter.make
  const join = yield* makeBatches(together, meter.now)
  const isAllowed = (caller: AccessPolicy.Caller, key: Uint8Array): boolean =>
    AccessPolicy.refusalOf(current(), caller, "KvGet", { key }) === undefined

  return ({ identity, restart, tryWrite }: Connection): ShortGets => {
    /** Maps the id of each waiting frame to the function that ends its wait. */
    const waiting = new Map<number, () => void>()
    let detoursLeft = 0
    const take = (frame: Frame): boolean => {
      const { id, keys, stale, withExpiry = false } = frame
      const key = keys[0]
      if (key === undefined || keys.length > 1 || stale) return false
      if (detoursLeft > 0) {
        detoursLeft -= 1
        return false
      }
      const caller = AccessPolicy.callerOf(identity, isClosed)
      if (startRefusalOf(caller) !== undefined || !isAllowed(caller, key)) return false
      const release = countRequest({ caller, request: "KvGetAll", payload: frame })
      if (typeof release !== "function") return false
      const settle = (answer: KvFrame.Answer, atMillis: number): void => {
        end()
        // Authorize again, because the caller may have lost access while the read waited.
        const isSent =
          answer instanceof Uint8Array &&
          answer.length <= answerBytesMax &&
          isAllowed(caller, key) &&
          tryWrite(DirectMessage.encode({ _tag: "Answers", id, answers: [answer] }))
        if (isSent) {
          meter.countGet(caller, answer, atMillis - arrivedAtMillis)
          return
        }
        detoursLeft = detourCount
        restart({ ...frame, arrivedAtMillis })
      }
      const { arrivedAtMillis, leave } = join({ key, settle }, withExpiry)
      const end = (): void => {
        waiting.delete(id)
        release()
      }
      waiting.set(id, () => {
        end()
        leave()
        meter.countGet(caller, undefined, meter.now() - arrivedAtMillis)
      })
      return true
    }
    return {
      take,
      has: (id) => waiting.has(id),
      cancel: (id) => waiting.get(id)?.(),
      cancelAll: () => {
        for (const cancel of waiting.values()) cancel()
      }
    }
  }
})

interface Batch {
  readonly gets: Set<Get>
  readonly arrivedAtMillis: number
  readonly fiber: Fiber.Fiber<unknown, unknown>
}

/** Returns a function that adds a get to the next batch. Its `leave` removes the get again. */
const makeBatches = Effect.fnUntraced(function* (together: Together, now: () => number) {
  const drain = yield* RpcDrain
  const { counters } = yield* Telemetry
  const timeoutOrElse = yield* SharedTimeout.make(waitMillisMax)
  // A batch has no single caller. So it has no rights, and asks no other member for a damaged row.
  const runFork = Effect.runForkWith(
    (yield* Effect.context<never>()).pipe(
      Context.add(RequestCaller, { _tag: "Stranger" }),
      Context.add(ForwardedRequest, true)
    )
  )
  /** The batches that still accept gets, by their option `withExpiry`. */
  const open = new Map<boolean, Batch>()
  const close = (gets: Set<Get>, withExpiry: boolean): void => {
    if (open.get(withExpiry)?.gets === gets) open.delete(withExpiry)
  }

  const read = (gets: Set<Get>, withExpiry: boolean) =>
    Effect.flatMap(ResponseBudget.ResponseBudget, ({ read: room }) => {
      // A get that joined after this point could miss a write that was acknowledged before it began.
      close(gets, withExpiry)
      const all = [...gets]
      const keys = all.map(({ key }) => key)
      const reading = together.getAll(keys, { stale: false, room, withExpiry })
      const inTime = timeoutOrElse(reading, () => Effect.undefined)
      return Effect.map(inTime, (answers) => {
        if (answers === undefined) return
        // The store has counted the whole batch as one read.
        counters.reads += all.length - 1
        const atMillis = now()
        for (const [at, get] of all.entries())
          if (gets.delete(get)) get.settle(answers[at], atMillis)
      })
    })
  const start = (withExpiry: boolean): Batch => {
    const gets = new Set<Get>()
    const restartRest = Effect.sync(() => {
      close(gets, withExpiry)
      for (const get of gets) if (gets.delete(get)) get.settle(undefined, now())
    })
    const serving = Effect.andThen(
      Effect.yieldNow,
      ResponseBudget.answering(read(gets, withExpiry))
    )
    const arrivedAtMillis = now()
    const fiber = runFork(drain.count(Effect.ensuring(serving, restartRest)))
    const batch = { arrivedAtMillis, fiber, gets }
    open.set(withExpiry, batch)
    return batch
  }

  return (get: Get, withExpiry: boolean) => {
    const { arrivedAtMillis, fiber, gets } = open.get(withExpiry) ?? start(withExpiry)
    gets.add(get)
    if (gets.size === batchCountMax) close(gets, withExpiry)
    const leave = (): void => {
      gets.delete(get)
      if (gets.size > 0) return
      close(gets, withExpiry)
      fiber.interruptUnsafe()
    }
    return { arrivedAtMillis, leave }
  }
})
