/** Returns the `HOST:PORT` at which clients reach this node, once it listens. Lists of members show it. */
import * as Context from "effect/Context"

export const ClientEndpoint: Context.Reference<() => string | undefined> = Context.Reference<
  () => string | undefined
>("sealog/ClientEndpoint", { defaultValue: () => () => undefined })
