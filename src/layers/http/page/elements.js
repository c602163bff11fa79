/** Creates and updates the page's elements. Text from users is always inserted as text, never as markup. */

/** @param {string} id */
export const at = (id) => /** @type {HTMLElement} */ (document.getElementById(id))

/**
 * @param {string} name
 * @param {Partial<{ className: string, text: string, children: Array<Node> }>} [given]
 */
export const made = (name, { children = [], className = "", text } = {}) => {
  const element = document.createElement(name)
  if (className !== "") element.className = className
  if (text !== undefined) element.textContent = text
  element.append(...children)
  return element
}

/** @param {string} id */
const buttonOf = (id) =>
  /** @type {HTMLElement | null} */ (document.querySelector(`[data-id="${CSS.escape(id)}"]`))

/**
 * Returns the focus to the button with this id, which may have been recreated. If the button is gone, focuses
 * the heading of its section.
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
 * Recreates the children of an element only if `key` has changed, so that a click does not miss its button.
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
  element.dataset.shown = text
  element.replaceChildren(...children())
  if (focusedId !== undefined) focusAgain(focusedId, element.closest("section"))
}
