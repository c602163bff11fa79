/** `HOST:PORT` at which clients reach this node, once it serves any; for the lists of members. */
import * as Context from "effect/Context"

export const ClientEndpoint: Context.Reference<() => string | undefined> = Context.Reference<
  () => string | undefined
>("sealog/ClientEndpoint", { defaultValue: () => () => undefined })
