/**
 * Reads a PostgreSQL URL as `psql` does. But by default, a remote host gets verified TLS, and a local none.
 * And a URL that names an authority never connects without verifying it.
 *
 * A problem never quotes the URL, because a character that was not percent-encoded can move a password into
 * any of its parts. Proof: `test/domain/replication/postgres/DatabaseUrl.test.ts`.
 */
import * as Result from "effect/Result"
import * as Endpoint from "../../Endpoint.ts"

export interface Tls {
  readonly verifies: "nothing" | "authority" | "name"
  /** Without this file, Node's authorities count. */
  readonly authorityFile: string | undefined
  readonly certificateFile: string | undefined
  readonly keyFile: string | undefined
  readonly minVersion: "TLSv1.3" | undefined
}

export interface DatabaseUrl {
  /** A host, or the directory of a Unix socket. */
  readonly host: string
  readonly port: number
  readonly user: string | undefined
  readonly password: string | undefined
  readonly database: string | undefined
  readonly applicationName: string | undefined
  readonly options: string | undefined
  /** The ways to connect, in the order in which to try them. `undefined` is without TLS. */
  readonly ways: readonly [Tls | undefined, ...ReadonlyArray<Tls | undefined>]
}

type Parameters = ReadonlyMap<string, string>

const form =
  /^postgres(?:ql)?:\/\/(?:([^:/?@]*)(?::([^/]*))?@)?(\[[^\]/@]*\]|[^:/?#@]*)(?::(\d*))?(?:\/([^?#@]*))?(?:\?(.*))?$/

const malformed =
  "it must be a URL with one host, such as postgres://USER@HOST:5432/DATABASE. Percent-encode special characters in a password, or pass it with --database-password-file"

/** A failure is the end of a sentence that says what to change. */
export function parse(text: string): Result.Result<DatabaseUrl, string> {
  const parameters = parametersOf(text.trim())
  if (parameters === undefined) return Result.fail(malformed)
  const host = parameters.get("host") ?? "localhost"
  const port = Number(parameters.get("port") ?? 5432)
  const isPort = Number.isInteger(port) && port >= 1 && port <= 65_535
  if (host.includes(",") || !isPort) return Result.fail(malformed)
  for (const [name, { accepts, advice }] of Object.entries(demands)) {
    const value = parameters.get(name)
    if (value === undefined || accepts?.test(value) === true) continue
    return Result.fail(`Sealog cannot meet its parameter \`${name}\`; ${advice ?? "remove it"}`)
  }
  const isUnset = /[?&]sslrootcert=(&|$)/.test(text.trim())
  const checked = Result.filterOrFail(
    waysOf(host, parameters),
    (ways) => !isUnset || !ways.some((tls) => tls?.verifies === "nothing"),
    () =>
      "`sslrootcert` is empty, so the server would not be verified; give it a file, or remove it"
  )
  return Result.map(checked, (ways) => ({
    host,
    port,
    user: parameters.get("user"),
    password: parameters.get("password"),
    database: parameters.get("dbname"),
    applicationName: parameters.get("application_name"),
    options: parameters.get("options"),
    ways
  }))
}

/** A parameter of the query overrides the same part of the URL. An empty value counts as absent. */
function parametersOf(text: string): Parameters | undefined {
  const [isUrl, user, password, host, port, dbname, query = ""] = form.exec(text) ?? []
  if (isUrl === undefined) return undefined
  const parts = { user, password, host: host?.replace(/^\[(.*)\]$/, "$1"), port, dbname }
  const pairs = query
    .split("&")
    .filter((pair) => pair !== "")
    .map((pair) => /^([\w.-]+)=(.*)$/.exec(pair)?.slice(1) ?? [])
  const isStray = ([name, value]: ReadonlyArray<string>): boolean =>
    value === undefined || (value.includes("@") && name !== "user" && name !== "password")
  if (pairs.some(isStray)) return undefined
  const decoded = Result.try(() =>
    [...Object.entries(parts), ...pairs].flatMap(([name, value]) =>
      value ? [[name!, decodeURIComponent(value)] as const] : []
    )
  )
  return Result.isSuccess(decoded) ? new Map(decoded.success) : undefined
}

const inSchema = {
  accepts: /^public$/,
  advice: "remove it, and set the role's search_path instead"
}

/**
 * The parameters that can demand more than Sealog does, with the values that it meets. Any other parameter is
 * a hint for some other client or for a pooler, and is ignored.
 */
const demands: Readonly<Record<string, { readonly accepts?: RegExp; readonly advice?: string }>> = {
  channel_binding: {
    accepts: /^(disable|prefer)$/,
    advice: "remove it, and authenticate the server with sslmode=verify-full"
  },
  gssencmode: { accepts: /^(disable|prefer)$/ },
  target_session_attrs: { accepts: /^(any|primary|read-write)$/ },
  replication: { accepts: /^(0|false|no|off)$/ },
  require_auth: {},
  requirepeer: {},
  requiressl: { accepts: /^0$/, advice: "use sslmode instead" },
  ssl: { accepts: /^(1|true)$/, advice: "use sslmode instead" },
  sslaccept: { accepts: /^accept_invalid_certs$/, advice: "use sslmode=verify-full instead" },
  sslcertmode: { accepts: /^allow$/ },
  sslcrl: {},
  sslcrldir: {},
  sslidentity: { advice: "use sslcert and sslkey instead" },
  sslpassword: { advice: "remove it, and pass a key without a passphrase" },
  ssl_max_protocol_version: { accepts: /^TLSv1\.3$/ },
  ssl_min_protocol_version: { accepts: /^TLSv1(\.[123])?$/ },
  hostaddr: { advice: "pass that address as the host" },
  passfile: { advice: "use --database-password-file instead" },
  service: { advice: "put the service's settings into the URL" },
  currentSchema: inSchema,
  schema: inSchema,
  search_path: inSchema
}

const joinAdvice = "join its parameters with `&`"

const modes = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"]

/** `sslrootcert`, its misspellings, and its names in other clients. */
const authorityNames =
  "(ssl|tls)?[_.-]?(root|ca|root[_-]?ca)[_-]?(cert|crt|certificate)?[_-]?(file|path)?"
const authorityName = new RegExp(`^${authorityNames}$`, "i")
const strayAuthority = new RegExp(`[?&;,\\s](${authorityNames}|sslcert)=`, "i")

/** Prisma takes the authority from `sslcert`. A client's certificate would come with a key. */
const authorityOf = (parameters: Parameters): string | undefined =>
  parameters.get("sslrootcert") ??
  [...parameters].find(([name]) => authorityName.test(name))?.[1] ??
  (parameters.has("sslkey") ? undefined : parameters.get("sslcert"))

function waysOf(host: string, parameters: Parameters): Result.Result<DatabaseUrl["ways"], string> {
  if ([...parameters].some(([name, value]) => name !== "password" && strayAuthority.test(value))) {
    return Result.fail(`it has an authority inside another part; after one \`?\`, ${joinAdvice}`)
  }
  const named = authorityOf(parameters)
  const isTlsMeant = named !== undefined || parameters.has("ssl") || parameters.has("sslcert")
  const isPlain = Endpoint.isLoopback({ host, port: 0 }) && !isTlsMeant
  const mode = parameters.get("sslmode") ?? (isPlain ? "disable" : "verify-full")
  if (mode.includes("?")) return Result.fail(`it has a second \`?\`; ${joinAdvice}`)
  if (!modes.includes(mode)) return Result.fail(`\`sslmode\` must be one of ${modes.join(", ")}`)
  if (named === "system" && mode !== "verify-full") {
    return Result.fail("`sslrootcert=system` needs sslmode=verify-full")
  }
  if (mode === "disable" || host.startsWith("/")) {
    return named === undefined
      ? Result.succeed([undefined])
      : Result.fail(
          "it names an authority, but sslmode=disable and a Unix socket verify nothing; use a TCP host with sslmode=verify-full, or remove the authority"
        )
  }
  const mustVerify = mode.startsWith("verify")
  const authority = named ?? (mustVerify ? "system" : undefined)
  // Anyone can get a certificate from a public authority, so that alone proves nothing.
  const verifiesName = mode === "verify-full" || authority === "system"
  const tls: Tls = {
    verifies: verifiesName ? "name" : authority ? "authority" : "nothing",
    authorityFile: authority === "system" ? undefined : authority,
    certificateFile: parameters.has("sslkey") ? parameters.get("sslcert") : undefined,
    keyFile: parameters.get("sslkey"),
    minVersion: parameters.get("ssl_min_protocol_version") === "TLSv1.3" ? "TLSv1.3" : undefined
  }
  if (authority !== undefined || mode === "require") return Result.succeed([tls])
  return Result.succeed(mode === "allow" ? [undefined, tls] : [tls, undefined])
}
