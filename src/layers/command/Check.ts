/**
 * `sealog check` scans and compares the states of all members (SPEC §26). The exit code is 0 only if every
 * member was checked without a finding. Proof: `test/e2e/Check.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import type { CheckedMember, ClusterCheck } from "../../domain/api/CheckApi.ts"
import * as Finding from "../../domain/integrity/Finding.ts"
import * as PrintableText from "../../domain/PrintableText.ts"
import * as CheckCluster from "../operations/CheckCluster.ts"
import * as Client from "./Client.ts"
import { AnswerIsNo } from "./Failure.ts"
import * as MemberProgress from "./MemberProgress.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"

const problems: Readonly<Record<Finding.Finding["problem"], string>> = {
  damaged: "is damaged",
  unreadable: "cannot be read",
  outvoted: "differs from the majority",
  differs: "differs between the members"
}

function placeOf(finding: Finding.Finding): string {
  const { key, problem, table, until } = finding
  if (problem === "unreadable") {
    if (table !== "kv") return `a part of the table ${table}`
    const start = key.length === 0 ? "the first key" : Output.printable(key)
    return `the range from ${start} to ${until === undefined ? "the last key" : Output.printable(until)}`
  }
  const name = Finding.nameIn(finding)
  if (name === undefined) return `a record in the table ${table}`
  return `the key ${Output.printable(name)}${table === "kv" ? "" : ` in the table ${table}`}`
}

const linesOf = ({ findingCount, findings, nodeName, reason }: CheckedMember): Array<string> =>
  [
    ...findings.map((finding) => `${placeOf(finding)} ${problems[finding.problem]}`),
    ...(findingCount > findings.length ? [`${findingCount - findings.length} more findings`] : []),
    ...(reason === undefined ? [] : [`not checked to the end: ${PrintableText.inLine(reason)}`])
  ].map((line) => `${nodeName}: ${line}`)

function conclusionOf(check: ClusterCheck): string {
  const { comparedCount, isClean, isConfirmed, members, writtenCount } = check
  const has = (result: CheckedMember["result"]) =>
    members.some((member) => member.result === result)
  if (has("differs")) {
    return "The members differ, and no majority is right about every row. Overwrite the named keys, or restart each wrong member with --rebuild-state."
  }
  if (has("damaged")) {
    return members.every(({ result }) => result === "damaged")
      ? "No member has an undamaged state. Delete the named keys and write them again, or save the rest with `sealog kv export --skip-damaged`. See docs/operate/damage.md."
      : "A damaged member rebuilds its state if a healthy member can provide it, at most once a day. Check again; if the finding stays, see docs/operate/damage.md."
  }
  if (!isConfirmed) return "The check is incomplete: no leader has confirmed this list of members."
  if (!isClean) return "The check is incomplete, because not every member was checked."
  if (members.length === 1) return "No damage was found. There is no other member to compare with."
  const skipped = writtenCount === 0 ? "" : `, and ${writtenCount} were being written`
  return `No damage was found. ${comparedCount} rows are equal on all members${skipped}.`
}

function textOf(check: ClusterCheck): string {
  const table = Output.columns([
    ["member", "result", "rows", "findings"],
    ...check.members.map(({ findingCount, nodeName, result, rowCount }) => [
      nodeName,
      result === "notChecked" ? "not checked" : result,
      rowCount,
      findingCount
    ])
  ])
  const lines = check.members.flatMap(linesOf).join("\n")
  return [table, lines, conclusionOf(check)].filter((part) => part !== "").join("\n\n")
}

const jsonOf = (check: ClusterCheck): object => ({
  ...check,
  members: check.members.map((member) => ({
    ...member,
    findings: member.findings.map(({ key, until, ...finding }) => ({
      ...finding,
      ...Output.inBothForms("key", key),
      ...(until && Output.inBothForms("until", until))
    }))
  }))
})

export const command = Command.make(
  "check",
  Client.flags,
  Effect.fnUntraced(function* (flags) {
    const client = yield* Client.connect(flags)
    const look = MemberProgress.look(
      client,
      (all) => MemberProgress.passOf(all, "comparison") ?? MemberProgress.passOf(all, "scan")
    )
    const check = yield* Progress.during("scanning, then comparing", look)(CheckCluster.run(client))
    yield* Output.answer({ json: jsonOf(check), text: textOf(check) })
    if (!check.isClean) return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(
  Command.withDescription("Scan the state of every member for damage, and compare the members")
)
