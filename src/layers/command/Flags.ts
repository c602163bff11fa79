/** Defines and validates the flags that several commands share. */

import * as Config from "effect/Config"
import * as Flag from "effect/cli/Flag"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Target from "../../domain/api/Target.ts"
import * as DurationText from "../../domain/DurationText.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as Pkcs11Uri from "../../domain/encryption/Pkcs11Uri.ts"
import { type LogIndex, NodeName } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as BootstrapList from "../../domain/peer/BootstrapList.ts"
import * as Join from "../../domain/peer/Join.ts"
import * as ElectionTimeout from "../node/ElectionTimeout.ts"
import * as NodeConfigLive from "../node/NodeConfigLive.ts"

/** The environment variables of all flags. A `--config` file uses the same names. */
export const variables = new Set<string>()

/**
 * Returns the name of a flag's environment variable, and adds it to `variables`. For example, `peer-listen`
 * becomes `SEALOG_PEER_LISTEN`.
 */
export const variableOf = (flag: string): string => {
  const name = variableNameOf(flag)
  variables.add(name)
  return name
}

/** Like {@link variableOf}, for a flag that might have no variable. */
export const variableNameOf = (flag: string): string =>
  `SEALOG_${flag.toUpperCase().replaceAll("-", "_")}`

/** The `--out` flag: the path of a file to create. Only the file's owner gets permission to read it. */
export const newFile: Flag.Flag<string> = Flag.String("out").pipe(
  Flag.withMetavar("FILE"),
  Flag.withDescription("File to create; must not exist")
)

/** Creates a string flag that falls back to its environment variable. */
export const textFlag = (name: string): Flag.Flag<string> =>
  Flag.String(name).pipe(Flag.withFallbackConfig(Config.String(variableOf(name))))

/** Makes a flag optional. An omitted flag is `undefined`. */
export const given = <A>(flag: Flag.Flag<A>): Flag.Flag<A | undefined> =>
  Flag.map(Flag.optional(flag), Option.getOrUndefined)

/** Creates an optional string flag. */
export const optionalText = (name: string, metavar: string, description: string) =>
  Flag.String(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description), given)

/** Like {@link optionalText}, for a flag that falls back to its environment variable. */
export const optionalSetting = (name: string, metavar: string, description: string) =>
  textFlag(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description), given)

/**
 * Creates a boolean flag that is off by default. The flag never consumes the next argument, so in
 * `kv delete --dry-run true`, the word `true` is the key.
 */
export const toggle = (name: string, description: string): Flag.Flag<boolean> =>
  Flag.Boolean(name).pipe(
    Flag.withOptionalValue("true"),
    Flag.withDescription(description),
    Flag.withDefault(false)
  )

/** Like {@link toggle}, but the parser takes a following `true` or `false` as the flag's value. */
export const plainToggle = (name: string, description: string): Flag.Flag<boolean> =>
  Flag.Boolean(name).pipe(Flag.withDescription(description), Flag.withDefault(false))

/** Like {@link plainToggle}, for a flag that falls back to its environment variable. */
const toggleSetting = (name: string, description: string): Flag.Flag<boolean> =>
  Flag.Boolean(name).pipe(
    Flag.withFallbackConfig(Config.Boolean(variableOf(name))),
    Flag.withDescription(description),
    Flag.withDefault(false)
  )

/** Creates a flag for a whole number, which falls back to its environment variable. */
const numberSetting = (
  name: string,
  unit: string,
  isValid: (count: number) => boolean,
  expected: string
) =>
  Flag.Int(name).pipe(
    Flag.withFallbackConfig(Config.Int(variableOf(name))),
    Flag.withMetavar(unit),
    Flag.filter(isValid, () => expected)
  )

/** Parses a duration such as `90d` into whole milliseconds. A number without a unit means seconds. */
export function millisOf(typed: string): Option.Option<number> {
  // `M` stays invalid, because it often means months.
  const text = typed.trim().replace(/[SHD]$/, (unit) => unit.toLowerCase())
  return Option.fromUndefinedOr(DurationText.millisOf(text) ?? DurationText.millisOf(`${text}s`))
}

export const durationExpected = (): string =>
  "Expected a number of seconds, or a duration such as 30s, 15m, 12h or 90d"

/** Creates a flag for a duration. Its value is in milliseconds, and may be 0. */
export const duration = (name: string): Flag.Flag<number> =>
  Flag.String(name).pipe(Flag.withMetavar("DURATION"), Flag.filterMap(millisOf, durationExpected))

const endpointFlag = (name: string, portMin: number) =>
  textFlag(name).pipe(
    Flag.withMetavar("HOST:PORT"),
    Flag.filterMap(
      (text) =>
        Option.filter(Option.fromUndefinedOr(Endpoint.parse(text)), ({ port }) => port >= portMin),
      () => `Expected HOST:PORT with a port from ${portMin} to 65535`
    )
  )

/** The environment variable that is used if `--endpoint` is omitted. */
export const endpointVariable = variableOf("endpoint")

/** The default address of a node. A flag, an environment variable or an access file overrides it. */
export const endpointDefault: Endpoint.Endpoint = { host: "127.0.0.1", port: 7070 }

export const endpoint = textFlag("endpoint").pipe(
  Flag.withMetavar("HOST:PORT[,…]"),
  Flag.filterMap(
    (text) => {
      const targets = text.split(",").map((target) => Target.ofInput(target.trim()))
      const validTargets: ReadonlyArray<Target.Target> = targets.filter(
        (target) => target !== undefined
      )
      return validTargets.length === targets.length ? Option.some(validTargets) : Option.none()
    },
    () =>
      `Expected HOST:PORT with a port from 1 to 65535, a comma-separated list of addresses, or the path of a node's SOCKET file. The value can also come from ${endpointVariable}. A URL is accepted only as http://HOST:PORT; for TLS, pass an access file with --access`
  ),
  Flag.withDescription(
    `Address of a node, a comma-separated list of nodes to try, or the SOCKET file in a node's data directory. Default: ${endpointVariable}, else the addresses in the access file, else ${Endpoint.format(endpointDefault)}`
  )
)

export const listen = endpointFlag("listen", 0).pipe(
  Flag.withDescription(
    "Address to listen on for clients; port 0 picks a free port. Clients on other machines need an access file"
  )
)

export const advertise = endpointFlag("advertise", 1).pipe(
  Flag.withDescription("Address that clients use to reach this node, if it differs from --listen"),
  given
)

export const allowLocalUsers = toggleSetting(
  "allow-local-users",
  "Until the first access file exists, give every account of this machine full access at a loopback address. Default: only the node's account and root"
)

export const metricsListen = endpointFlag("metrics-listen", 0).pipe(
  Flag.withDescription(
    "Address for /metrics and /healthz, which are off by default. A non-loopback address uses HTTPS"
  ),
  given
)

export const metricsNeedAccess = toggleSetting(
  "metrics-need-access",
  "Require HTTPS and an access file for metrics, even on a loopback address"
)

/** The `--listen` flag of `sealog http` and `sealog ui`, which accept only local connections. */
export const localListen = (port: number) =>
  endpointFlag("listen", 0).pipe(
    Flag.withDescription("Loopback address to listen on; port 0 picks a free port"),
    Flag.withDefault({ host: "127.0.0.1", port })
  )

export const tlsCertificateFile = optionalSetting(
  "tls-cert-file",
  "FILE",
  "PEM certificate for ordinary TLS clients, which do not check the cluster's fingerprint. The file is reloaded when it changes"
)

export const tlsKeyFile = optionalSetting(
  "tls-key-file",
  "FILE",
  "PEM private key for --tls-cert-file"
)

export const bootstrap = textFlag("bootstrap").pipe(
  Flag.withMetavar("NAME=HOST:PORT,…"),
  Flag.filterMap(
    (text) => Option.fromUndefinedOr(BootstrapList.parse(text)),
    () => "Expected NAME=HOST:PORT, or a comma-separated list of them"
  ),
  Flag.withDescription(
    "Names and peer addresses of the founding members of a new cluster; must be the same on each node"
  ),
  given
)

export const bootstrapSecret = optionalSetting(
  "bootstrap-secret",
  "FILE",
  "Secret shared by the --bootstrap nodes; required if they run on several machines"
)

export const join = textFlag("join").pipe(
  Flag.withMetavar("INVITATION"),
  Flag.filterMap(
    (text) => Option.fromUndefinedOr(Join.parse(text)),
    () =>
      "Expected the whole invitation printed by `sealog member invite`, or HOST:PORT for a cluster on one machine"
  ),
  Flag.withDescription(
    "Invitation from `member invite`; for a cluster on one machine, a member's peer address also works"
  ),
  given
)

export const peerListen = endpointFlag("peer-listen", 1).pipe(
  Flag.withDescription("Address to listen on for the other members"),
  given
)

export const peerAdvertise = endpointFlag("peer-advertise", 1).pipe(
  Flag.withDescription(
    "Address that other members use to reach this node, if it differs from --peer-listen; host names are resolved on each connection"
  ),
  given
)

export const electionTimeoutMillis = textFlag("election-timeout").pipe(
  Flag.withMetavar("DURATION"),
  Flag.filterMap(
    (text) =>
      Option.filter(
        millisOf(text),
        (millis) => millis >= ElectionTimeout.millisMin && millis <= ElectionTimeout.millisMax
      ),
    () => "Expected a duration from 1s to 10s, such as 3s"
  ),
  Flag.withDescription(
    "How long to wait for a silent leader, or for a connection to a member; 1s to 10s. Default: 1s"
  ),
  given
)

export const kekFile = optionalSetting(
  "kek-file",
  "FILE",
  "File that contains the key-encryption key (KEK); encryption requires a KEK"
)

export const kekVariable = optionalSetting(
  "kek-env",
  "VARIABLE",
  "Environment variable that contains the KEK as text; for tests and CI only"
)

export const kekCommand = optionalSetting(
  "kek-command",
  "COMMAND",
  "Shell command that prints the KEK, such as the client of a key management service"
)

export const kekPkcs11 = textFlag("kek-pkcs11").pipe(
  Flag.withMetavar("URI"),
  Flag.filterMap(
    (text) => Option.fromUndefinedOr(Pkcs11Uri.parse(text)),
    () => "Expected pkcs11:token=TOKEN;object=KEY?module-path=LIBRARY&pin-source=FILE"
  ),
  Flag.withDescription("URI of a key in a PKCS#11 token, from which the KEK is derived"),
  given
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

export const logAccess: Flag.Flag<ReadonlyArray<string>> = Flag.String("log-access").pipe(
  Flag.withMetavar("PREFIX"),
  Flag.withDescription(
    "Log which client requests or changes which key with this prefix; can be repeated"
  ),
  Flag.atLeast(1),
  Flag.withFallbackConfig(
    Config.map(Config.schema(prefixList, variableOf("log-access")), prefixesIn)
  ),
  Flag.withDefault([])
)

const logFormats = ["text", "json"] as const
export const logFormat = Flag.Literals("log-format", logFormats).pipe(
  Flag.withFallbackConfig(Config.Literals(logFormats, variableOf("log-format"))),
  Flag.withDescription("Format of the log on stderr: logfmt text or JSON lines"),
  Flag.withDefault("text")
)

export const otlpEndpoint = textFlag("otlp-endpoint").pipe(
  Flag.withMetavar("URL"),
  Flag.filter(
    (text) => /^https?:\/\/[^/\s]+/.test(text),
    () => "Expected a URL, such as http://127.0.0.1:4318"
  ),
  Flag.withDescription("Send a span for each request to this OpenTelemetry collector"),
  given
)

/** The variable that sets the log level if `--log-level` is omitted. */
export const logLevelVariable = variableOf("log-level")

export const ballastBytes = numberSetting(
  "ballast-bytes",
  "BYTES",
  (bytes) => bytes >= 0,
  "Expected a number of bytes, 0 for none"
).pipe(
  Flag.withDescription(
    "Size of BALLAST, a file that reserves disk space. If the disk fills up, delete the file to free that space. Pass 0 for no file"
  ),
  Flag.withDefault(64 * Limits.mebibyte)
)

export const beginInPlaintext = toggleSetting(
  "begin-in-plaintext",
  "Keep the store in plaintext even though a KEK is given, until you run `encryption enable`"
)

export const requireIntactLog = toggleSetting(
  "require-intact-log",
  "With --database, exit if the log is missing, instead of creating it"
)

export const acceptLoss: Flag.Flag<string | undefined> = textFlag("accept-loss").pipe(
  Flag.withMetavar("ENTRY"),
  Flag.withDescription(
    "With --database, accept the one loss of writes that the error names by ENTRY"
  ),
  Flag.withDefault(undefined)
)

/** This flag has no environment variable, because it is meant for one start. */
export const rebuildState = plainToggle(
  "rebuild-state",
  "Replace this member's state with another member's, and keep its log; pass it for one start only"
)

/** Like `rebuildState`, this flag is meant for one start. */
export const forgetRollback = plainToggle(
  "forget-rollback",
  "Vote again after a faulty leader made this member's log look rolled back; never pass it for a restored volume"
)

const count = (name: string, min: number) =>
  numberSetting(
    name,
    "ENTRIES",
    (entries) => entries >= min,
    `Expected a number of entries, at least ${min}`
  )

/** Has no default value, because the default limit of a log in a database grows with the data. */
export const compactionEntries = count("compaction-entries", 1).pipe(
  Flag.withDefault(undefined),
  Flag.withDescription("Compact the log when it has more entries than this")
)

export const compactionTailEntries = count("compaction-tail-entries", 0).pipe(
  Flag.withDefault(NodeConfigLive.defaults.compactionTailEntries),
  Flag.withDescription(
    "Entries to keep after compaction, so that lagging members do not need a snapshot"
  )
)

export const storeBytesMax = numberSetting(
  "store-bytes-max",
  "BYTES",
  (bytes) => bytes >= 0,
  "Expected a number of bytes, or 0 for no quota"
).pipe(
  Flag.withDefault(0),
  Flag.withDescription("Refuse puts once the data have this size; 0 for no quota")
)

const [historyMebibytesMin, historyMebibytesMax] = [
  Limits.historyBytesMin / Limits.mebibyte,
  Limits.historyBytesMax / Limits.mebibyte
]

export const historyMebibytes = numberSetting(
  "keep-history",
  "MEBIBYTES",
  (count) => count === 0 || (count >= historyMebibytesMin && count <= historyMebibytesMax),
  `Expected ${historyMebibytesMin} to ${historyMebibytesMax} mebibytes, or 0 for off`
).pipe(
  Flag.withDefault(0),
  Flag.withDescription("Keep a history of at least this size, even without watchers; 0 for off")
)

export const keyDays = numberSetting(
  "rotate-keys-after",
  "DAYS",
  (days) => days >= 0,
  "Expected a number of days, or 0 for never"
).pipe(
  Flag.withDefault(0),
  Flag.withDescription("Rotate a data key when it reaches this age; 0 for never")
)

export const dataDirectory = textFlag("data-dir").pipe(
  Flag.withMetavar("DIRECTORY"),
  Flag.filter(
    (text) => text !== "",
    () => "Expected a directory"
  ),
  Flag.withDescription("Data directory of the node")
)

export const stale = toggle("stale", "Read from this node's local state, which may be out of date")

const isNodeName = Schema.is(NodeName)

export const nodeName = textFlag("name").pipe(
  Flag.filterMap(
    (text) => Option.liftPredicate(isNodeName)(text),
    () => "Expected 1 to 64 characters of A-Z a-z 0-9 _ . -"
  ),
  Flag.withDescription(
    "Name of the node; it cannot change once the data directory has been created"
  )
)

export const logIndex = (name: string) =>
  Flag.Int(name).pipe(
    Flag.filterMap(
      (index) => (index >= 0 ? Option.some(index as LogIndex) : Option.none()),
      () => "Expected a log index, 0 or more"
    ),
    given
  )
