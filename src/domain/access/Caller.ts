/** The sender of a request, as proven by its connection (SPEC §21). */
import type { Pin } from "../Ids.ts"

export type Caller =
  /** A local user on an unencrypted connection. Accepted until the cluster has access control. */
  | { readonly _tag: "Anybody" }
  /** The same kind of user, in a cluster that keeps access control on even without any grant. */
  | { readonly _tag: "Stranger" }
  /** A user of the socket in the data directory, which only the node's own user can open. */
  | { readonly _tag: "Operator" }
  | { readonly _tag: "Client"; readonly pin: Pin }
