/**
 * The certificate that a node shows to whoever does not ask for the key of the cluster (SPEC §21): that of
 * whoever runs it, which browsers and scrapers trust.
 *
 * Optional. It may change while the node runs.
 */
import * as Context from "effect/Context"
import type { PrivateKey } from "../../domain/peer/NodeKey.ts"

export interface Certificate {
  readonly key: PrivateKey
  /** PEM, with those that lead to an authority behind it. */
  readonly chain: string
  /** When the first of them ends. */
  readonly endsAtMillis: number
}

export class ServerCertificate extends Context.Service<
  ServerCertificate,
  { readonly current: () => Certificate }
>()("sealog/ServerCertificate") {}
