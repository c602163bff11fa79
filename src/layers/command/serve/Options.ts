/** The flags of `sealog serve`, and their parsed values (see `Definition`). */
import type * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import type { NodeName } from "../../../domain/Ids.ts"
import * as DatabaseFlags from "../DatabaseFlags.ts"
import * as Flags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"

export const flags = {
  directory: Flags.given(
    Flag.withDescription(
      Flags.dataDirectory,
      "Data directory of the node; required without --database"
    )
  ),
  nodeName: Flags.given(
    Flag.withDescription(
      Flags.nodeName,
      "Name of the node; required without --database. It cannot change once the data directory has been created"
    )
  ),
  database: Flags.given(DatabaseFlags.database),
  ...DatabaseFlags.others,
  requiresIntactLog: Flags.requireIntactLog,
  acceptedLoss: Flags.acceptLoss,
  listen: Flags.listen,
  advertise: Flags.advertise,
  allowLocalUsers: Flags.allowLocalUsers,
  metricsListen: Flags.metricsListen,
  metricsNeedAccess: Flags.metricsNeedAccess,
  tlsCertificateFile: Flags.tlsCertificateFile,
  tlsKeyFile: Flags.tlsKeyFile,
  bootstrap: Flags.bootstrap,
  bootstrapSecret: Flags.bootstrapSecret,
  join: Flags.join,
  peerListen: Flags.peerListen,
  peerAdvertise: Flags.peerAdvertise,
  electionTimeoutMillis: Flags.electionTimeoutMillis,
  ...KekSource.flags,
  /**
   * If true, a new cluster starts unencrypted even though the node has a KEK. Ignored for an existing
   * cluster.
   */
  beginInPlaintext: Flags.beginInPlaintext,
  rebuildState: Flags.rebuildState,
  forgetRollback: Flags.forgetRollback,
  isExpiryOff: Flags.toggle(
    "no-expiry",
    "Keep and serve the keys whose deadline has passed, to rescue them after a restore"
  ),
  ballastBytes: Flags.ballastBytes,
  storeBytesMax: Flags.storeBytesMax,
  compactionEntries: Flags.compactionEntries,
  compactionTailEntries: Flags.compactionTailEntries,
  /** The size of the history that is kept without watchers. 0 means none. */
  historyMebibytes: Flags.historyMebibytes,
  /** The age in days at which a data key is rotated. 0 means never. */
  keyDays: Flags.keyDays,
  logAccess: Flags.logAccess,
  logFormat: Flags.logFormat,
  otlpEndpoint: Flags.otlpEndpoint
}

export type Parsed = Command.Command.Config.Infer<typeof flags>
export type Common = Omit<Parsed, keyof InDatabase>
export type ServeOptions = Common & (OnDisk | InDatabase)

export interface OnDisk {
  readonly database: undefined
  readonly directory: string
  readonly nodeName: NodeName
}

export interface InDatabase extends DatabaseFlags.DatabaseFlags {
  readonly requiresIntactLog: boolean
  readonly acceptedLoss: string | undefined
  /** Without a directory, the state is in memory, and the node has no `SOCKET`. */
  readonly directory: string | undefined
  /** It names only the traces. The node's name belongs to the log. */
  readonly nodeName: NodeName | undefined
}
