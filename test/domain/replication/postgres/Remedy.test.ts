/** A name in a message never decides whether a start waits for the database. */
import { describe, expect, it } from "vitest"
import * as Remedy from "../../../../src/domain/replication/postgres/Remedy.ts"

describe("an error of the database", () => {
  it.each([
    ["28P01", "Passwort-Authentifizierung fehlgeschlagen", "check the user"],
    ["08P01", "SASL authentication failed", "check the user"],
    ["08P01", 'password authentication failed for user "app"', "check the user"],
    [
      "08P01",
      "server login has been failing, cached error: password authentication failed",
      "check the user"
    ],
    ["", "The server requested password authentication", "check the user"],
    ["", "The server does not support TLS", "turn on TLS"],
    ["3D000", 'database "passwords" does not exist', "create that database"],
    ["08P01", "no such database: passwords", "create that database"],
    ["42501", "permission denied for schema passwords", "the role must"],
    ["08P01", "unsupported startup parameter: options", "check `options`"],
    ["SELF_SIGNED_CERT_IN_CHAIN", "self-signed certificate", "add sslrootcert"],
    ["ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED", "certificate required", "check sslcert"]
  ])("has a remedy: %s %s", (code, message, remedy) => {
    expect(Remedy.of({ code, message })).toContain(remedy)
  })

  it.each([
    ["53300", 'too many connections for database "passwords"'],
    ["57P03", "password authentication failed"],
    ["ENOTFOUND", "getaddrinfo ENOTFOUND passwords.example"],
    ["08P01", "no more connections allowed (max_client_conn)"],
    ["08P01", "query_wait_timeout"],
    ["08P01", 'too many connections for role "password authentication failed"'],
    ["", "Connection timed out"]
  ])("is waited for: %s %s", (code, message) => {
    expect(Remedy.of({ code, message })).toBeUndefined()
  })
})
