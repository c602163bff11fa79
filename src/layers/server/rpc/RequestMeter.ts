/**
 * Counts and times the requests for keys, and logs slow reads with their client. `Authorization` passes every
 * request through it, and `ShortGets` the gets that it answers itself.
 *
 * Only the member that the client is connected to counts a request. Each call of a frame counts as if it had
 * been sent alone, with the duration of its frame. This code runs for every request, so it uses plain
 * counters. Proof: `test/layers/server/rpc/RequestMeter.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { ClientCounts, Kind, Outcome } from "../../../domain/base/telemetry/RequestCounts.ts"
import * as AccessPolicy from "../../../domain/membership/access/AccessPolicy.ts"
import { grantOf } from "../../../domain/membership/grants/Access.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import type { PayloadOf, SuccessOf } from "../../../domain/server/api/Operations.ts"
import * as KvResult from "../../../domain/store/kv/Result.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import type { CallerRequest } from "./PermissionGuard.ts"

/** The kind of each request that counts. The writes of a frame each have their own kind. */
const kindsByTag: ReadonlyMap<string, Kind | "writes"> = new Map([
  ["KvGet", "get"],
  ["KvGetAll", "get"],
  ["KvRange", "range"],
  ["KvPut", "put"],
  ["KvDelete", "delete"],
  ["KvTxn", "txn"],
  ["KvTxnExpiring", "txn"],
  ["KvWriteAll", "writes"]
] as const)

const kindsByCommand = { Put: "put", Delete: "delete", Txn: "txn" } as const

/** Marks a frame that has already waited on the short way. No decoder produces this field. */
export interface Restarted {
  readonly arrivedAtMillis?: number
}

/** The sum of the calls in one message. The outcome is `ok` only if all the calls succeeded. */
interface Total {
  readonly outcome: Outcome
  readonly requestCount: number
  readonly sentBytes: number
}

export const make = Effect.gen(function* () {
  const { current } = yield* AccessAdmin
  const { slowRequestMillis } = yield* NodeConfig
  const { counters, report } = yield* Telemetry
  const { requests } = counters
  const now = yield* MonotonicClock.now

  const countsOf = (caller: AccessPolicy.Caller): ClientCounts => {
    if (caller._tag !== "Client") return requests.local
    const grant = grantOf(current(), caller.pin)
    return grant === undefined ? requests.other : requests.ofClient(grant.name)
  }
  const countCall = (kind: Kind, outcome: Outcome, millis: number): void => {
    const { outcomes, seconds } = requests.byKind[kind]
    outcomes[outcome] += 1
    seconds.record(millis / 1_000)
  }
  const countClient = (caller: AccessPolicy.Caller, { requestCount, sentBytes }: Total): void => {
    const counts = countsOf(caller)
    counts.requestCount += requestCount
    counts.sentBytes += sentBytes
  }
  /** A denied read has its own event, and must not use up the lines of the slow ones. */
  const reportRead = (caller: AccessPolicy.Caller, kind: Kind, total: Total, millis: number) => {
    if (total.outcome === "denied" && total.sentBytes === 0) return
    const unreportedCount = requests.slowReads.toReport(now())
    if (unreportedCount === undefined) return
    const client = AccessPolicy.nameOf(current(), caller)
    const totalMillis = Math.round(millis)
    report({ _tag: "RequestSlow", kind, client, totalMillis, ...total, unreportedCount })
  }

  const countSingle = (kind: Kind, exit: Exit.Exit<unknown, unknown>, millis: number): Total => {
    const outcome = outcomeOf(exit)
    countCall(kind, outcome, millis)
    const sentBytes = Exit.isSuccess(exit) ? bytesOf(kind, exit.value) : 0
    return { outcome, requestCount: 1, sentBytes }
  }
  const countFrame = (
    payload: unknown,
    exit: Exit.Exit<unknown, unknown>,
    millis: number
  ): Total => {
    const { keys, writes } = payload as Partial<PayloadOf<"KvGetAll"> & PayloadOf<"KvWriteAll">>
    const answers = Exit.isSuccess(exit) ? (exit.value as SuccessOf<"KvGetAll">).answers : undefined
    const total = { outcome: outcomeOf(exit), requestCount: 0, sentBytes: 0 }
    const { length } = writes ?? keys!
    for (let at = 0; at < length; at++) {
      const answer = answers?.[at]
      // The client sends a skipped get again, and it counts then.
      if (answers !== undefined && answer === undefined) continue
      const outcome = answer === undefined ? total.outcome : outcomeOfCall(answer)
      countCall(writes ? kindsByCommand[writes[at]!.command._tag] : "get", outcome, millis)
      total.requestCount += 1
      if (answer instanceof Uint8Array) total.sentBytes += answer.length
      if (outcome !== "ok") total.outcome = outcome
    }
    return total
  }

  return {
    now,
    /** Counts the request when `response` ends. Call this when the request arrives. */
    wrap: <A, E, R>(response: Effect.Effect<A, E, R>, incoming: CallerRequest) => {
      const kind = kindsByTag.get(incoming.request)
      if (kind === undefined) return response
      const arrivedAtMillis = (incoming.payload as Restarted).arrivedAtMillis ?? now()
      return Effect.onExitPrimitive(response, (exit) => {
        const { caller, payload, request } = incoming
        const millis = now() - arrivedAtMillis
        const total =
          kind === "writes" || request === "KvGetAll"
            ? countFrame(payload, exit, millis)
            : countSingle(kind, exit, millis)
        if (total.requestCount === 0) return undefined
        countClient(caller, total)
        if (millis <= slowRequestMillis || kind === "writes") return undefined
        if (kind === "get" || AccessPolicy.isRead(request, payload))
          reportRead(caller, kind, total, millis)
        return undefined
      })
    },
    /** Counts a get of the short way. Without an answer, the get was cancelled. */
    countGet: (
      caller: AccessPolicy.Caller,
      answer: Uint8Array | undefined,
      millis: number
    ): void => {
      const outcome = answer === undefined ? "cancelled" : "ok"
      const total: Total = { outcome, requestCount: 1, sentBytes: answer?.length ?? 0 }
      countCall("get", outcome, millis)
      countClient(caller, total)
      if (millis > slowRequestMillis) reportRead(caller, "get", total, millis)
    }
  }
})

function outcomeOf(exit: Exit.Exit<unknown, unknown>): Outcome {
  if (Exit.isSuccess(exit)) return "ok"
  if (Cause.hasInterruptsOnly(exit.cause)) return "cancelled"
  return Cause.squash(exit.cause) instanceof AccessDenied ? "denied" : "failed"
}

function outcomeOfCall(answer: Uint8Array | KvFrame.CallFailure): Outcome {
  if (answer instanceof Uint8Array) return KvFrame.isRefusal(answer) ? "failed" : "ok"
  return answer instanceof AccessDenied ? "denied" : "failed"
}

/** Returns the size that the result has in a frame. A page counts with its keys and values. */
function bytesOf(kind: Kind, response: unknown): number {
  switch (kind) {
    case "get": {
      const { found } = response as SuccessOf<"KvGet">
      return KvResult.bytesOf(found ? { _tag: "Found", found } : { _tag: "NotFound" })
    }
    case "range": {
      const { entries, packed } = response as SuccessOf<"KvRange">
      let bytes = packed?.length ?? 0
      for (const { key, value } of entries) bytes += key.length + value.length
      return bytes
    }
    case "put":
      return KvResult.bytesOf({ _tag: "Written", ...(response as SuccessOf<"KvPut">) })
    case "delete":
      return KvResult.bytesOf({ _tag: "Deleted", ...(response as SuccessOf<"KvDelete">) })
    case "txn":
      return KvResult.bytesOf({ _tag: "TxnDone", ...(response as SuccessOf<"KvTxn">) })
  }
}
