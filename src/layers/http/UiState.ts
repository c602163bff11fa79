/**
 * Derives everything that the page of `sealog ui` says from one value: what is known now, of one cluster.
 *
 * The browser only displays the result. Proof: `test/layers/http/UiState.test.ts`.
 */
import * as Health from "../../domain/server/api/Health.ts"
import * as EncryptEverything from "../procedures/EncryptEverything.ts"
import type { Attention, ClusterView } from "./ClusterView.ts"
import type { Progress } from "./EncryptionProgress.ts"
import type * as UiEncryption from "./UiEncryption.ts"

type StepName = EncryptEverything.StepName

/** The latest run that the page has started on this cluster. */
export interface Run extends UiEncryption.Run {
  /** The steps that the cluster was known to lack when the run began. */
  readonly missingSteps: ReadonlyArray<StepName>
  /** When the run last changed, in Unix milliseconds. */
  readonly atMillis: number
}

export interface Knowledge {
  /** After a failed poll, the view has only the names of the members, and the statuses that arrived. */
  readonly view: ClusterView
  /** Why the last poll failed, if it did. */
  readonly failure?: { readonly _tag?: string; readonly message: string } | undefined
  /** The node that gave its status before the poll failed. */
  readonly answeredBy?: string | undefined
  readonly mayAdminister: boolean
  /** The step of the encryption that is running, whoever runs it. */
  readonly progress?: Progress | undefined
  /** The run as it was before the poll began, so a verdict is never newer than `view`. */
  readonly run?: Run | undefined
}

export interface Row {
  readonly title: string
  readonly state: UiEncryption.Step["state"] | "waiting"
  readonly text: string
}

export interface State extends ClusterView {
  readonly headline: string
  readonly mayAdminister: boolean
  /** Whether a majority of the voters answers. Every action but the audit needs that. */
  readonly hasQuorum: boolean
  readonly steps: ReadonlyArray<Row>
  readonly verdict: (UiEncryption.Run["result"] & { readonly atMillis: number }) | undefined
  readonly warnings: ReadonlyArray<string>
  readonly buttons: ReadonlyArray<"encrypt" | "sealValues" | "sealLog" | "audit">
}

const titles: Record<StepName, string> = {
  storageEnvelope: "Seal new values",
  dryRun: "Check that every node can take part",
  cutover: "Seal the log",
  rewrite: "Order the sealing of existing values",
  scrub: "Seal them and scrub old files, one member at a time",
  audit: "Audit every member"
}

const encryptButton = "“Encrypt everything…”"
const auditButton = "“Audit every member…”"

export function of(knowledge: Knowledge): State {
  const { failure, mayAdminister, view } = knowledge
  if (failure !== undefined) return unanswered(knowledge, failure)
  const run = standingRunOf(knowledge)
  // The tracker only presumes that an idle encryption goes on. The page knows when its own run has ended.
  const isOver = run?.result !== undefined && knowledge.progress?.isWorking === false
  const known = { ...knowledge, run, progress: isOver ? undefined : knowledge.progress }
  const buttons = buttonsOf(known)
  const attention = attentionOf(known).map((each) => {
    if (each.hasButton && buttons.includes("encrypt"))
      return { ...each, do: `press ${encryptButton} below, or ${each.do}` }
    return each.hasButton && !hasQuorum(view)
      ? { ...each, do: "wait until a majority of the voters answers" }
      : each
  })
  return {
    ...view,
    attention,
    mayAdminister,
    hasQuorum: hasQuorum(view),
    headline: headlineOf(known, attention),
    steps:
      run === undefined && view.completedSteps.length === 0
        ? []
        : EncryptEverything.steps.map((name) => ({ title: titles[name], ...rowOf(name, known) })),
    verdict: run?.result && {
      ...run.result,
      atMillis: run.atMillis,
      notes: [...run.result.notes, ...adviceAfter(run, view, buttons)]
    },
    warnings: run?.warnings ?? [],
    buttons
  }
}

const hasQuorum = ({ nodes }: ClusterView): boolean =>
  Health.hasQuorum(
    nodes.map(({ isReachable = false, name, votes }) => ({ nodeName: name, votes, isReachable }))
  )

/** Says how to go on after a run that has not proved the cluster clean. */
function adviceAfter(
  { kind, result }: Run,
  view: ClusterView,
  buttons: State["buttons"]
): ReadonlyArray<string> {
  if (result?.isClean !== false) return []
  if (!isStepLeft(view) || (kind === "audit" && result.isAborted))
    return [`Fix the cause, and press ${auditButton} to get a new verdict.`]
  if (!buttons.includes("encrypt")) return []
  const press = result.isAborted ? "Fix the cause, and press" : "Press"
  return [`${press} ${encryptButton} to finish the encryption. It skips the completed steps.`]
}

/** Whether a step is known to be left. A silent member leaves the scrub unknown, which is not the same. */
const isStepLeft = ({ hasOldInClear, isUnfinished, phase }: ClusterView): boolean =>
  phase !== 2 || hasOldInClear || isUnfinished

export const missingStepsOf = (view: ClusterView): Run["missingSteps"] =>
  isStepLeft(view)
    ? EncryptEverything.steps.filter((name) => !view.completedSteps.includes(name))
    : []

function unanswered(
  { answeredBy, view }: Knowledge,
  failure: NonNullable<Knowledge["failure"]>
): State {
  const isDenied = failure._tag === "AccessDenied"
  const blank = {
    mayAdminister: false,
    hasQuorum: false,
    steps: [],
    verdict: undefined,
    warnings: [],
    buttons: []
  }
  if (answeredBy !== undefined && !isDenied) {
    const what = `${answeredBy} answers, but its report on the cluster has not arrived`
    const attention = [{ isUrgent: true, what, do: failure.message }, ...view.attention]
    return { ...view, ...blank, attention, headline: "Partly unknown" }
  }
  const what = isDenied ? "The cluster refuses `sealog ui`" : "No member answers"
  const remedy = isDenied ? `${failure.message}. Then restart \`sealog ui\`` : failure.message
  return {
    ...view,
    ...blank,
    nodes: isDenied ? [] : view.nodes,
    attention: [{ isUrgent: true, what, do: remedy }],
    headline: isDenied ? "Access denied" : "No answer"
  }
}

/** A success stands until a step is left again, and a failure until the cluster gets further than the run. */
export function standingRunOf({ run, view }: Pick<Knowledge, "run" | "view">): Run | undefined {
  if (run?.result === undefined) return run
  const isOvertaken = run.result.isClean
    ? isStepLeft(view)
    : run.missingSteps.some(
        (step) =>
          view.completedSteps.includes(step) &&
          !run.steps.some(({ name, state }) => name === step && state === "done")
      )
  return isOvertaken ? undefined : run
}

/** The step on which the page's run, or any member, is working to encrypt the cluster. */
function workingStepOf({ progress, run }: Knowledge): StepName | undefined {
  if (run?.kind === "encryption" && run.result === undefined)
    return run.steps.at(-1)?.name ?? "storageEnvelope"
  // Any client can run an audit at any time, so an audit does not show that the cluster is being encrypted.
  return progress?.isWorking === true && progress.step !== "audit" ? progress.step : undefined
}

function attentionOf(known: Knowledge): ReadonlyArray<Attention> {
  const { progress, run, view } = known
  if (workingStepOf(known) !== undefined)
    return view.attention.filter(({ isOfEncryption }) => !isOfEncryption)
  // With a step left, the view already says what to do.
  if (run?.result?.isClean === false && !isStepLeft(view)) {
    const remedy = `fix the cause that is shown below, and press ${auditButton} there`
    return [{ isUrgent: true, what: run.result.text, do: remedy }, ...view.attention]
  }
  if (progress?.isWorking !== false) return view.attention
  // A step has just ended, and a command may be about to begin the next.
  return view.attention.map((each) => (each.isOfEncryption ? { ...each, isUrgent: false } : each))
}

function headlineOf(known: Knowledge, attention: ReadonlyArray<Attention>): string {
  if (attention.some(({ isUrgent }) => isUrgent)) return "Action needed"
  const step = workingStepOf(known)
  const { steps } = EncryptEverything
  if (step !== undefined)
    return `Encrypting, step ${steps.indexOf(step) + 1} of ${steps.length}: ${titles[step]}`
  if (known.view.isUnfinished) return "Partly encrypted"
  return attention.length > 0 ? "Running" : "All is well"
}

function rowOf(name: StepName, known: Knowledge): Omit<Row, "title"> {
  const { mayAdminister, progress, run, view } = known
  const row = (state: Row["state"], detail?: string) => ({
    state,
    text: detail === undefined ? state : `${state}: ${detail}`
  })
  const waiting = (text: string) => ({ state: "waiting" as const, text })
  const own = run?.steps.find((step) => step.name === name)
  if (own !== undefined && own.state !== "failed") return row(own.state, own.detail)
  if (progress?.step === name && progress.isWorking) return row("running", progress.detail)
  if (own !== undefined) return row("failed")
  if (view.completedSteps.includes(name)) return row("done")
  if (workingStepOf(known) !== undefined) return row("waiting")
  if (isStepLeft(view)) return waiting(progress?.step === name ? "next" : "not done")
  if (name === "audit")
    return waiting(mayAdminister ? "optional" : "optional: `sealog encryption audit`")
  const silent = view.nodes.filter(({ isReachable }) => !isReachable).map((node) => node.name)
  const reason = silent.length > 0 ? `no answer from ${silent.join(", ")}` : "a member cannot tell"
  return waiting(`unknown: ${reason}`)
}

function buttonsOf({ mayAdminister, progress, run, view }: Knowledge): State["buttons"] {
  if (!mayAdminister || (run !== undefined && run.result === undefined)) return []
  // Between two members, a rolling scrub shows no work.
  const isBusy = progress?.step === "scrub"
  if (isBusy || !isStepLeft(view) || !hasQuorum(view)) return ["audit"]
  if (view.phase === 2) return ["encrypt", "audit"]
  return ["encrypt", view.phase === 0 ? "sealValues" : "sealLog", "audit"]
}
