/**
 * What a node shows to those who come in behind a handshake (SPEC §21): the key of the cluster to whoever
 * asks for it by its name, and to anybody else the certificate of its operator, if there is one.
 *
 * Proof: `test/layers/wire/ClientTls.test.ts`, `test/e2e/Certificate.test.ts`.
 */
import * as tls from "node:tls"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import type { ClusterKey } from "../../services/encryption/ClusterKey.ts"
import type { ServerCertificate } from "../../services/encryption/ServerCertificate.ts"
import * as NodeTls from "./NodeTls.ts"

export interface Sources {
  readonly cluster: Pick<ClusterKey["Service"], "all" | "current"> | undefined
  readonly certificate: ServerCertificate["Service"] | undefined
}

interface Known {
  readonly hostName: string
  readonly shown: NodeTls.Shown
}

/** Mutable: both sources may change between two handshakes. */
export class ServerKeys {
  private readonly sources: Sources
  private readonly contexts = new WeakMap<NodeTls.Shown, tls.SecureContext>()
  private readonly ofKeys = new WeakMap<NodeKey.PrivateKey, Known>()

  constructor(sources: Sources) {
    this.sources = sources
  }

  /** To who asks for nobody; the same object as long as it is the same. `undefined`: there is nothing. */
  get shown(): NodeTls.Shown | undefined {
    const key = this.sources.cluster?.current()
    return this.sources.certificate?.current() ?? (key && this.known(key).shown)
  }

  /** Is that a name that the cluster had before its key was renewed? */
  isOutdated(hostName: string): boolean {
    const key = this.sources.cluster?.current()
    return (
      key !== undefined &&
      this.known(key).hostName !== hostName &&
      this.named(hostName) !== undefined
    )
  }

  contextOf(shown: NodeTls.Shown): tls.SecureContext {
    const known = this.contexts.get(shown)
    if (known !== undefined) return known
    const context = tls.createSecureContext(NodeTls.contextOptionsOf(shown))
    this.contexts.set(shown, context)
    return context
  }

  /** Of the name that somebody asks for, as Node wants to be told. */
  readonly asked: NonNullable<tls.TlsOptions["SNICallback"]> = (hostName, done) => {
    const found = this.named(hostName)
    done(null, found && this.contextOf(found.shown))
  }

  private named(hostName: string): Known | undefined {
    const keys = this.sources.cluster?.all() ?? []
    return keys.map((key) => this.known(key)).find((each) => each.hostName === hostName)
  }

  private known(key: NodeKey.PrivateKey): Known {
    const before = this.ofKeys.get(key)
    if (before !== undefined) return before
    const known = { hostName: NodeKey.hostNameOf(NodeKey.pinOf(key)), shown: NodeTls.shownOf(key) }
    this.ofKeys.set(key, known)
    return known
  }
}
