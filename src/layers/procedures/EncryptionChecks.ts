/**
 * The checks around an encryption: which one refuses or warns for which kind of caller (SPEC §18).
 *
 * A caller decides when to check, and how to show a warning. The table decides everything else. Proof:
 * `test/layers/procedures/EncryptionChecks.test.ts`, `test/layers/client/RestartFindings.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Health from "../../domain/server/api/Health.ts"
import * as RestartFindings from "../client/RestartFindings.ts"
import * as LevelCheck from "./LevelCheck.ts"
import type { Client } from "./ProcedureClient.ts"
import * as Rewrite from "./Rewrite.ts"
import * as RoomCheck from "./RoomCheck.ts"

/**
 * `operator` is `sealog encryption enable`, and the page's button for the whole job. `program` is
 * `encryptEverything`, and `start` is a node that encrypts itself before it serves. The other two run a
 * single step, as a command or as a button of the page.
 */
export type Caller = "operator" | "program" | "start" | "commandStep" | "pageStep"

type Warnings = ReadonlyArray<string>

/** What a run asks with, and its latest answers. */
interface State {
  readonly client: Client
  answers?: Health.Answers
  room?: RoomCheck.Room
}

/** A check refuses by failing, and otherwise returns its warnings. */
type Check = (state: State) => Effect.Effect<Warnings, unknown>

/** A new row does not compile until it has an answer for every caller. A single step runs all rows. */
const table = {
  restart: {
    operator: refuseUnsafeRestart,
    program: warnOfUnsafeRestart,
    start: warnOfUnsafeRestart,
    commandStep: warnOfUnsafeRestart,
    pageStep: refuseUnsafeRestart
  },
  level: {
    operator: checkLevel,
    program: checkLevel,
    start: checkLevel,
    // Of the single steps, only the rewrite raises the level, and it checks by itself.
    commandStep: () => Effect.succeed([]),
    pageStep: () => Effect.succeed([])
  },
  room: {
    operator: (state) => Effect.flatMap(measure(state), RoomCheck.judgeForOperator),
    program: (state) => Effect.flatMap(measure(state), RoomCheck.judgeForProgram),
    start: (state) => Effect.flatMap(measure(state), RoomCheck.judgeForStart),
    commandStep: warnOfQuota,
    pageStep: warnOfQuota
  }
} satisfies Record<string, Record<Caller, Check>>

export type Name = keyof typeof table
export const names = Object.keys(table) as ReadonlyArray<Name>

type Refusal<N extends Name, C extends Caller> = Effect.Error<ReturnType<(typeof table)[N][C]>>

/** One run of an encryption, or of a single step. */
export interface Run<C extends Caller> {
  readonly client: Client
  /** Fails with the refusal, or returns the warnings that are new in this run. */
  readonly check: <N extends Name>(name: N) => Effect.Effect<Warnings, Refusal<N, C>>
  /** The latest measurement, also if the check has refused it. */
  readonly room: () => RoomCheck.Room | undefined
}

export function begin<C extends Caller>(caller: C, client: Client): Run<C> {
  const state: State = { client }
  const seen = new Set<string>()
  const unseen = (warnings: Warnings) =>
    warnings.filter((text) => !seen.has(text) && seen.add(text))
  const check = <N extends Name>(name: N) => {
    const cell: Check = table[name][caller]
    return Effect.map(
      Effect.suspend(() => cell(state)),
      unseen
    ) as Effect.Effect<Warnings, Refusal<N, C>>
  }
  return { client, check, room: () => state.room }
}

function refuseUnsafeRestart(state: State): Effect.Effect<Warnings, RestartFindings.Failure> {
  return Effect.map(RestartFindings.requireNone(state.client), (answers) => {
    state.answers = answers
    return []
  })
}

function warnOfUnsafeRestart(state: State): Effect.Effect<Warnings> {
  return Effect.map(RestartFindings.survey(state.client), (answers) => {
    state.answers = answers
    return RestartFindings.linesOf(answers)
  })
}

/** Only a store that still needs its rewrite needs the newest level. */
function checkLevel({ client }: State) {
  return Effect.flatMap(Rewrite.isMissing(client), (isMissing) =>
    isMissing ? LevelCheck.check(client) : Effect.succeed([])
  )
}

function measure(state: State) {
  return Effect.map(RoomCheck.measure(state.client), (room) => {
    state.room = room
    return room
  })
}

/** A measurement reads every row, so a cluster without a quota is spared it. */
function warnOfQuota(state: State): Effect.Effect<Warnings> {
  return Effect.gen(function* () {
    const { statuses } = state.answers ?? (yield* RestartFindings.survey(state.client))
    if (statuses.every(({ quotaBytes }) => quotaBytes === undefined)) return []
    return yield* Effect.match(measure(state), {
      onSuccess: RoomCheck.warningsOf,
      onFailure: ({ message }) => [`the quota was not checked: ${message}`]
    })
  })
}
