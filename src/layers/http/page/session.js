/**
 * Authenticates this browser to `sealog ui`. The browser exchanges the token in the printed URL for a secret.
 *
 * The secret is kept in this origin's `localStorage`, which pages on other ports cannot read. The secret is
 * sent in a header, because a cookie would go to every port. It expires when `sealog ui` exits.
 *
 * Proof: `test/layers/http/UiServer.test.ts`.
 */

const name = "sealog"
/** The server answers at once, except before its first poll of the cluster has ended. */
const answerMillisMax = 15_000

/** @param {string} path @param {RequestInit} [init] */
const ask = (path, init = {}) => {
  const authorization = `Bearer ${localStorage.getItem(name) ?? ""}`
  return fetch(path, { ...init, headers: { "content-type": "application/json", authorization } })
}

/** @param {string} path @param {object} body */
export const post = (path, body) => ask(path, { method: "POST", body: JSON.stringify(body) })

/** Why the server has refused the token in the page's URL. @type {string | undefined} */
let tokenRefusal

/**
 * Signs in with the token from the page's URL, and stores the secret that the server returns. If the server
 * rejects the token, the secret from an earlier sign-in is kept.
 */
const begin = async () => {
  const [, token] = /^\/open\/(.+)$/.exec(location.pathname) ?? []
  if (token === undefined) return
  const { message, secret } = await (await post("/open", { token })).json()
  if (secret !== undefined) localStorage.setItem(name, secret)
  tokenRefusal = message
  history.replaceState(null, "", "/")
}

/**
 * Returns the server's state, or the reason why it refuses this browser.
 *
 * @param {number} since The time of the last sample that the page has.
 * @returns {Promise<import("../ClusterWatch.ts").Reading | string>}
 */
export const read = async (since) => {
  await begin()
  const answer = await ask(`/state?since=${since}`, {
    signal: AbortSignal.timeout(answerMillisMax)
  })
  const body = await answer.json()
  if (!answer.ok) return tokenRefusal ?? body.message
  tokenRefusal = undefined
  return body
}
