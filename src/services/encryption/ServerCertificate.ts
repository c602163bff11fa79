/**
 * A TLS certificate that the operator provides for browsers and metrics scrapers (SPEC §21). A node presents
 * this certificate to every caller, unless the caller asks for the cluster key in the TLS handshake.
 *
 * The service is optional, and the certificate may change while the node runs.
 */
import * as Context from "effect/Context"
import type { PrivateKey } from "../../domain/replication/peer/NodeKey.ts"

export interface Certificate {
  readonly key: PrivateKey
  /** The certificate as PEM, followed by its intermediate certificates. */
  readonly chain: string
  /** The earliest expiry time in the chain. */
  readonly endsAtMillis: number
}

export class ServerCertificate extends Context.Service<
  ServerCertificate,
  { readonly current: () => Certificate }
>()("sealog/ServerCertificate") {}
