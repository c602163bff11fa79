/** The sender of a request, as proven by its connection (SPEC §21). */
import type { Pin } from "../../Ids.ts"

export type Caller =
  /**
   * An account that the node trusts, on an unencrypted connection. This caller is accepted only while access
   * control is off.
   */
  | { readonly _tag: "Anybody" }
  /**
   * A local user who is always denied. Either the node does not trust the `account`, or the cluster keeps
   * access control on after its last client was removed.
   */
  | { readonly _tag: "Stranger"; readonly account?: "other" | "unknown" }
  /** A caller on the Unix socket in the data directory. Only the node's account can open that socket. */
  | { readonly _tag: "Operator" }
  | { readonly _tag: "Client"; readonly pin: Pin }
