/** A certificate authority and its certificates, created with OpenSSL as a company would create them. */
import { execFileSync } from "node:child_process"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { skipWithout } from "./Programs.ts"

const openssl = (...commandArguments: ReadonlyArray<string>) =>
  void execFileSync("openssl", commandArguments, { stdio: "pipe" })

/** Generates a key of a type that Sealog itself does not use. */
const newKey = [
  "-newkey",
  "ec",
  "-pkeyopt",
  "ec_paramgen_curve:P-256",
  "-pkeyopt",
  "ec_param_enc:named_curve",
  "-nodes"
]

export interface Given {
  readonly certificate: string
  readonly key: string
}

/** Skips the running test on a machine without `openssl`. */
export const authority = (directory: string) => {
  skipWithout("openssl")
  const pathOf = (name: string) => join(directory, name)
  const subject = ["-subj", "/CN=authority of a test"]
  openssl(
    "req",
    "-x509",
    ...newKey,
    "-keyout",
    pathOf("ca.key"),
    "-out",
    pathOf("ca.pem"),
    ...subject
  )
  return {
    certificate: pathOf("ca.pem"),
    /** Returns the PEM text of a certificate for this machine and of its key. */
    issue: (days: number): Given => {
      const [key, request, certificate, names] = ["key", "csr", "pem", "names"].map(pathOf)
      openssl("req", ...newKey, "-keyout", key!, "-out", request!, "-subj", "/CN=node")
      writeFileSync(names!, "subjectAltName=DNS:localhost,IP:127.0.0.1")
      openssl(
        ...["x509", "-req", "-in", request!, "-CA", pathOf("ca.pem"), "-CAkey", pathOf("ca.key")],
        ...["-CAcreateserial", "-extfile", names!, "-days", String(days), "-out", certificate!]
      )
      return {
        certificate: readFileSync(certificate!, "utf8"),
        key: readFileSync(key!, "utf8")
      }
    }
  }
}

/** Writes `tls.crt` and `tls.key`, replacing existing files. */
export const write = (directory: string, { certificate, key }: Given): void => {
  writeFileSync(join(directory, "tls.crt"), certificate)
  writeFileSync(join(directory, "tls.key"), key, { mode: 0o600 })
}
