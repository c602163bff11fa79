/**
 * Formats the encryption status of every member as tables: nodes, keys, rewrites and cutovers (SPEC §12).
 *
 * A node that did not answer is still listed. Proof: `test/layers/command/encryption/Tables.test.ts`.
 */

import * as CutoverTimings from "../../../domain/encryption/cutover/CutoverTimings.ts"
import type {
  EncryptionStatus,
  RewriteStatus,
  SurveyedNode
} from "../../../domain/server/api/AdminApi.ts"
import * as ChangeKek from "../../procedures/ChangeKek.ts"
import * as Output from "../Output.ts"
import * as SlotTables from "./SlotTables.ts"

type Row = ReadonlyArray<string | number>

interface NodeAnswer {
  readonly node: SurveyedNode
  readonly status: EncryptionStatus
}

export const textOf = (nodes: ReadonlyArray<SurveyedNode>): string => {
  const answers = nodes.flatMap(
    (node): ReadonlyArray<NodeAnswer> =>
      node.status === undefined ? [] : [{ node, status: node.status }]
  )
  return [nodesTable(nodes), keysTable(answers), rewritesTable(answers), cutoversTable(answers)]
    .filter((rows) => rows.length > 1)
    .map(Output.columns)
    .concat(silentNodes(nodes), keksInUse(nodes))
    .join("\n\n")
}

const nodesTable = (nodes: ReadonlyArray<SurveyedNode>): ReadonlyArray<Row> => [
  ["member", "name", "", "phase", "KEK", "values", "entries", "flag", "barrier", "writer", "epoch"],
  ...nodes.map(({ id, isLeader, nodeName, role, status }): Row => {
    const part = isLeader ? `${role}, leader` : role
    return status === undefined
      ? [id, nodeName, part, "no answer"]
      : [id, nodeName, part, ...stateOf(status)]
  })
]

const stateOf = (status: EncryptionStatus): Row => [
  status.phase,
  status.hasKek ? "loaded" : "none",
  since(status.storageEnvelopeIndex),
  since(status.cutoverIndex),
  status.isWrapFlagSet ? "set" : "clear",
  status.isBarrierClosed ? "closed" : "open",
  status.writerId ?? "-",
  epochOf(status)
]

const since = (index: number) => (index === 0 ? "plain" : `sealed > ${index}`)

/**
 * Formats the node's local epoch, a counter that reveals a restored disk. If the cluster has registered a
 * different epoch for this node, the text shows both epochs.
 */
const epochOf = ({ localEpoch, registeredEpoch }: EncryptionStatus): string => {
  if (registeredEpoch === undefined) return localEpoch === undefined ? "-" : `${localEpoch}, new`
  if (localEpoch === registeredEpoch) return `${localEpoch}`
  return `${localEpoch ?? "-"}, registered ${registeredEpoch}`
}

const dayOf = (millis: number): string => new Date(millis).toISOString().slice(0, 10)

/** Builds the table of data keys. Each node has a column, so that a node that lacks a key stands out. */
const keysTable = (answers: ReadonlyArray<NodeAnswer>): ReadonlyArray<Row> => {
  const keys = new Map(answers.flatMap(({ status }) => status.keys.map((key) => [key.id, key])))
  const ascending = [...keys.values()].toSorted((a, b) => a.createdIndex - b.createdIndex)
  return [
    ["key", "purpose", "created at", ...answers.map(({ node }) => `at ${node.nodeName}`)],
    ...ascending.map(({ createdIndex, createdMillis, id, purpose }) => [
      id,
      purpose,
      createdMillis === undefined ? createdIndex : `${createdIndex}, ${dayOf(createdMillis)}`,
      ...answers.map(({ status }) => {
        const key = status.keys.find((other) => other.id === id)
        if (key === undefined) return "none"
        const use = key.isFingerprintOnly === true ? "fingerprint only" : "reading"
        return `${key.isActive ? "active" : use}, age ${key.ageEntries}`
      })
    ])
  ]
}

const rewritesTable = (answers: ReadonlyArray<NodeAnswer>): ReadonlyArray<Row> => [
  ["rewrite at", "key", "rows", "of about", "rows/s", "left"],
  ...answers.flatMap(({ node, status: { rewrite } }) => {
    if (rewrite === undefined) return []
    const { keyId, rowCount, rowsPerSecond, seenCount } = rewrite
    const rate = rowsPerSecond === undefined ? "-" : rateOf(rowsPerSecond)
    return [[node.nodeName, keyId, seenCount, rowCount, rate, timeLeftOf(rewrite)]]
  })
]

/** Formats a rate. A rate below 10 keeps one decimal place, so that it is not rounded to zero. */
const rateOf = (perSecond: number): string => perSecond.toFixed(perSecond < 10 ? 1 : 0)

/** Returns the remaining time of a rewrite, or the index at which it ended. */
const timeLeftOf = ({ endedIndex, isDamaged, secondsLeft }: RewriteStatus): string => {
  if (isDamaged === true) return "damaged rows"
  if (endedIndex !== 0) return `done at index ${endedIndex}`
  return secondsLeft === undefined ? "not done" : `${Math.ceil(secondsLeft)} s`
}

const cutoversTable = (answers: ReadonlyArray<NodeAnswer>): ReadonlyArray<Row> => [
  ["cutover at", "term", "end", ...CutoverTimings.steps, "barrier closed"],
  ...answers.flatMap(({ node, status: { lastCutover } }) => {
    if (lastCutover === undefined) return []
    const { ended, stepMillis, term } = lastCutover
    const steps = CutoverTimings.steps.map((step) => millis(stepMillis[step]))
    const end = ended?.end ?? "running"
    return [[node.nodeName, term, end, ...steps, millis(ended?.barrierClosedMillis)]]
  })
]

const millis = (value: number | undefined) => (value === undefined ? "-" : `${value.toFixed(1)} ms`)

/** Lists the members that may still need an old KEK after the KEKs have changed. */
const keksInUse = (nodes: ReadonlyArray<SurveyedNode>): ReadonlyArray<string> => {
  const isChanged = nodes.some(({ status }) => (status?.kek?.index ?? 0) !== 0)
  const names = isChanged ? ChangeKek.waitsFor(nodes) : []
  return names.length === 0 ? [] : [SlotTables.stillNeeded(names)]
}

const silentNodes = (nodes: ReadonlyArray<SurveyedNode>): ReadonlyArray<string> => {
  const lines = nodes.flatMap(({ nodeName, unanswered }) =>
    unanswered === undefined ? [] : [`${nodeName} did not answer: ${unanswered.message}`]
  )
  return lines.length === 0 ? [] : [lines.join("\n")]
}
