/**
 * Says how to fix an error of the database that no retry would fix.
 *
 * A message can quote any name in the URL, so the code decides. The driver's own errors have no code, and
 * PgBouncer reports every cause as `08P01`. Only then does a whole phrase at the start of the message count.
 * Proof: `test/domain/replication/postgres/Remedy.test.ts`.
 */

interface Rule {
  readonly code?: RegExp
  readonly phrases?: ReadonlyArray<string>
  readonly remedy: string
}

/** The remedy for a login that was refused. */
export const login: string =
  "check the user, the password and sslmode. The password belongs in the URL in SEALOG_DATABASE, or in --database-password-file"

const rules: ReadonlyArray<Rule> = [
  {
    code: /^ERR_TLS_CERT_ALTNAME_INVALID$/,
    remedy:
      "use a host name that the certificate has, or add sslmode=verify-ca with sslrootcert=FILE to the URL"
  },
  {
    code: /^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/,
    remedy: "check the server's certificate and this machine's clock"
  },
  { code: /^ERR_SSL_/, remedy: "check sslcert and sslkey in the URL" },
  {
    code: /CERT|SIGNATURE|INVALID_CA/,
    remedy:
      "add sslrootcert=FILE to the URL, with the certificate of your provider's authority. sslmode=require without sslrootcert encrypts, but verifies nothing"
  },
  {
    phrases: ["The server does not support TLS"],
    remedy: "turn on TLS at the server, or add sslmode=disable to the URL if you trust the network"
  },
  {
    code: /^28/,
    phrases: [
      "The server requested password authentication",
      "password authentication failed",
      "SASL authentication failed",
      "PAM authentication failed",
      "password too long",
      "server login failed: wrong password type"
    ],
    remedy: login
  },
  {
    code: /^3D000$/,
    phrases: ["no such database"],
    remedy: "create that database, or correct its name in the URL"
  },
  {
    code: /^(42501|3F000)$/,
    remedy:
      "the role must be allowed to create Sealog's tables, or to use them: see docs/reference/postgresql.md"
  },
  {
    code: /^(22023|42704|42601)$/,
    phrases: ["unsupported startup parameter"],
    remedy: "check `options` in the URL"
  }
]

/** PgBouncer can put this before the error of its own last login. */
const cachedPrefix = /^server login has been failing, cached error: /

/** Returns `undefined` if the error can pass by itself. A missing code is the empty string. */
export function of(error: { readonly code: string; readonly message: string }): string | undefined {
  const message = error.message.replace(cachedPrefix, "")
  const isVague = error.code === "" || error.code === "08P01"
  return rules.find(({ code, phrases }) =>
    isVague ? phrases?.some((phrase) => message.startsWith(phrase)) : code?.test(error.code)
  )?.remedy
}
