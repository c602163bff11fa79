/**
 * Returns the `HOST:PORT` at which clients reach this node, or `undefined` until the node listens. The member
 * list shows this address.
 *
 * Proof: `test/e2e/Access.test.ts`.
 */
import * as Context from "effect/Context"

export const ClientEndpoint: Context.Reference<() => string | undefined> = Context.Reference<
  () => string | undefined
>("sealog/ClientEndpoint", { defaultValue: () => () => undefined })
