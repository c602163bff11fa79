/** Checks the key and the certificate of a node with OpenSSL and in a TLS handshake. */
import { execFileSync } from "node:child_process"
import { generateKeyPairSync, X509Certificate } from "node:crypto"
import { duplexPair } from "node:stream"
import * as tls from "node:tls"
import { describe, expect, it } from "vitest"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import { skipWithout } from "../../../support/Programs.ts"

const keyOf = (fill: number) => NodeKey.ofSeed(Buffer.alloc(NodeKey.seedBytes, fill))
const certificateOf = (fill: number) => NodeKey.certificateOf(keyOf(fill))

describe("the TLS key of a node", () => {
  it("always yields the same certificate, whose pin equals the key's pin", () => {
    expect(certificateOf(1)).toEqual(certificateOf(1))
    expect(certificateOf(1)).not.toEqual(certificateOf(2))
    const parsed = new X509Certificate(certificateOf(1))
    expect(NodeKey.pinOfCertificate(parsed)).toBe(NodeKey.pinOf(keyOf(1)))
    expect(NodeKey.pinOf(keyOf(1))).toMatch(/^[0-9a-f]{64}$/)
  })

  it("has a certificate that OpenSSL reads and verifies", (context) => {
    skipWithout("openssl")
    const release = execFileSync("openssl", ["version"], { encoding: "utf8" }).trim()
    context.skip(!release.startsWith("OpenSSL"), `this needs OpenSSL, but openssl is ${release}`)
    const pem = NodeKey.pemOf(certificateOf(3))
    const openssl = (...args: ReadonlyArray<string>) =>
      execFileSync("openssl", args, { input: pem, encoding: "utf8" })
    const text = openssl("x509", "-noout", "-subject", "-issuer", "-dates", "-text")
    const pin = NodeKey.pinOf(keyOf(3))
    expect(text).toMatch(new RegExp(`subject=CN ?= ?${pin}\n`))
    expect(text).toContain(`DNS:${NodeKey.hostNameOf(pin)}`)
    expect(text).toMatch(/notAfter=Dec 31 23:59:59 9999 GMT/)
    expect(text).toMatch(/Version: 3/)
    expect(text).toMatch(/Public Key Algorithm: ED25519/i)
    // OpenSSL re-encodes the certificate to the same bytes.
    const again = execFileSync("openssl", ["x509", "-outform", "DER"], { input: pem })
    expect(again).toEqual(certificateOf(3))
    const parsed = new X509Certificate(pem)
    expect(parsed.checkHost(NodeKey.hostNameOf(pin))).toBeDefined()
    expect(parsed.verify(parsed.publicKey)).toBe(true)
  })

  it("is refused unless it is an Ed25519 key", () => {
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" })
    expect(() => NodeKey.pinOf(privateKey)).toThrow(/Ed25519/)
  })

  it("authenticates both ends of a TLS 1.3 connection", async () => {
    const [client, server] = duplexPair()
    const optionsOf = (fill: number) => ({
      key: keyOf(fill).export({ format: "pem", type: "pkcs8" }),
      cert: NodeKey.pemOf(certificateOf(fill)),
      minVersion: "TLSv1.3" as const,
      rejectUnauthorized: false
    })
    const served = new tls.TLSSocket(server, { ...optionsOf(1), isServer: true, requestCert: true })
    const dialled = tls.connect({ ...optionsOf(2), socket: client })
    const shown = (socket: tls.TLSSocket, event: string) =>
      new Promise<X509Certificate | undefined>((resolve) =>
        socket.once(event, () => resolve(socket.getPeerX509Certificate()))
      )
    const [ofServer, ofClient] = await Promise.all([
      shown(dialled, "secureConnect"),
      shown(served, "secure")
    ])
    expect(NodeKey.pinOfCertificate(ofServer!)).toBe(NodeKey.pinOf(keyOf(1)))
    expect(NodeKey.pinOfCertificate(ofClient!)).toBe(NodeKey.pinOf(keyOf(2)))
    dialled.destroy()
    served.destroy()
  })
})
