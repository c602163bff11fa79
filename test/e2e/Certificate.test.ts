/**
 * SPEC §21: the certificate and the answers that a node gives to ordinary HTTPS clients on other machines.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { request } from "node:https"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as Certificates from "../support/Certificates.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import {
  assertRefused,
  fresh,
  json,
  sealog,
  sealogProcess,
  temporaryDirectory
} from "../support/ProcessSealog.ts"
import * as PrometheusText from "../support/PrometheusText.ts"

interface TlsOptions {
  /** The certificates that the client trusts, as PEM. */
  readonly ca: string
  /** The client's own key and certificate, as PEM. */
  readonly own?: string
  readonly servername?: string
}

/** Sends an HTTPS request. Fails if the node's certificate does not verify. */
const requestHttps = (port: number, path: string, { ca, own, servername }: TlsOptions) =>
  Effect.tryPromise(
    () =>
      new Promise<{ readonly status: number | undefined; readonly text: string }>(
        (resolve, reject) => {
          const options = { host: "127.0.0.1", port, path, ca, agent: false }
          const keys = own === undefined ? {} : { key: own, cert: own }
          request({ ...options, ...keys, ...(servername && { servername }) }, (answer) => {
            let text = ""
            answer.setEncoding("utf8").on("data", (more) => {
              text += more
            })
            answer.on("end", () => resolve({ status: answer.statusCode, text }))
          })
            .on("error", reject)
            .end()
        }
      )
  )

const done = (...line: ReadonlyArray<string>) =>
  Effect.map(sealog(...line), (ended) => assert.strictEqual(ended.code, 0, ended.stderr))

describe("a node that is monitored from another machine", () => {
  it.live("serves its health to any caller, and its metrics only to clients with access", () =>
    Effect.gen(function* () {
      const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
      const [metricsPort] = (yield* keptPorts(1)) as [number]
      const { kekFile } = yield* fresh
      const directory = yield* temporaryDirectory
      const of = (name: string) => join(directory, name)
      const firm = Certificates.authority(directory)
      const ca = readFileSync(firm.certificate, "utf8")
      Certificates.write(directory, firm.issue(30))
      const port = place.listen.slice(place.listen.indexOf(":") + 1)
      const node = yield* ProcessCluster.serveAt({ ...place, listen: `0.0.0.0:${port}` }, [
        ...["--advertise", place.listen, "--kek-file", kekFile],
        ...["--metrics-listen", `0.0.0.0:${metricsPort}`],
        ...["--tls-cert-file", of("tls.crt"), "--tls-key-file", of("tls.key")]
      ])
      const ask = (path: string, asking: Omit<TlsOptions, "ca"> & { readonly ca?: string } = {}) =>
        requestHttps(metricsPort, path, { ca, ...asking })

      for (const path of ["/healthz", "/readyz"]) {
        expect(yield* ask(path)).toEqual({ status: 200, text: "ok\n" })
      }
      expect(yield* ask("/metrics")).toMatchObject({ status: 403 })

      const socket = ["--endpoint", join(place.directory, "SOCKET")]
      const add = ["access", "add", "watcher", "--role", "metrics", "--out", of("watcher")]
      yield* done(...add, ...socket)
      const pem = yield* sealog(
        "access",
        "pem",
        of("watcher"),
        "--out",
        of("watcher.pem"),
        "--json"
      )
      const { serverName } = json(pem) as { readonly serverName: string }
      const own = readFileSync(of("watcher.pem"), "utf8")
      const scraped = yield* ask("/metrics", { own })
      const parsedMetrics = PrometheusText.parse(scraped.text)
      const daysLeft = PrometheusText.valueOf(parsedMetrics, "sealog_certificate_days_left")
      expect(Math.ceil(daysLeft)).toBe(30)
      // A client that requests the cluster by its server name needs no certificate authority.
      const byName = yield* ask("/metrics", { own, ca: own, servername: serverName })
      expect(byName.status).toBe(200)
      yield* done("status", "--access", of("watcher"))

      for (const role of ["read", "write"]) {
        const grant = ["--role", role, "--prefix", "app/", "--out", of(role)]
        yield* done("access", "add", role, ...grant, ...socket)
        yield* done("access", "pem", of(role), "--out", of(`${role}.pem`))
        yield* sealog("kv", "get", "app/name", "--access", of(role))
        const { text } = yield* ask("/metrics", { own: readFileSync(of(`${role}.pem`), "utf8") })
        expect(text).toContain("sealog_requests_total{")
        expect(text).not.toContain("client=")
      }
      const { text } = yield* ask("/metrics", { own })
      const ofReader = ["sealog_client_requests_total", { client: "read" }] as const
      expect(PrometheusText.valueOf(PrometheusText.parse(text), ...ofReader)).toBe(1)
      expect(text).not.toContain("app/")

      yield* done("access", "remove", "watcher", ...socket)
      expect(yield* ask("/metrics", { own })).toMatchObject({ status: 403 })
      yield* node.said(/event=RequestDenied request="GET \/metrics" caller=/)
    })
  )

  it.live("refuses to start with an unusable certificate or key file", () =>
    Effect.gen(function* () {
      const { directory, nodeName } = yield* fresh
      const files = yield* temporaryDirectory
      const of = (name: string) => join(files, name)
      const firm = Certificates.authority(files)
      const [one, other] = [firm.issue(1), firm.issue(1)]
      writeFileSync(of("tls.crt"), one.certificate)
      writeFileSync(of("tls.key"), other.key, { mode: 0o600 })
      writeFileSync(of("open.key"), one.key, { mode: 0o644 })
      const start = (...flags: ReadonlyArray<string>) =>
        sealogProcess(
          ...["serve", "--data-dir", directory, "--name", nodeName, "--listen", "127.0.0.1:0"],
          ...flags
        )
      const both = (certificate: string, key: string) =>
        start("--tls-cert-file", of(certificate), "--tls-key-file", of(key))
      assertRefused(yield* start("--tls-cert-file", of("tls.crt")), /pass both .*TlsFileMissing/)
      assertRefused(
        yield* both("tls.crt", "tls.key"),
        /tls.key .*key does not match the certificate/
      )
      assertRefused(yield* both("tls.crt", "open.key"), /open.key .*mode to 0600/)
      assertRefused(yield* both("tls.key", "tls.key"), /tls.key .*BEGIN CERTIFICATE/)
      assertRefused(yield* both("tls.crt", "none"), /none .*there is no such file/)
    })
  )
})
