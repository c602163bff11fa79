/** The flags that several commands share; each is checked here, once. */

import * as Config from "effect/Config"
import * as Flag from "effect/cli/Flag"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Target from "../../domain/api/Target.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as Pkcs11Uri from "../../domain/encryption/Pkcs11Uri.ts"
import { type LogIndex, NodeName } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as BootstrapList from "../../domain/peer/BootstrapList.ts"
import * as Join from "../../domain/peer/Join.ts"
import * as NodeConfigLive from "../node/NodeConfigLive.ts"

/** Names that a flag has in the environment and in a file of `--config`. */
export const variables = new Set<string>()

/** `--peer-listen` is `SEALOG_PEER_LISTEN` there. */
export const variableOf = (flag: string): string => {
  const name = `SEALOG_${flag.toUpperCase().replaceAll("-", "_")}`
  variables.add(name)
  return name
}

/** Of what a command writes for its owner alone. */
export const newFile: Flag.Flag<string> = Flag.String("out").pipe(
  Flag.withMetavar("FILE"),
  Flag.withDescription("File to create; must not exist")
)

/** Its variable of the environment, if it is not given. */
export const textFlag = (name: string): Flag.Flag<string> =>
  Flag.String(name).pipe(Flag.withFallbackConfig(Config.String(variableOf(name))))

const endpointFlag = (name: string, portMin: number) =>
  textFlag(name).pipe(
    Flag.withMetavar("HOST:PORT"),
    Flag.filterMap(
      (text) =>
        Option.filter(Option.fromUndefinedOr(Endpoint.parse(text)), ({ port }) => port >= portMin),
      () => `Expected HOST:PORT with a port from ${portMin} to 65535`
    )
  )

/** Of the environment; the flag wins. */
export const endpointVariable = variableOf("endpoint")

export const endpoint = textFlag("endpoint").pipe(
  Flag.withMetavar("HOST:PORT[,…]"),
  Flag.filterMap(
    (text) => {
      const targets = text.split(",").map((one) => Target.parse(one.trim()))
      const known: ReadonlyArray<Target.Target> = targets.filter((one) => one !== undefined)
      return known.length === targets.length ? Option.some(known) : Option.none()
    },
    () =>
      `Expected HOST:PORT with a port from 1 to 65535, or several with commas between them, or the path of a node's SOCKET, here or in ${endpointVariable}`
  ),
  Flag.withDescription(
    `Address of a node, or of several, of which one that answers is asked; or the file SOCKET in its data directory. Default: ${endpointVariable}`
  )
)

export const listen = endpointFlag("listen", 0).pipe(
  Flag.withDescription(
    "Address to serve clients at; port 0 takes any free port. Beyond this machine they need access files"
  )
)

export const advertise = endpointFlag("advertise", 1).pipe(
  Flag.withDescription("Where clients reach this node, if that is another address"),
  Flag.optional
)

export const metricsListen = endpointFlag("metrics-listen", 0).pipe(
  Flag.withDescription(
    "Address for /metrics and /healthz; without it neither is served. Beyond this machine by HTTPS"
  ),
  Flag.optional
)

export const metricsNeedAccess = Flag.Boolean("metrics-need-access").pipe(
  Flag.withFallbackConfig(Config.Boolean(variableOf("metrics-need-access"))),
  Flag.withDefault(false),
  Flag.withDescription("Serve metrics by HTTPS and with access only, on a loopback address too")
)

/** Of what serves this machine alone. */
export const localListen = (port: number) =>
  endpointFlag("listen", 0).pipe(
    Flag.withDescription("Address on this machine; port 0 takes any free port"),
    Flag.withDefault({ host: "127.0.0.1", port })
  )

const tlsFile = (name: string, what: string) =>
  textFlag(name).pipe(Flag.withMetavar("FILE"), Flag.withDescription(what), Flag.optional)

export const tlsCertificateFile = tlsFile(
  "tls-cert-file",
  "Certificate for those who do not know the cluster by its key, as PEM; taken anew when it changes"
)

export const tlsKeyFile = tlsFile("tls-key-file", "Its private key, as PEM")

export const bootstrap = textFlag("bootstrap").pipe(
  Flag.withMetavar("NAME=HOST:PORT,…"),
  Flag.filterMap(
    (text) => Option.fromUndefinedOr(BootstrapList.parse(text)),
    () => "Expected NAME=HOST:PORT, or several with commas between them"
  ),
  Flag.withDescription("Nodes that found a cluster, with their peer addresses; the same on each"),
  Flag.optional
)

export const bootstrapSecret = textFlag("bootstrap-secret").pipe(
  Flag.withMetavar("FILE"),
  Flag.withDescription("Secret of those nodes, the same on each; needed on several machines"),
  Flag.optional
)

export const join = textFlag("join").pipe(
  Flag.withMetavar("INVITATION"),
  Flag.filterMap(
    (text) => Option.fromUndefinedOr(Join.parse(text)),
    () =>
      "Expected the whole line that `sealog member invite` has printed, or on one machine HOST:PORT"
  ),
  Flag.withDescription(
    "What `member invite` has printed for this node; or, on one machine, a member's peer address"
  ),
  Flag.optional
)

export const peerListen = endpointFlag("peer-listen", 1).pipe(
  Flag.withDescription("Address at which this node listens for the other members"),
  Flag.optional
)

export const peerAdvertise = endpointFlag("peer-advertise", 1).pipe(
  Flag.withDescription("Where they reach it, if that is another address; names are looked up anew"),
  Flag.optional
)

export const kekFile = textFlag("kek-file").pipe(
  Flag.withMetavar("FILE"),
  Flag.withDescription("File with the key-encryption key; without it nothing can be encrypted"),
  Flag.optional
)

export const kekVariable = textFlag("kek-env").pipe(
  Flag.withMetavar("VARIABLE"),
  Flag.withDescription("Environment variable with the KEK as text; for tests and CI only"),
  Flag.optional
)

export const kekCommand = textFlag("kek-command").pipe(
  Flag.withMetavar("COMMAND"),
  Flag.withDescription(
    "Command for the shell that prints the KEK, as the tool of a key service does"
  ),
  Flag.optional
)

export const kekPkcs11 = textFlag("kek-pkcs11").pipe(
  Flag.withMetavar("URI"),
  Flag.filterMap(
    (text) => Option.fromUndefinedOr(Pkcs11Uri.parse(text)),
    () => "Expected pkcs11:token=TOKEN;object=KEY?module-path=LIBRARY&pin-source=FILE"
  ),
  Flag.withDescription("Key in a PKCS#11 token, which never leaves it"),
  Flag.optional
)

const logFormats = ["text", "json"] as const
export const logFormat = Flag.Literals("log-format", logFormats).pipe(
  Flag.withFallbackConfig(Config.Literals(logFormats, variableOf("log-format"))),
  Flag.withDescription("Form of the log on stderr: logfmt text, or a line of JSON"),
  Flag.withDefault("text")
)

export const otlpEndpoint = textFlag("otlp-endpoint").pipe(
  Flag.withMetavar("URL"),
  Flag.filter(
    (text) => /^https?:\/\/[^/\s]+/.test(text),
    () => "Expected a URL, as http://127.0.0.1:4318"
  ),
  Flag.withDescription("Send a span for each request to this collector of OpenTelemetry"),
  Flag.optional
)

/** What `--log-level` says if it is not given. */
export const logLevelVariable = variableOf("log-level")

export const ballastBytes = Flag.Int("ballast-bytes").pipe(
  Flag.withFallbackConfig(Config.Int(variableOf("ballast-bytes"))),
  Flag.withMetavar("BYTES"),
  Flag.filter(
    (bytes) => bytes >= 0,
    () => "Expected a number of bytes, 0 for none"
  ),
  Flag.withDescription("Size of the file BALLAST, to be deleted when the disk is full; 0 for none"),
  Flag.withDefault(64 * Limits.mebibyte)
)

export const beginInPlaintext = Flag.Boolean("begin-in-plaintext").pipe(
  Flag.withFallbackConfig(Config.Boolean(variableOf("begin-in-plaintext"))),
  Flag.withDescription(
    "Found a new cluster without encryption, although this node has a KEK; see `encryption enable`"
  ),
  Flag.withDefault(false)
)

const count = (name: string, min: number, withDefault: number) =>
  Flag.Int(name).pipe(
    Flag.withFallbackConfig(Config.Int(variableOf(name))),
    Flag.withMetavar("ENTRIES"),
    Flag.filter(
      (entries) => entries >= min,
      () => `Expected a number of entries, at least ${min}`
    ),
    Flag.withDefault(withDefault)
  )

export const compactionEntries = count(
  "compaction-entries",
  1,
  NodeConfigLive.defaults.compactionEntries
).pipe(Flag.withDescription("A log of more entries forgets those that the state holds durably"))

export const compactionTailEntries = count(
  "compaction-tail-entries",
  0,
  NodeConfigLive.defaults.compactionTailEntries
).pipe(Flag.withDescription("Entries kept for members that lag, so that they need no snapshot"))

export const keyDays: Flag.Flag<number> = Flag.Int("rotate-keys-after").pipe(
  Flag.withFallbackConfig(Config.Int(variableOf("rotate-keys-after"))),
  Flag.withMetavar("DAYS"),
  Flag.filter(
    (days) => days >= 0,
    () => "Expected a number of days, or 0 for never"
  ),
  Flag.withDefault(0),
  Flag.withDescription("Make another data key the active one when it is so old; 0: never")
)

export const dataDirectory = textFlag("data-dir").pipe(
  Flag.withMetavar("DIRECTORY"),
  Flag.filter(
    (text) => text !== "",
    () => "Expected a directory"
  ),
  Flag.withDescription("Data directory of the node")
)

export const stale = Flag.Boolean("stale").pipe(
  Flag.withOptionalValue("true"),
  Flag.withDescription("Answer from this node's state at once, which may lag behind"),
  Flag.withDefault(false)
)

const isNodeName = Schema.is(NodeName)

export const nodeName = textFlag("name").pipe(
  Flag.filterMap(
    (text) => Option.liftPredicate(isNodeName)(text),
    () => "Expected 1 to 64 characters of A-Z a-z 0-9 _ . -"
  ),
  Flag.withDescription("Name of the node; a directory keeps the name it was created with")
)

export const logIndex = (name: string) =>
  Flag.Int(name).pipe(
    Flag.filterMap(
      (index) => (index >= 0 ? Option.some(index as LogIndex) : Option.none()),
      () => "Expected a log index, 0 or more"
    ),
    Flag.optional
  )
