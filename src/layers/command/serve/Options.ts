/**
 * The flags of `sealog serve`, and their parsed values (see `Definition`).
 *
 * Proof: `test/e2e/Serve.test.ts`, `test/e2e/Config.test.ts`.
 */
import * as Config from "effect/Config"
import type * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import type { NodeName } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as BootstrapList from "../../../domain/replication/peer/BootstrapList.ts"
import * as Join from "../../../domain/replication/peer/Join.ts"
import * as ElectionTimeout from "../../node/ElectionTimeout.ts"
import * as NodeConfigLive from "../../node/NodeConfigLive.ts"
import * as DatabaseFlags from "../DatabaseFlags.ts"
import * as Flags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"

/** Creates a flag for a whole number, which falls back to its environment variable. */
const numberSetting = (
  name: Flags.Setting,
  unit: string,
  isValid: (count: number) => boolean,
  expected: string
) =>
  Flag.Int(name).pipe(
    Flag.withFallbackConfig(Config.Int(Flags.variableOf(name))),
    Flag.withMetavar(unit),
    Flag.filter(isValid, () => expected)
  )

const count = (name: Flags.Setting, min: number) =>
  numberSetting(
    name,
    "ENTRIES",
    (entries) => entries >= min,
    `Expected a number of entries, at least ${min}`
  )

/** A stray comma must not become the empty prefix, which would log every name. */
const prefixList = Schema.String.check(
  Schema.makeFilter(
    (text) =>
      prefixesIn(text).every((prefix) => prefix !== "") ||
      "Expected comma-separated prefixes, none of them empty; to log every name, pass --log-access ''"
  )
)

const prefixesIn = (text: string): ReadonlyArray<string> =>
  text.trim() === "" ? [] : text.split(",").map((prefix) => prefix.trim())

const logAccess: Flag.Flag<ReadonlyArray<string>> = Flag.String("log-access").pipe(
  Flag.withMetavar("PREFIX"),
  Flag.withDescription(
    "Log which client requests or changes which key with this prefix; can be repeated"
  ),
  Flag.atLeast(1),
  Flag.withFallbackConfig(
    Config.map(Config.schema(prefixList, Flags.variableOf("log-access")), prefixesIn)
  ),
  Flag.withDefault([])
)

const logFormats = ["text", "json"] as const

const { min: historyMin, max: historyMax } = Flags.historyMebibytes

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
  requiresIntactLog: Flags.toggleSetting(
    "require-intact-log",
    "With --database, exit if the log is missing, instead of creating it"
  ),
  acceptedLoss: Flags.textFlag("accept-loss").pipe(
    Flag.withMetavar("ENTRY"),
    Flag.withDescription(
      "With --database, accept the one loss of writes that the error names by ENTRY"
    ),
    Flag.withDefault(undefined)
  ),
  listen: Flags.endpointFlag("listen", 0).pipe(
    Flag.withDescription(
      "Address to listen on for clients; port 0 picks a free port. Clients on other machines need an access file"
    )
  ),
  advertise: Flags.endpointFlag("advertise", 1).pipe(
    Flag.withDescription(
      "Address that clients use to reach this node, if it differs from --listen"
    ),
    Flags.given
  ),
  allowLocalUsers: Flags.toggleSetting(
    "allow-local-users",
    "Until the first access file exists, give every account of this machine full access at a loopback address. Default: only the node's account and root"
  ),
  metricsListen: Flags.endpointFlag("metrics-listen", 0).pipe(
    Flag.withDescription(
      "Address for /metrics and /healthz, which are off by default. A non-loopback address uses HTTPS"
    ),
    Flags.given
  ),
  metricsNeedAccess: Flags.toggleSetting(
    "metrics-need-access",
    "Require HTTPS and an access file for metrics, even on a loopback address"
  ),
  tlsCertificateFile: Flags.optionalSetting(
    "tls-cert-file",
    "FILE",
    "PEM certificate for ordinary TLS clients, which do not check the cluster's fingerprint. The file is reloaded when it changes"
  ),
  tlsKeyFile: Flags.optionalSetting("tls-key-file", "FILE", "PEM private key for --tls-cert-file"),
  bootstrap: Flags.textFlag("bootstrap").pipe(
    Flag.withMetavar("NAME=HOST:PORT,…"),
    Flag.filterMap(
      (text) => Option.fromUndefinedOr(BootstrapList.parse(text)),
      () => "Expected NAME=HOST:PORT, or a comma-separated list of them"
    ),
    Flag.withDescription(
      "Names and peer addresses of the founding members of a new cluster; must be the same on each node"
    ),
    Flags.given
  ),
  bootstrapSecret: Flags.optionalSetting(
    "bootstrap-secret",
    "FILE",
    "Secret shared by the --bootstrap nodes; required if they run on several machines"
  ),
  join: Flags.textFlag("join").pipe(
    Flag.withMetavar("INVITATION"),
    Flag.filterMap(
      (text) => Option.fromUndefinedOr(Join.parse(text)),
      () =>
        "Expected the whole invitation printed by `sealog member invite`, or HOST:PORT for a cluster on one machine"
    ),
    Flag.withDescription(
      "Invitation from `member invite`; for a cluster on one machine, a member's peer address also works"
    ),
    Flags.given
  ),
  peerListen: Flags.endpointFlag("peer-listen", 1).pipe(
    Flag.withDescription("Address to listen on for the other members"),
    Flags.given
  ),
  peerAdvertise: Flags.endpointFlag("peer-advertise", 1).pipe(
    Flag.withDescription(
      "Address that other members use to reach this node, if it differs from --peer-listen; host names are resolved on each connection"
    ),
    Flags.given
  ),
  electionTimeoutMillis: Flags.textFlag("election-timeout").pipe(
    Flag.withMetavar("DURATION"),
    Flag.filterMap(
      (text) =>
        Option.filter(
          Flags.millisOf(text),
          (millis) => millis >= ElectionTimeout.millisMin && millis <= ElectionTimeout.millisMax
        ),
      () => "Expected a duration from 1s to 10s, such as 3s"
    ),
    Flag.withDescription(
      "How long to wait for a silent leader, or for a connection to a member; 1s to 10s. Default: 1s"
    ),
    Flags.given
  ),
  ...KekSource.flags,
  /**
   * If true, a new cluster starts unencrypted even though the node has a KEK. Ignored for an existing
   * cluster.
   */
  beginInPlaintext: Flags.beginInPlaintext,
  /** This flag has no environment variable, because it is meant for one start. */
  rebuildState: Flags.plainToggle(
    "rebuild-state",
    "Replace this member's state with another member's, and keep its log; pass it for one start only"
  ),
  /** Like `rebuildState`, this flag is meant for one start. */
  forgetRollback: Flags.plainToggle(
    "forget-rollback",
    "Vote again after a faulty leader made this member's log look rolled back; never pass it for a restored volume"
  ),
  isExpiryOff: Flags.toggle(
    "no-expiry",
    "Keep and serve the keys whose deadline has passed, to rescue them after a restore"
  ),
  ballastBytes: numberSetting(
    "ballast-bytes",
    "BYTES",
    (bytes) => bytes >= 0,
    "Expected a number of bytes, 0 for none"
  ).pipe(
    Flag.withDescription(
      "Size of BALLAST, a file that reserves disk space. If the disk fills up, delete the file to free that space. Pass 0 for no file"
    ),
    Flag.withDefault(64 * Limits.mebibyte)
  ),
  storeBytesMax: numberSetting(
    "store-bytes-max",
    "BYTES",
    (bytes) => bytes >= 0,
    "Expected a number of bytes, or 0 for no quota"
  ).pipe(
    Flag.withDefault(0),
    Flag.withDescription("Refuse puts once the data have this size; 0 for no quota")
  ),
  /** Has no default value, because the default limit of a log in a database grows with the data. */
  compactionEntries: count("compaction-entries", 1).pipe(
    Flag.withDefault(undefined),
    Flag.withDescription("Compact the log when it has more entries than this")
  ),
  compactionTailEntries: count("compaction-tail-entries", 0).pipe(
    Flag.withDefault(NodeConfigLive.defaults.compactionTailEntries),
    Flag.withDescription(
      "Entries to keep after compaction, so that lagging members do not need a snapshot"
    )
  ),
  /** The size of the history that is kept without watchers. 0 means none. */
  historyMebibytes: numberSetting(
    "keep-history",
    "MEBIBYTES",
    (count) => count === 0 || (count >= historyMin && count <= historyMax),
    `Expected ${historyMin} to ${historyMax} mebibytes, or 0 for off`
  ).pipe(
    Flag.withDefault(0),
    Flag.withDescription("Keep a history of at least this size, even without watchers; 0 for off")
  ),
  /** The age in days at which a data key is rotated. 0 means never. */
  keyDays: numberSetting(
    "rotate-keys-after",
    "DAYS",
    (days) => days >= 0,
    "Expected a number of days, or 0 for never"
  ).pipe(
    Flag.withDefault(0),
    Flag.withDescription("Rotate a data key when it reaches this age; 0 for never")
  ),
  logAccess,
  logFormat: Flag.Literals("log-format", logFormats).pipe(
    Flag.withFallbackConfig(Config.Literals(logFormats, Flags.variableOf("log-format"))),
    Flag.withDescription("Format of the log on stderr: logfmt text or JSON lines"),
    Flag.withDefault("text")
  ),
  otlpEndpoint: Flags.textFlag("otlp-endpoint").pipe(
    Flag.withMetavar("URL"),
    Flag.filter(
      (text) => /^https?:\/\/[^/\s]+/.test(text),
      () => "Expected a URL, such as http://127.0.0.1:4318"
    ),
    Flag.withDescription("Send a span for each request to this OpenTelemetry collector"),
    Flags.given
  )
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
