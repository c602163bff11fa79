/**
 * Creates and updates the page's elements. Text from users is always inserted as text, never as markup.
 *
 * Proof: `test/layers/http/Page.test.ts`.
 */

/** @param {string} id */
export const at = (id) => /** @type {HTMLElement} */ (document.getElementById(id))

/**
 * @param {string} name
 * @param {Partial<{ className: string, text: string, children: Array<Node> }>} [options]
 */
export const made = (name, { children = [], className = "", text } = {}) => {
  const element = document.createElement(name)
  if (className !== "") element.className = className
  if (text !== undefined) element.textContent = text
  element.append(...children)
  return element
}

/**
 * Returns the nodes of a text in which backticks enclose commands.
 *
 * @param {string} text
 * @returns {Array<Node>}
 */
export const withCode = (text) =>
  text
    .split(/`([^`]+)`/)
    .map((part, index) =>
      index % 2 === 0 ? document.createTextNode(part) : made("code", { text: part })
    )

/**
 * Assigns only a changed text, because a screen reader announces each assignment.
 *
 * @param {string} id @param {string} text
 */
export const setText = (id, text) => {
  if (at(id).textContent !== text) at(id).textContent = text
}

/** @param {number} millis */
export const agoOf = (millis) => {
  const seconds = Math.max(0, Math.round(millis / 1_000))
  if (seconds < 120) return `${seconds} s ago`
  return seconds < 7_200
    ? `${Math.floor(seconds / 60)} min ago`
    : `${Math.floor(seconds / 3_600)} h ago`
}

/** @param {string} id */
const buttonOf = (id) =>
  /** @type {HTMLElement | null} */ (document.querySelector(`[data-id="${CSS.escape(id)}"]`))

/**
 * Moves the focus back to the button with this id. The button might have been recreated. If the button no
 * longer exists, focuses the section's heading instead.
 *
 * @param {string} id
 * @param {Element | null} section
 */
export const focusAgain = (id, section) => {
  const heading = section?.querySelector("h2")
  heading?.setAttribute("tabindex", "-1")
  const target = buttonOf(id) ?? heading
  target?.focus()
}

/**
 * Recreates the children of an element, but only if `key` has changed since the last call. `key` is the data
 * that the children display. Recreating them on every update would lose clicks, because a button could be
 * replaced in the middle of a click.
 *
 * @param {string} id
 * @param {unknown} key
 * @param {() => Array<Node>} children
 */
export const shown = (id, key, children) => {
  const element = at(id)
  const text = JSON.stringify(key)
  if (element.dataset.shown === text) return
  const focused = /** @type {HTMLElement | null} */ (document.activeElement)
  const focusedId = element.contains(focused) ? focused?.dataset.id : undefined
  element.replaceChildren(...children())
  element.dataset.shown = text
  if (focusedId !== undefined) focusAgain(focusedId, element.closest("section"))
}
