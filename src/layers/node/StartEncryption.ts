/**
 * Keeps an embedded node that has a KEK from writing plaintext, unless its program chose that (SPEC §17).
 *
 * A single node encrypts its store before it serves. Any other node only warns, because the members of a
 * cluster, and the processes that share a database, get their KEK one at a time.
 * Proof: `test/layers/node/StartEncryption.test.ts`, `test/e2e/KilledStart.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Schedule from "effect/Schedule"
import type * as Scope from "effect/Scope"
import { LogThrottle } from "../../domain/base/telemetry/LogThrottle.ts"
import * as Unfinished from "../../domain/replication/engine/Unfinished.ts"
import { SettingRefused } from "../../domain/SettingRefused.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { NodeStatus } from "../../services/node/NodeStatus.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../services/replication/RaftEngine.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import * as EncryptEverything from "../procedures/EncryptEverything.ts"
import * as EncryptionAudit from "../procedures/EncryptionAudit.ts"
import * as OwnProcedure from "../procedures/OwnProcedure.ts"
import * as Procedure from "../procedures/Procedure.ts"
import { OwnNode } from "./OwnNode.ts"

export interface Options {
  /** The program's choice. */
  readonly beginSealed?: boolean | undefined
  /** True if a plaintext store opens without that choice, as under `sealing`. */
  readonly opensPlaintext?: boolean
  /** True if the node's options show that other members or processes may use its store. */
  readonly isShared?: boolean
}

/** The option with which the program chooses plaintext, as messages name it. */
export const PlaintextOption: Context.Reference<{ name: string; value: boolean }> =
  Context.Reference("sealog/PlaintextOption", {
    defaultValue: (): { name: string; value: boolean } => ({ name: "beginSealed", value: false })
  })

type Needs = AppliedState | Keystore | NodeStatus | OwnNode | RaftEngine

/** Run it before the node serves anything. It fails only while the log is still plaintext. */
export const run = Effect.fnUntraced(function* ({
  beginSealed,
  isShared = false,
  opensPlaintext = false
}: Options): Effect.fn.Return<void, SettingRefused, Needs | Scope.Scope> {
  if (beginSealed === false || !(yield* Keystore).hasKek) return
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const { read } = yield* NodeStatus
  const isFinished = () => {
    const { phase, unfinished = [] } = read()
    return phase === 2 && !unfinished.some(({ step }) => Unfinished.isOfEncryption(step))
  }
  if (isFinished()) return
  // A member stops waiting for a long replay, and would then judge an earlier state.
  if (!isShared && applied.members.byId.size <= 1) yield* engine.replayed
  const { halted, memberId, phase } = read()
  if (halted !== undefined || isFinished()) return
  const { byId } = applied.members
  if (isShared || byId.size !== 1 || !byId.has(memberId)) return yield* warnOfPlaintext
  // Such a store has never needed its KEK, so nothing shows that the program keeps it.
  if (beginSealed !== true && phase === 0) {
    if (opensPlaintext) return yield* warnOfPlaintext
    return yield* new SettingRefused({
      setting: "beginSealed",
      reason: "needed",
      detail: "the node has a KEK, but its store is plaintext",
      expected:
        "true to encrypt the store, which then opens only with this KEK, or false to keep the plaintext"
    })
  }
  yield* Effect.catch(encrypt, ({ message }) => refuseIfPlaintext(message))
})

export const layer = (options: Options): Layer.Layer<never, SettingRefused, Needs> =>
  Layer.effectDiscard(run(options))

const encrypt = Effect.gen(function* () {
  const nowMillis = yield* MonotonicClock.now
  const throttle = new LogThrottle()
  const { steps } = EncryptEverything
  const log = (text: string) => Effect.logInfo(`encrypting the store before it serves: ${text}`)
  const procedure = OwnProcedure.on(yield* OwnNode, (client) =>
    EncryptEverything.makeForProgram(client, "start")
  )
  const { audit, isClean } = yield* Procedure.run(procedure, (event) => {
    if (event._tag === "Step") {
      return log(`step ${steps.indexOf(event.step) + 1} of ${steps.length}, ${event.step}`)
    }
    return event._tag === "RewriteProgress" && throttle.toReport(nowMillis()) !== undefined
      ? log(`${event.status.seenCount} of about ${event.status.rowCount} rows`)
      : Effect.void
  })
  yield* isClean
    ? Effect.logInfo("the store is encrypted, and no plaintext is left")
    : Effect.logWarning(
        `the store is encrypted, but its audit is not clean: ${EncryptionAudit.reasonsOf(audit).join("; ")}`
      )
})

/** A node that encrypts its log writes no more plaintext, so it may serve. Its status names what is left. */
const refuseIfPlaintext = Effect.fnUntraced(function* (cause: string) {
  const { halted, phase } = yield* NodeStatus.status
  // The node has logged its halt, and serves nothing.
  if (halted !== undefined) return
  if (phase === 2) {
    return yield* Effect.logWarning(
      `the store encrypts new writes, but older plaintext is left until a later start can remove it: ${cause}`
    )
  }
  const { name, value } = yield* PlaintextOption
  return yield* new SettingRefused({
    setting: name,
    reason: "needed",
    detail: `cannot encrypt the store: ${cause}. No data is lost`,
    expected: `${value} if the store must open before you fix that`
  })
})

/** How often a member asks for a leader before it gives up on {@link warnOfPlaintext}. */
const catchUpTimesMax = 60

const warnOfPlaintext = Effect.gen(function* () {
  const { read } = yield* NodeStatus
  const { name, value } = yield* PlaintextOption
  const { appliedIndex, lastIndex, nodeName, role } = read()
  const warn = Effect.suspend(() =>
    read().phase === 2
      ? Effect.void
      : Effect.logWarning(
          `node ${nodeName} has a KEK, but its log is plaintext. Once every member and process has the KEK, run encryptEverything. To keep the plaintext, pass ${name}: ${value}`
        )
  )
  if (role === "Leader" && appliedIndex === lastIndex) return yield* warn
  // The cluster may be encrypted already, so this node must learn the phase first.
  yield* (yield* OwnNode).caughtUp.pipe(
    Effect.retry({ times: catchUpTimesMax, schedule: Schedule.spaced("1 second") }),
    Effect.andThen(warn),
    Effect.ignore,
    Effect.forkScoped
  )
})
