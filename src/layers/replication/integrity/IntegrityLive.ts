/**
 * Checks the members' states, on request and in the background (SPEC §26). A member that does not answer is
 * never counted as clean. Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import type { Members } from "../../../domain/membership/members/Members.ts"
import { listedMax } from "../../../domain/replication/integrity/Finding.ts"
import * as Mark from "../../../domain/replication/integrity/Mark.ts"
import * as RowCheck from "../../../domain/replication/integrity/RowCheck.ts"
import * as Membership from "../../../domain/replication/raft/Membership.ts"
import type {
  CheckedMember,
  ClusterCheck,
  Health,
  Scanned
} from "../../../domain/server/api/CheckApi.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { Audit } from "../../../services/encryption/Audit.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { DamageMark } from "../../../services/replication/DamageMark.ts"
import { Integrity } from "../../../services/replication/Integrity.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { scanCondition } from "../../../services/storage/StateCondition.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as Survey from "../../base/runtime/Survey.ts"
import * as CheckCalls from "./CheckCalls.ts"
import * as ComparisonRun from "./ComparisonRun.ts"
import * as MarkResponse from "./MarkResponse.ts"
import * as OwnCheck from "./OwnCheck.ts"
import * as TableEnd from "./TableEnd.ts"

/** The pause between two pages of a comparison in the background. A page takes a few milliseconds. */
const restMillis = 100

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const engine = yield* RaftEngine
  const store = yield* StateStore
  const mark = yield* DamageMark
  const { confirmed } = yield* Audit
  const { bootCount, memberId } = yield* Boot
  const { checkIntervalMillis, readTimeoutMillis, scanDelayMillis } = yield* NodeConfig
  const { passes } = (yield* Telemetry).counters
  const { own, scanSlowly } = yield* OwnCheck.make
  const { walkRisk } = yield* scanCondition
  const calls = yield* CheckCalls.make(own)
  const checkLock = yield* Semaphore.make(1)
  const respondToMarks = yield* MarkResponse.make(calls, checkLock)
  const beginPass = yield* TableEnd.make
  let comparisonCount = 0

  const compare = Effect.fnUntraced(function* (
    { byId, configuration }: Members,
    isConfirmed: boolean,
    pace: Pick<ComparisonRun.Options, "afterPage" | "viewOf">
  ) {
    const healths = yield* calls.healths
    const voters = isConfirmed && !Membership.isJoint(configuration) ? configuration.voters : []
    const trusted = voters.filter(
      (id) => healths.has(id) && !Mark.isConvicted(healths.get(id)?.mark)
    )
    comparisonCount += 1
    return yield* ComparisonRun.run({
      id: `${memberId} ${bootCount} ${comparisonCount}`,
      ask: calls.ask,
      members: [...byId.keys()],
      electorate: { trusted: new Set(trusted), voterCount: configuration.voters.length },
      answerMillisMax: 2 * readTimeoutMillis,
      ...pace
    })
  })

  const check = Effect.gen(function* () {
    const wasConfirmed = yield* confirmed()
    const { members: listed } = applied
    const scans = yield* Survey.runWithoutTimeLimit(listed.byId, ([id]) =>
      calls.ask(id, (member) => member.CheckScan())
    )
    const rowCount = mark.unlessDamaged(() => store.sizeOf(...RowCheck.tables).rowCount) ?? 0
    const run = yield* Effect.scoped(
      Effect.flatMap(beginPass, (viewOf) =>
        compare(listed, wasConfirmed, {
          viewOf: (table, seenCount) => viewOf(table, seenCount, true),
          afterPage: (seenCount) => {
            passes.comparison = { seenCount, rowCount }
            return Effect.yieldNow
          }
        })
      )
    )
    const healths = yield* calls.healths
    const members = scans.map(({ answer, member: [id, { nodeName }] }) =>
      resultOf({ id, nodeName }, answer, run, healths.get(id))
    )
    const isConfirmed =
      wasConfirmed && [...applied.members.byId.keys()].every((id) => listed.byId.has(id))
    const isClean = isConfirmed && members.every(({ result }) => result === "clean")
    const { comparedCount, writtenCount } = run
    return { isClean, isConfirmed, comparedCount, writtenCount, members } satisfies ClusterCheck
  }).pipe(Effect.ensuring(Effect.sync(() => delete passes.comparison)), checkLock.withPermit)

  const checkSlowly = Effect.gen(function* () {
    if (walkRisk() !== undefined) return
    yield* scanSlowly
    if (engine.status().role !== "Leader") return
    // A sole member has no list to confirm, and an idle node must not query the database of its log.
    if (applied.members.byId.size > 1 && !(yield* confirmed())) return
    yield* compare(applied.members, true, { afterPage: () => Effect.sleep(restMillis) })
  }).pipe(
    Effect.catchTag("NodeStopped", () => Effect.void),
    (check) => Periodic.once("daily check", check)
  )
  const checkDaily = Effect.andThen(
    Effect.sleep(scanDelayMillis),
    Effect.forever(Effect.andThen(checkSlowly, Effect.sleep(checkIntervalMillis)))
  )
  return Integrity.of({
    own,
    check,
    maintain: Effect.raceFirst(checkDaily, Periodic.restarting("repair", respondToMarks))
  })
})

const notScanned: Scanned = { rowCount: 0, findingCount: 0, findings: [], hasChecksums: false }

/** `health` is from after the comparison, which can meet damage that the scan did not see. */
function resultOf(
  member: Pick<CheckedMember, "id" | "nodeName">,
  scan: Result.Result<Scanned, CheckCalls.Unanswered>,
  run: ComparisonRun.Run,
  health: Health | undefined
): CheckedMember {
  const scanned = Result.getOrElse(scan, () => notScanned)
  const differences = run.findings.get(member.id)!
  const verdict = run.verdicts.get(member.id)
  const isAlone = run.members.length > 1 && run.absent.size === run.members.length - 1
  const reason = Result.isFailure(scan)
    ? scan.failure.message
    : (run.absent.get(member.id) ??
      (isAlone ? "no other member could be compared with it" : undefined))
  const isDamaged =
    scanned.findingCount > 0 || verdict === "outvoted" || Mark.isConvicted(health?.mark)
  const withoutFinding = reason === undefined ? "clean" : "notChecked"
  return {
    ...member,
    ...scanned,
    result: isDamaged ? "damaged" : verdict === "differs" ? "differs" : withoutFinding,
    ...(reason === undefined ? {} : { reason }),
    findingCount: scanned.findingCount + differences.count,
    findings: [...scanned.findings, ...differences.listed].slice(0, listedMax)
  }
}

export const layer = Layer.effect(Integrity, make)
