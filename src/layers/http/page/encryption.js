/** The "Encrypt everything" button, and the display of the encryption's steps and result. */
import { proposal } from "./dialog.js"
import { at, made, shown } from "./elements.js"

/** @typedef {import("../UiEncryption.ts").Run} Run */
/** @typedef {import("../ClusterWatch.ts").State} State */
/** @typedef {{ name: keyof typeof titles, state: string, text: string }} Row */

const plan = {
  title: "Encrypt everything",
  text: "This encrypts the values and the log, then removes old plaintext from every member. The cluster keeps serving requests. Encryption cannot be undone. Afterwards you need the KEK to read the data, and earlier releases cannot read it at all. Back up first with `sealog snapshot save`.",
  go: "I have a backup: encrypt",
  action: { _tag: "EncryptEverything" },
  closesOnSuccess: true
}

const titles = {
  storageEnvelope: "Seal new values",
  dryRun: "Check that every node can take part",
  cutover: "Seal the log",
  rewrite: "Seal existing values",
  scrub: "Scrub old files, one member at a time",
  audit: "Audit every member"
}
const names = /** @type {Array<keyof typeof titles>} */ (Object.keys(titles))
const auditText = "run `sealog encryption audit`"

/** @param {boolean} isMain */
export const encryptButton = (isMain) => proposal("Encrypt everything…", plan, isMain ? "main" : "")

/**
 * Whether this run failed before its audit, and someone else has since finished the encryption.
 *
 * @param {Run} run @param {State} state
 */
const isOvertaken = ({ result, steps }, { isEncrypted }) =>
  isEncrypted && result !== undefined && steps.at(-1)?.state === "waiting"

/**
 * Describes the cluster's own record of the steps. It has no result, because only an audit gives one.
 *
 * @param {State} state
 * @returns {Array<Row>}
 */
const rowsOf = ({ completedSteps, mayAdminister }) =>
  names.map((name) => {
    if (completedSteps.includes(name)) return { name, state: "done", text: "done" }
    // Only an administrator may ask whether the members are scrubbed.
    const isUnknown = name === "scrub" && !mayAdminister
    const text = name === "audit" ? auditText : isUnknown ? "unknown" : "not done"
    return { name, state: "waiting", text }
  })

/** @param {Run["steps"][number]} step @returns {Row} */
const rowOf = ({ detail, name, state }) => ({
  name,
  state,
  text: detail === undefined ? state : `${state}: ${detail}`
})

/**
 * Shows the run of this page, or else the steps that the cluster has completed.
 *
 * @param {Run | undefined} latestRun @param {State} state
 */
export const showSteps = (latestRun, state) => {
  const run = latestRun && isOvertaken(latestRun, state) ? undefined : latestRun
  at("run").hidden = run === undefined && state.completedSteps.length === 0
  const rows = run?.steps.map(rowOf) ?? rowsOf(state)
  shown("run-steps", rows, () =>
    rows.map(({ name, state: className, text }) =>
      made("li", {
        className,
        children: [made("b", { text: titles[name] }), made("span", { text })]
      })
    )
  )
  const result = run?.result
  const verdict = at("run-result")
  verdict.className = result?.isClean === true ? "good" : "bad"
  // A screen reader announces each assignment, and this function runs after each poll.
  if (verdict.textContent !== (result?.text ?? "")) verdict.textContent = result?.text ?? ""
  const notes = [...(run?.warnings ?? []), ...(result?.notes ?? [])]
  shown("run-notes", notes, () => notes.map((text) => made("li", { text })))
}
