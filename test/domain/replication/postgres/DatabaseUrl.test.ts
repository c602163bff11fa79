/** A provider's URL means what it means to `psql`, and no problem shows a password. */
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import * as DatabaseUrl from "../../../../src/domain/replication/postgres/DatabaseUrl.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const parse = (text: string) => Result.getOrThrow(DatabaseUrl.parse(text))
const problemOf = (text: string) => Result.getOrThrow(Result.flip(DatabaseUrl.parse(text)))

describe("a database URL", () => {
  it.each([
    [
      "postgres://u:p%40+w@db:6432/a%20b",
      { user: "u", password: "p@+w", port: 6432, database: "a b" }
    ],
    ["postgresql://[::1]/d\n", { host: "::1", port: 5432, user: undefined }],
    ["postgres://u:a@b#c?d@db/d", { host: "db", password: "a@b#c?d" }],
    ["postgres:///d?host=/run/postgresql&user=a@b", { host: "/run/postgresql", user: "a@b" }],
    ["postgres://%2Frun%2Fpg/d?dbname=e", { host: "/run/pg", database: "e" }],
    ["postgres://db/d?options=endpoint%3Dep-1", { options: "endpoint=ep-1" }],
    ["postgres://db/d?pgbouncer=true&schema=public&channel_binding=prefer&", { host: "db" }],
    ["postgres://db/d?supa=base-pooler.x&target_session_attrs=read-write", { host: "db" }]
  ])("is read: %s", (text, expected) => {
    expect(parse(text)).toMatchObject(expected)
  })

  it.each([
    ["db/d", "name"],
    ["10.0.0.1/d", "name"],
    ["localhost/d?host=db", "name"],
    ["localhost/d", "plain"],
    ["[::1]/d", "plain"],
    ["localhost/d?sslrootcert=ca", "name"],
    ["localhost/d?ssl=true", "name"],
    ["/d?host=/run&sslmode=require", "plain"],
    ["db/d?sslmode=disable", "plain"],
    ["db/d?sslmode=allow", "plain nothing"],
    ["db/d?sslmode=prefer", "nothing plain"],
    ["db/d?sslmode=require", "nothing"],
    ["db/d?sslmode=require&sslrootcert=ca", "authority"],
    ["db/d?sslmode=verify-ca&sslrootcert=ca", "authority"],
    ["db/d?sslmode=verify-ca", "name"],
    ["db/d?sslrootcert=system", "name"],
    ["db/d?sslmod=disable", "name"]
  ])("connects to %s in these ways: %s", (rest, expected) => {
    const { ways } = parse(`postgres://${rest}`)
    expect(ways.map((tls) => tls?.verifies ?? "plain").join(" ")).toBe(expected)
  })

  const waysOf = (query: string) =>
    Result.getOrThrow(DatabaseUrl.parse(`postgres://localhost/d?${query}`))
      .ways.map((tls) => (tls ? `${tls.verifies} ${tls.authorityFile}` : "plain"))
      .join()

  it.each([
    "sslrootcert",
    "sslRootCert",
    "ssl-ca",
    "ssl_ca_path",
    "tlsCAFile",
    "cacert",
    "sslcert"
  ])("verifies the authority in %s on every way, or is refused", (name) => {
    for (const mode of ["allow", "prefer", "require", "verify-ca"])
      expect(waysOf(`sslmode=${mode}&${name}=ca`)).toBe("authority ca")
    for (const mode of ["", "sslmode=verify-full&"])
      expect(waysOf(`${mode}${name}=ca`)).toBe("name ca")
    for (const plain of ["sslmode=disable", "host=/run"])
      expect(problemOf(`postgres://db/d?${plain}&${name}=ca`)).toContain("names an authority")
    for (const before of ["?sslmode=require&a=b?", "?sslmode=require&application_name=a;", "&"])
      expect(problemOf(`postgres://db/d${before}${name}=ca`)).toContain("with `&`")
  })

  it("takes neither a client's certificate nor a password for an authority", () => {
    expect(waysOf("sslmode=require&sslcert=own&sslkey=key")).toBe("nothing undefined")
    expect(waysOf("sslcert=own&sslrootcert=ca")).toBe("name ca")
    expect(waysOf("password=a?ca=b")).toBe("plain")
  })

  it("is refused if its authority is empty, and its TLS would then verify nothing", () => {
    const failureOf = (query: string) =>
      `${Result.merge(DatabaseUrl.parse(`postgres://db.example/app?${query}`))}`
    expect(failureOf("sslmode=require&sslrootcert=")).toContain("`sslrootcert` is empty")
    expect(failureOf("sslrootcert=&sslmode=prefer")).toContain("`sslrootcert` is empty")
    expect(failureOf("sslrootcert=&sslmode=verify-full")).not.toContain("empty")
  })

  it("is refused with the remedy if a second `?` follows sslmode", () => {
    expect(problemOf("postgres://db/d?sslmode=require?sslrootcert=ca")).toContain("with `&`")
  })

  it.each([
    "channel_binding=require",
    "gssencmode=require",
    "sslcrl=list",
    "sslmode=requir",
    "sslrootcert=system&sslmode=require",
    "target_session_attrs=standby",
    "schema=other",
    "ssl=false"
  ])("is refused by name with %s", (query) => {
    expect(problemOf(`postgres://db/d?${query}`)).toContain(`\`${query.split("=")[0]}`)
  })

  it.each([
    "",
    "host=db password=secret",
    "mysql://db/d",
    "postgres://a:5432,b:5432/d",
    "postgres://a,b/d",
    "postgres://db:0/d",
    "postgres://u:%zz@db/d",
    "postgres://db/d?sslmode"
  ])("is refused as malformed: %j", (text) => {
    expect(problemOf(text)).toContain("must be a URL with one host")
  })

  it("keeps a password that was not percent-encoded out of every part that an error can quote", () => {
    const { below } = seededNumbers(1)
    const pieces = ["secret", "@", "/", "?", "#", ":", "&", "=", "1", ",", "%"]
    for (let count = 0; count < 20_000; count++) {
      const password = Array.from({ length: 6 }, () => pieces[below(pieces.length)]).join("")
      const result = DatabaseUrl.parse(`postgres://u:${password}@db/d?sslmode=require`)
      const shown = Result.isSuccess(result) ? { ...result.success, password: "" } : result.failure
      expect(JSON.stringify(shown), password).not.toContain("secret")
    }
  })
})
