/**
 * The dialog that asks an administrator to confirm an action, and then shows the action's result.
 *
 * Proof: `test/layers/http/Page.test.ts`.
 */
import { at, focusAgain, made, withCode } from "./elements.js"
import * as session from "./session.js"

/** @typedef {import("../UiActions.ts").ActionResult} ActionResult */
/** @typedef {{ title: string, text: string, go: string, action: object, rehearse?: boolean }} Proposal */
/** @typedef {Proposal & { check?: string, closesOnSuccess?: boolean, needsNoQuorum?: boolean }} Plan */

const dialog = /** @type {HTMLDialogElement} */ (at("dialog"))
const start = /** @type {HTMLButtonElement} */ (at("dialog-go"))
const result = at("dialog-result")

/** The plan that the dialog shows. @type {Plan | undefined} */
let current
/** The cluster that the page shows. @type {string | undefined} */
let clusterId
/** The button that opened the dialog. @type {{ id: string, section: Element | null }} */
let opener = { id: "", section: null }

/** @param {object} action @returns {Promise<ActionResult & { error?: string, message?: string }>} */
const ask = async (action) => {
  try {
    const answer = await session.post("/do", { ...action, clusterId })
    const text = await answer.text()
    const isJson = answer.headers.get("content-type")?.includes("json") === true
    return isJson ? JSON.parse(text) : { text, error: "Refused" }
  } catch {
    const text =
      "`sealog ui` does not answer. The action may or may not have been done. Check the page once `sealog ui` is back."
    return { text, error: "NoAnswer" }
  }
}

/** @param {Plan} plan */
const go = async (plan) => {
  start.disabled = true
  result.textContent = "Working…"
  const reply = await ask(plan.action)
  // While waiting, the user may have opened the dialog for another action. Ignore the reply in that case. If
  // the user only closed the dialog, it is reopened below to show the result.
  if (current !== plan) return
  if (plan.closesOnSuccess === true && reply.error === undefined) return dialog.close()
  if (!dialog.open) dialog.showModal()
  result.replaceChildren(...withCode(reply.message ?? reply.text))
  start.hidden = reply.error === undefined
  start.disabled = false
  if (start.hidden) at("dialog-close").focus()
}

/** Shows what the user must know before confirming. Only a failed dry run forbids it. @param {Plan} plan */
const prepare = async (plan) => {
  start.disabled = true
  result.textContent = "Asking every node…"
  const [rehearsal, check] = await Promise.all([
    plan.rehearse === true ? ask({ _tag: "Rehearse" }) : undefined,
    plan.check === undefined ? undefined : ask({ _tag: plan.check })
  ])
  if (current !== plan) return
  const texts = new Set([rehearsal, check].map((reply) => reply?.message ?? reply?.text))
  result.replaceChildren(...withCode([...texts].filter(Boolean).join(". ")))
  const nodes = rehearsal?.nodes ?? []
  at("dialog-nodes").replaceChildren(
    ...nodes.map(({ answer, name }) => made("li", { children: withCode(`${name}: ${answer}`) }))
  )
  start.disabled = rehearsal !== undefined && rehearsal.isPossible !== true
}

/** Opens the dialog. If the user confirms, runs the action and shows the result. @param {Plan} plan */
const propose = (plan) => {
  current = plan
  at("dialog-title").textContent = plan.title
  at("dialog-text").replaceChildren(...withCode(plan.text))
  at("dialog-nodes").replaceChildren()
  result.textContent = ""
  start.textContent = plan.go
  start.hidden = false
  start.disabled = false
  start.onclick = () => go(plan)
  if (plan.rehearse === true || plan.check !== undefined) prepare(plan)
  dialog.showModal()
}

/**
 * Returns a button that opens the dialog for a plan.
 *
 * @param {string} text
 * @param {Plan} plan
 * @param {string} [className]
 */
export const proposal = (text, plan, className = "") => {
  const button = /** @type {HTMLButtonElement} */ (made("button", { text, className }))
  button.type = "button"
  const id = JSON.stringify(plan.action)
  button.dataset.id = id
  button.addEventListener("click", () => {
    opener = { id, section: button.closest("section") }
    propose(plan)
  })
  return button
}

/**
 * Withdraws a proposal that was made for another cluster. An action that the page no longer offers cannot be
 * confirmed.
 *
 * @param {{ clusterId: string | undefined, mayAdminister: boolean, hasQuorum: boolean }} state
 */
export const showDialog = (state) => {
  const isOffered = state.mayAdminister && (state.hasQuorum || current?.needsNoQuorum === true)
  at("dialog-offer").toggleAttribute("disabled", !isOffered)
  if (state.clusterId === clusterId) return
  clusterId = state.clusterId
  current = undefined
  dialog.close()
}

at("dialog-close").addEventListener("click", () => dialog.close())
dialog.addEventListener("close", () => focusAgain(opener.id, opener.section))
