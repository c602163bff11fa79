/**
 * Formats the results of three steps: enabling value encryption, a dry run of the cutover, and the cutover
 * itself (SPEC §2, §12).
 *
 * If a step was already done, the output shows the log index at which it took effect. A dry run is shown as
 * accepted only if no node has refused the cutover.
 * Proof: `test/layers/command/encryption/Phases.test.ts`, `test/e2e/Admin.test.ts`,
 * `test/e2e/CapabilityGate.test.ts`.
 */
import { sentenceOf } from "../../../domain/encryption/capability/Reason.ts"
import { type Outcomes, refusalOf } from "../../procedures/EncryptEverything.ts"
import * as KeyChangeNote from "../KeyChangeNote.ts"
import * as Output from "../Output.ts"

export const storageEnvelope = (outcome: Outcomes["storageEnvelope"]): Output.Forms => {
  const verb = outcome.wasAlreadyActive ? "was already enabled" : "enabled"
  return {
    json: outcome,
    text: `encryption of values ${verb} at index ${outcome.index}; values written from now on are sealed${KeyChangeNote.textOf(outcome.waitsFor)}`
  }
}

/**
 * Formats a dry run, with every node's answer. `failure` is the error that the real cutover would fail with.
 */
export const rehearsal = (outcome: Outcomes["dryRun"]) => {
  const { cutoverIndex, nodes } = outcome
  const failure = refusalOf(outcome)
  const rows = nodes.map(({ nodeName, reason, softwareVersion }) => [
    nodeName,
    softwareVersion ?? "-",
    reason === undefined ? "ok" : sentenceOf(reason)
  ])
  return {
    failure,
    json: {
      accepted: failure === undefined,
      wasAlreadyActive: cutoverIndex !== undefined,
      cutoverIndex: cutoverIndex ?? 0,
      nodes: nodes.map(({ reason, ...node }) => ({
        ...node,
        answer: reason?._tag ?? "ok",
        ...(reason === undefined ? {} : { reason, advice: sentenceOf(reason) })
      }))
    },
    text:
      cutoverIndex !== undefined
        ? `encryption of the log is enabled already; entries above index ${cutoverIndex} are sealed (the cutover is done)`
        : Output.columns([["NODE", "VERSION", "ANSWER"], ...rows])
  }
}

export const raftEnvelope = (outcome: Outcomes["cutover"]): Output.Forms => ({
  json: outcome,
  text: outcome.wasAlreadyActive
    ? `encryption of the log was already enabled; entries above index ${outcome.cutoverIndex} are sealed (the cutover is done)`
    : `encryption of the log enabled; entries above index ${outcome.cutoverIndex} are sealed; writers waited ${outcome.barrierClosedMillis.toFixed(1)} ms`
})
