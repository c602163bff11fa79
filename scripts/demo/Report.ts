/** The demo's observations, their text and JSON forms, and the checks that they must pass. */

/** The plaintext that the audit counts on one node. */
export interface Counts {
  readonly entries: number
  readonly values: number
  readonly results: number
  readonly names: number
}

/** The plaintext on one node: the audit's counts, and what a search of the raw files finds. */
export interface InClear extends Counts {
  /** Whether any file has the value of the control key from phase 0. */
  readonly hasControl: boolean
  /** Whether any file has 8 consecutive characters of that key's name. */
  readonly hasName: boolean
}

export interface NodeInClear {
  readonly nodeName: string
  /** The plaintext before and after `sealog encryption enable`. */
  readonly before: InClear
  readonly after: InClear
}

export interface Report {
  readonly phase: number
  readonly cutoverIndex: number
  readonly acknowledged: number
  /** Writes that were answered before the cutover was requested. */
  readonly acknowledgedBeforeCutover: number
  /** Writes that were sent after the cutover was answered. */
  readonly acknowledgedAfterCutover: number
  /** Writes that overlapped the cutover. Each may be on either side of the marker. */
  readonly acknowledgedDuringCutover: number
  /** Final client errors which guarantee that nothing was written. */
  readonly refused: number
  /** Final client errors that leave the outcome of the write unknown. */
  readonly unanswered: number
  /** `lost`, `wrong` and `twice` are each the maximum over all nodes. */
  readonly lost: number
  readonly wrong: number
  readonly barrierClosedMillis: number
  readonly controlFound: boolean
  readonly canaryInLog: boolean
  readonly canaryInState: boolean
  readonly wasAlreadyActiveOnRetry: boolean
  /** The number of nodes that serve at the end. */
  readonly nodes: number
  readonly leaderChanges: number
  /** The number of errors of any kind that clients got instead of an acknowledgement. */
  readonly clientErrors: number
  /** The longest time that any write waited for its acknowledgement. */
  readonly pauseMillisMax: number
  /** When that write was sent, measured from the start of the demo. It identifies the scene. */
  readonly pauseBeganAtMillis: number
  /** Whether every node accepted the dry run, and the phase stayed the same. */
  readonly dryRunAccepted: boolean
  readonly wrongKekRefused: boolean
  readonly learnerCaughtUp: boolean
  /** Writes that were applied more than once. */
  readonly twice: number
  /** Whether the log, values, keys, writers, sessions and members are byte-identical on all nodes. */
  readonly statesEqual: boolean
  /** Normal entries in any log that are sealed but should be plaintext, or the reverse. */
  readonly misplacedEntries: number
  /** One element per node. Absent on separate hosts, where the demo ends before this step. */
  readonly inClear?: ReadonlyArray<NodeInClear>
  /** The nodes whose raw files showed the name of the control key in phase 0. */
  readonly nameFoundOn: ReadonlyArray<string>
  /** The name of the control key. */
  readonly searchedName?: string
  /** Whether a client can still read the value that was written in phase 0. */
  readonly isControlReadable?: boolean
  readonly elapsedMillis: number
}

export const acknowledgedMin = 2_000
export const acknowledgedPerSideMin = 500
export const nodeCount = 3

const isNothing = ({ entries, hasControl, hasName, names, results, values }: InClear) =>
  entries === 0 && values === 0 && results === 0 && names === 0 && !hasControl && !hasName

/** On each node, the plaintext must be found before `sealog encryption enable` and be gone afterwards. */
const shortcomingsInClear = ({
  inClear,
  isControlReadable,
  nameFoundOn
}: Report): ReadonlyArray<string> => {
  if (inClear === undefined) return []
  const isFound = inClear.every(({ before }) => before.values > 0 && before.hasControl)
  const isNameFound = nameFoundOn.length > 0
  const isGone = inClear.every(({ after }) => isNothing(after))
  return [
    ...(isFound ? [] : ["the data of phase 0 was not found in plaintext on every node"]),
    ...(isNameFound ? [] : ["the name was not found on any node, so the search proves nothing"]),
    ...(isGone ? [] : ["plaintext is left after `sealog encryption enable`"]),
    ...(isControlReadable ? [] : ["the control value cannot be read any more"])
  ]
}

/** Returns one sentence for each failed check. */
export const shortcomings = (report: Report): ReadonlyArray<string> => {
  const { acknowledgedAfterCutover: after, acknowledgedBeforeCutover: before } = report
  const expectations: ReadonlyArray<readonly [holds: boolean, otherwise: string]> = [
    [report.phase === 2, `the cluster is in phase ${report.phase}, not 2`],
    [report.lost === 0, `${report.lost} acknowledged writes are lost`],
    [report.wrong === 0, `${report.wrong} acknowledged writes have another value`],
    [report.twice === 0, `${report.twice} writes were applied twice`],
    [report.clientErrors === 0, `clients got ${report.clientErrors} errors`],
    [report.controlFound, "the control value was not found: the scan proves nothing"],
    [!report.canaryInLog, "data written after the marker is plaintext in a log"],
    [!report.canaryInState, "data written after the marker is plaintext in a state"],
    [report.misplacedEntries === 0, `${report.misplacedEntries} entries are on the wrong side`],
    [report.wasAlreadyActiveOnRetry, "the second cutover did not say that it was already active"],
    [report.leaderChanges > 0, "the leader did not change, although it was killed"],
    [report.dryRunAccepted, "the dry run of the cutover gave an unexpected result"],
    [report.wrongKekRefused, "a node has started with the wrong KEK"],
    [report.learnerCaughtUp, "the wiped node did not catch up by a snapshot"],
    [report.statesEqual, "the states of the nodes differ"],
    [report.nodes === nodeCount, `${report.nodes} nodes served in the end`],
    [report.acknowledged >= acknowledgedMin, `only ${report.acknowledged} writes`],
    [before >= acknowledgedPerSideMin, `only ${before} writes before the cutover`],
    [after >= acknowledgedPerSideMin, `only ${after} writes after the cutover`]
  ]
  return [
    ...expectations.filter(([holds]) => !holds).map(([, otherwise]) => otherwise),
    ...shortcomingsInClear(report)
  ]
}

/** Returns the report as one line of JSON, without the fields that only the text report shows. */
export const json = (report: Report): string => {
  const { acknowledgedDuringCutover, elapsedMillis, pauseBeganAtMillis, unanswered, ...fields } =
    report
  return JSON.stringify(fields)
}

const yesNo = (value: boolean) => (value ? "yes" : "no")

/** Tabulates what the audit and the search of the raw files found, before and after. */
const tableOf = (inClear: ReadonlyArray<NodeInClear>): ReadonlyArray<string> => {
  const row = (name: string, cells: ReadonlyArray<string>) =>
    `  ${name.padEnd(28)}${cells.map((cell) => cell.padEnd(13)).join("")}`.trimEnd()
  const change = (name: string, of: (counts: InClear) => string | number) =>
    row(
      name,
      inClear.map(({ after, before }) => `${of(before)} → ${of(after)}`)
    )
  return [
    row(
      "plaintext, before → after",
      inClear.map(({ nodeName }) => nodeName)
    ),
    change("values", ({ values }) => values),
    change("names", ({ names }) => names),
    change("recorded results", ({ results }) => results),
    change("log entries", ({ entries }) => entries),
    change("control value in raw files", ({ hasControl }) => yesNo(hasControl))
  ]
}

/** Lists the nodes whose raw files show the name, before and after. */
const searchOf = (
  { nameFoundOn, searchedName }: Report,
  inClear: ReadonlyArray<NodeInClear>
): ReadonlyArray<string> => {
  const foundAfter = inClear.filter(({ after }) => after.hasName).map(({ nodeName }) => nodeName)
  return [
    `a search of the raw files for the name ${searchedName}:`,
    `  before   found on ${nameFoundOn.join(", ") || "no node"}`,
    `  after    found on ${foundAfter.join(", ") || "no node, not even 8 characters of it"}`
  ]
}

export const text = (report: Report): string =>
  [
    "",
    `phase ${report.phase}, cut over at log index ${report.cutoverIndex}, on each of ${report.nodes} nodes`,
    `  acknowledged writes      ${report.acknowledged}`,
    `    before the cutover     ${report.acknowledgedBeforeCutover}   (answered before it was requested)`,
    `    while it ran           ${report.acknowledgedDuringCutover}`,
    `    after the cutover      ${report.acknowledgedAfterCutover}   (sent after it was answered)`,
    `  errors of clients        ${report.clientErrors}   (refused ${report.refused}, outcome unknown ${report.unanswered})`,
    `  lost on any node         ${report.lost}`,
    `  wrong on any node        ${report.wrong}`,
    `  applied twice            ${report.twice}`,
    `  states of the nodes      ${report.statesEqual ? "equal" : "NOT equal"}`,
    `  barrier closed for       ${report.barrierClosedMillis.toFixed(1)} ms`,
    `  longest write of all     ${report.pauseMillisMax.toFixed(0)} ms, sent at ${(report.pauseBeganAtMillis / 1000).toFixed(2)} s`,
    `  changes of the leader    ${report.leaderChanges}`,
    `  second cutover           ${report.wasAlreadyActiveOnRetry ? "already active, same index" : "NOT as expected"}`,
    `  wrong KEK                ${report.wrongKekRefused ? "refused" : "NOT refused"}`,
    `  wiped node               ${report.learnerCaughtUp ? "caught up by snapshot" : "NOT caught up"}`,
    `  duration of the demo     ${(report.elapsedMillis / 1000).toFixed(1)} s`,
    "in the raw files on disk:",
    `  the control value of phase 0             ${yesNo(report.controlFound)} (so the search works)`,
    `  written after the marker, in a log       ${yesNo(report.canaryInLog)}`,
    `  written after the marker, in a state     ${yesNo(report.canaryInState)}`,
    `  entries on the wrong side of the marker  ${report.misplacedEntries}`,
    ...(report.inClear === undefined
      ? []
      : [
          "the remaining steps, with `sealog encryption enable`:",
          ...tableOf(report.inClear),
          ...searchOf(report, report.inClear)
        ]),
    ""
  ].join("\n")
