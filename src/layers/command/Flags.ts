/**
 * Defines and validates the flags that several commands share.
 *
 * Proof: `test/layers/command/Flags.test.ts`, `test/layers/command/CommandTree.test.ts`.
 */

import * as Config from "effect/Config"
import * as Flag from "effect/cli/Flag"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as DurationText from "../../domain/DurationText.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as Pkcs11Uri from "../../domain/encryption/Pkcs11Uri.ts"
import { type LogIndex, NodeName } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Target from "../../domain/server/api/Target.ts"

/**
 * The flags that have an environment variable. A process loads only its own command, but must know the
 * variables of all commands, because they share a `--config` file and an environment.
 */
const settings = [
  "accept-loss",
  "access",
  "advertise",
  "allow-local-users",
  "ballast-bytes",
  "begin-in-plaintext",
  "bootstrap",
  "bootstrap-secret",
  "compaction-entries",
  "compaction-tail-entries",
  "data-dir",
  "database",
  "database-log",
  "database-password-file",
  "election-timeout",
  "endpoint",
  "join",
  "keep-history",
  "kek-command",
  "kek-env",
  "kek-file",
  "kek-pkcs11",
  "listen",
  "log-access",
  "log-format",
  "log-level",
  "metrics-listen",
  "metrics-need-access",
  "name",
  "otlp-endpoint",
  "peer-advertise",
  "peer-listen",
  "require-intact-log",
  "rotate-keys-after",
  "store-bytes-max",
  "tls-cert-file",
  "tls-key-file"
] as const

export type Setting = (typeof settings)[number]

/** Returns the name that a flag's variable would have: `peer-listen` becomes `SEALOG_PEER_LISTEN`. */
export const variableNameOf = (flag: string): string =>
  `SEALOG_${flag.toUpperCase().replaceAll("-", "_")}`

/** Like {@link variableNameOf}, for a flag that has a variable. */
export const variableOf: (flag: Setting) => string = variableNameOf

/** The environment variables of all flags. A `--config` file uses the same names. */
export const variables: ReadonlySet<string> = new Set(settings.map(variableOf))

/** The `--out` flag: the path of a file to create. Only the file's owner gets permission to read it. */
export const newFile: Flag.Flag<string> = Flag.String("out").pipe(
  Flag.withMetavar("FILE"),
  Flag.withDescription("File to create; must not exist")
)

/** Creates a string flag that falls back to its environment variable. */
export const textFlag = (name: Setting): Flag.Flag<string> =>
  Flag.String(name).pipe(Flag.withFallbackConfig(Config.String(variableOf(name))))

/** Makes a flag optional. An omitted flag is `undefined`. */
export const given = <A>(flag: Flag.Flag<A>): Flag.Flag<A | undefined> =>
  Flag.map(Flag.optional(flag), Option.getOrUndefined)

/** Creates an optional string flag. */
export const optionalText = (name: string, metavar: string, description: string) =>
  Flag.String(name).pipe(Flag.withMetavar(metavar), Flag.withDescription(description), given)

/** Like {@link optionalText}, for a flag that falls back to its environment variable. */
export const optionalSetting = (name: Setting, metavar: string, description: string) =>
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
export const toggleSetting = (name: Setting, description: string): Flag.Flag<boolean> =>
  Flag.Boolean(name).pipe(
    Flag.withFallbackConfig(Config.Boolean(variableOf(name))),
    Flag.withDescription(description),
    Flag.withDefault(false)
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

export const endpointFlag = (name: Setting, portMin: number) =>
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
    (text) =>
      Option.all(
        text.split(",").map((each) => Option.fromUndefinedOr(Target.ofInput(each.trim())))
      ),
    () =>
      `Expected HOST:PORT with a port from 1 to 65535, a comma-separated list of addresses, or the path of a node's SOCKET file. The value can also come from ${endpointVariable}. A URL is accepted only as http://HOST:PORT; for TLS, pass an access file with --access`
  ),
  Flag.withDescription(
    `Address of a node, a comma-separated list of nodes to try, or the SOCKET file in a node's data directory. Default: ${endpointVariable}, else the addresses in the access file, else ${Endpoint.format(endpointDefault)}`
  )
)

/** The `--listen` flag of `sealog http` and `sealog ui`, which accept only local connections. */
export const localListen = (port: number) =>
  endpointFlag("listen", 0).pipe(
    Flag.withDescription("Loopback address to listen on; port 0 picks a free port"),
    Flag.withDefault({ host: "127.0.0.1", port })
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

/** The variable that sets the log level if `--log-level` is omitted. */
export const logLevelVariable = variableOf("log-level")

export const beginInPlaintext = toggleSetting(
  "begin-in-plaintext",
  "Keep the store in plaintext even though a KEK is given, until you run `encryption enable`"
)

/** The bounds of the history's size limit. */
export const historyMebibytes = {
  min: Limits.historyBytesMin / Limits.mebibyte,
  max: Limits.historyBytesMax / Limits.mebibyte
}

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
