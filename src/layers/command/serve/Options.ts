/** The parsed flags of `sealog serve` (see `Definition`). */
import type * as Endpoint from "../../../domain/Endpoint.ts"
import type { NodeName } from "../../../domain/Ids.ts"
import type * as BootstrapList from "../../../domain/peer/BootstrapList.ts"
import type { Join } from "../../../domain/peer/Join.ts"
import type { DatabaseFlags } from "../DatabaseFlags.ts"
import type * as KekSource from "../KekSource.ts"
import type * as LogOutput from "./LogOutput.ts"
import type * as Metrics from "./Metrics.ts"

export type ServeOptions = Common & (OnDisk | InDatabase)

export interface OnDisk {
  readonly database: undefined
  readonly directory: string
  readonly nodeName: NodeName
}

export interface InDatabase extends DatabaseFlags {
  readonly requiresIntactLog: boolean
  readonly acceptedLoss: string | undefined
  /** Without a directory, the state is in memory, and the node has no `SOCKET`. */
  readonly directory: string | undefined
  /** It names only the traces. The node's name belongs to the log. */
  readonly nodeName: NodeName | undefined
}

export interface Common extends KekSource.KekFlags, Metrics.Options {
  readonly listen: Endpoint.Endpoint
  readonly advertise: Endpoint.Endpoint | undefined
  readonly allowLocalUsers?: boolean | undefined
  readonly tlsCertificateFile: string | undefined
  readonly tlsKeyFile: string | undefined
  readonly bootstrap: BootstrapList.BootstrapList | undefined
  readonly bootstrapSecret: string | undefined
  readonly join: Join | undefined
  readonly peerListen: Endpoint.Endpoint | undefined
  readonly peerAdvertise: Endpoint.Endpoint | undefined
  readonly electionTimeoutMillis?: number | undefined
  /**
   * If true, a new cluster starts unencrypted even though the node has a KEK. Ignored for an existing
   * cluster.
   */
  readonly beginInPlaintext: boolean
  readonly rebuildState?: boolean | undefined
  readonly forgetRollback?: boolean | undefined
  readonly isExpiryOff?: boolean | undefined
  readonly ballastBytes: number
  readonly storeBytesMax: number
  readonly compactionEntries?: number | undefined
  readonly compactionTailEntries: number
  /** The size of the history that is kept without watchers. 0 means none. */
  readonly historyMebibytes?: number | undefined
  /** The age in days at which a data key is rotated. 0 means never. */
  readonly keyDays: number
  readonly logAccess?: ReadonlyArray<string> | undefined
  readonly logFormat: LogOutput.LogFormat
  readonly otlpEndpoint: string | undefined
}
