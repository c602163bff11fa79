/**
 * Makes this browser known to `sealog ui`, by a secret that it gets for the address that was printed.
 *
 * The secret is in the storage of this origin, which other ports of this machine cannot read, and is sent in
 * a header: a cookie would go to all of them. It opens nothing once `sealog ui` has ended.
 */

const name = "sealog"

/** @param {string} path @param {RequestInit} [init] */
const ask = (path, init = {}) => {
  const authorization = `Bearer ${localStorage.getItem(name) ?? ""}`
  return fetch(path, { ...init, headers: { "content-type": "application/json", authorization } })
}

/** @param {string} path @param {object} body */
export const post = (path, body) => ask(path, { method: "POST", body: JSON.stringify(body) })

/** Where the address was used before, this browser may be known already. */
const begin = async () => {
  const [, token] = /^\/open\/(.+)$/.exec(location.pathname) ?? []
  if (token === undefined) return
  const answer = await post("/open", { token })
  if (answer.ok) localStorage.setItem(name, (await answer.json()).secret)
  history.replaceState(null, "", "/")
}

/** @param {string} path */
export const get = async (path) => {
  await begin()
  return ask(path)
}
