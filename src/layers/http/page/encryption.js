/** The "Encrypt everything" button, and the display of the encryption's steps and result. */
import { proposal } from "./dialog.js"
import { at, made, shown } from "./elements.js"

/** @typedef {import("../UiEncryption.ts").Run} Run */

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

/** @param {boolean} isMain */
export const encryptButton = (isMain) => proposal("Encrypt everything…", plan, isMain ? "main" : "")

/** @param {Run | undefined} run */
export const showRun = (run) => {
  at("run").hidden = run === undefined
  const { result, steps = [] } = run ?? {}
  shown("run-steps", steps, () =>
    steps.map(({ detail, name, state }) => {
      const text = detail === undefined ? state : `${state}: ${detail}`
      return made("li", {
        className: state,
        children: [made("b", { text: titles[name] }), made("span", { text })]
      })
    })
  )
  const verdict = at("run-result")
  verdict.className = result?.isClean === true ? "good" : "bad"
  verdict.textContent = result?.text ?? ""
  const notes = [...(run?.warnings ?? []), ...(result?.notes ?? [])]
  shown("run-notes", notes, () => notes.map((text) => made("li", { text })))
}
