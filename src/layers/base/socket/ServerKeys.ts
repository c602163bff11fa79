/**
 * Chooses the certificate that a node presents in a TLS handshake (SPEC §21).
 *
 * If the handshake's server name (SNI) selects a cluster key, the client gets that key's certificate.
 * Otherwise the client gets the operator's certificate, or the certificate of the current cluster key if the
 * operator has supplied none.
 *
 * Proof: `test/layers/base/wire/ClientTls.test.ts`, `test/e2e/Certificate.test.ts`.
 */
import * as tls from "node:tls"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import type { ClusterKey } from "../../../services/encryption/ClusterKey.ts"
import type { ServerCertificate } from "../../../services/encryption/ServerCertificate.ts"
import * as NodeTls from "./NodeTls.ts"

export interface Sources {
  readonly cluster: Pick<ClusterKey["Service"], "all" | "current"> | undefined
  readonly certificate: ServerCertificate["Service"] | undefined
}

interface NamedKey {
  readonly hostName: string
  readonly shown: NodeTls.Shown
}

/**
 * Selects certificates. Looks up the cluster keys and the operator's certificate on every call, because they
 * can change between handshakes.
 */
export class ServerKeys {
  private readonly sources: Sources
  private readonly contexts = new WeakMap<NodeTls.Shown, tls.SecureContext>()
  private readonly namedKeys = new WeakMap<NodeKey.PrivateKey, NamedKey>()

  constructor(sources: Sources) {
    this.sources = sources
  }

  /**
   * The default certificate, or `undefined` if there is none. Returns the same object until the certificate
   * changes.
   */
  get shown(): NodeTls.Shown | undefined {
    const key = this.sources.cluster?.current()
    return this.sources.certificate?.current() ?? (key && this.namedKeyOf(key).shown)
  }

  /** Returns true if this SNI host name asks for an old cluster key that has since been replaced. */
  isOutdated(hostName: string): boolean {
    const key = this.sources.cluster?.current()
    return (
      key !== undefined &&
      this.namedKeyOf(key).hostName !== hostName &&
      this.findByHostName(hostName) !== undefined
    )
  }

  contextOf(shown: NodeTls.Shown): tls.SecureContext {
    const cached = this.contexts.get(shown)
    if (cached !== undefined) return cached
    const context = tls.createSecureContext(NodeTls.contextOptionsOf(shown))
    this.contexts.set(shown, context)
    return context
  }

  /** The `SNICallback` for Node.js. It selects the cluster key that the client asks for. */
  readonly asked: NonNullable<tls.TlsOptions["SNICallback"]> = (hostName, done) => {
    const namedKey = this.findByHostName(hostName)
    done(null, namedKey && this.contextOf(namedKey.shown))
  }

  private findByHostName(hostName: string): NamedKey | undefined {
    const keys = this.sources.cluster?.all() ?? []
    return keys.map((key) => this.namedKeyOf(key)).find((each) => each.hostName === hostName)
  }

  private namedKeyOf(key: NodeKey.PrivateKey): NamedKey {
    const cached = this.namedKeys.get(key)
    if (cached !== undefined) return cached
    const namedKey = {
      hostName: NodeKey.hostNameOf(NodeKey.pinOf(key)),
      shown: NodeTls.shownOf(key)
    }
    this.namedKeys.set(key, namedKey)
    return namedKey
  }
}
