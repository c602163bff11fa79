/** Runs the gateway behind nginx, with its defaults and as the manual says. A real browser watches keys. */
import { spawn, spawnSync } from "node:child_process"
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import { answered } from "../../scripts/processes/Asking.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as SealogClient from "../../src/layers/client/SealogClient.ts"
import * as Browser from "../support/Browser.ts"
import * as Process from "../support/ProcessSealog.ts"
import { askAt, servedGateway, token as shopToken } from "../support/ServedGateway.ts"
import { servedNode } from "../support/ServedNode.ts"

const nginx = "/usr/sbin/nginx"
const hasNginx = existsSync(nginx)
const missing = hasNginx ? Browser.missing : "there is no nginx here; install nginx"
const hostName = "api.example"
const urlOf = (port: number) => `http://127.0.0.1:${port}`

const manual = readFileSync(join(import.meta.dirname, "../../docs/operate/http.md"), "utf8")
const [location, upstream] = [...manual.matchAll(/```nginx\n([^`]+)```/g)].map(([, text]) => text!)

/** Starts nginx with one server for each text of directives, and returns their ports. */
const proxied = Effect.fnUntraced(function* (servers: ReadonlyArray<string>, upstreams = "") {
  const folder = yield* Process.temporaryDirectory
  const ports = yield* keptPorts(servers.length)
  mkdirSync(join(folder, "tmp"))
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    .map((name) => `${name}_temp_path ${folder}/tmp/${name};`)
    .join(" ")
  const blocks = servers.map(
    (text, place) => `server { listen 127.0.0.1:${ports[place]}; ${text} }`
  )
  const user = process.getuid?.() === 0 ? "user root;" : ""
  writeFileSync(
    join(folder, "conf"),
    `daemon off; pid ${folder}/pid; ${user} events {} http { access_log off; ${paths}
    ${upstreams} ${blocks.join(" ")} }`
  )
  const line = ["-p", folder, "-e", join(folder, "error"), "-c", join(folder, "conf")]
  yield* Effect.acquireRelease(
    Effect.sync(() => spawn(nginx, line, { stdio: "ignore" })),
    (running) =>
      Effect.callback<void>((resume) => {
        running.once("exit", () => resume(Effect.void))
        running.kill("SIGTERM")
      })
  )
  yield* answered(
    Effect.tryPromise(() => fetch(`${urlOf(ports[0]!)}/openapi.json`).then(({ ok }) => ok))
  )
  return ports
})

it.live(
  "the manual's nginx configuration passes key names and ETags through unchanged, unlike one with gzip and a path in proxy_pass",
  (context) =>
    Effect.gen(function* () {
      context.skip(!hasNginx, "there is no nginx here; install nginx")
      const { address } = yield* servedNode
      const client = yield* Layer.build(SealogClient.layer({ endpoints: [address] }))
      const { ask, url } = yield* Effect.provideContext(servedGateway(), client)
      const block = location!.replace("http://127.0.0.1:7080", url)
      const gzip = "gzip on; gzip_types application/json;"
      const ports = yield* proxied([
        `${gzip} ${block}`,
        `${gzip} location / { proxy_pass ${url}/; }`
      ])
      const value = { value: "long enough to be compressed" }
      const writeBack = async (port: number, prefix: string) => {
        const path = `/v1/keys/${prefix}%2F%2Fb`
        await askAt(port)(`PUT ${path}`, value)
        const { headers } = await askAt(port)(`HEAD ${path}`, undefined, {
          "accept-encoding": "gzip"
        })
        const { body, status } = await askAt(port)(`PUT ${path}`, value, {
          "if-match": headers.etag!
        })
        const [{ key }] = (await ask(`GET /v1/keys?prefix=${prefix}`)).body.entries
        return [key, headers["cache-control"], status, body.message]
      }
      const outcomes = Promise.all([writeBack(ports[0]!, "a"), writeBack(ports[1]!, "c")])
      expect(yield* Effect.promise(() => outcomes)).toEqual([
        ["a//b", "no-store", 200, undefined],
        ["c/b", "no-store", 412, expect.stringContaining("weak tag")]
      ])
    })
)

it.live(
  "two gateways behind the manual's nginx restart in turn, and each increment counts once",
  (context) =>
    Effect.gen(function* () {
      context.skip(!hasNginx, "there is no nginx here; install nginx")
      const { address } = yield* servedNode
      const tokens = join(yield* Process.temporaryDirectory, "tokens")
      writeFileSync(tokens, `shop ${shopToken}`, { mode: 0o600 })
      const ports = yield* keptPorts(2)
      const flags = ["--endpoint", address, "--tokens", tokens, "--host-name", "gateways"]
      const start = (port: number) =>
        Effect.tap(
          Process.start(["http", ...flags, "--listen", `127.0.0.1:${port}`]),
          ({ firstLine }) => firstLine
        )
      const gateways = yield* Effect.forEach(ports, start)
      const [port] = yield* proxied(
        [location!.replace("http://127.0.0.1:7080", "http://gateways")],
        upstream!.replace(/:708([01])/g, (_, at) => `:${ports[at]}`)
      )
      const ask = askAt(port!)
      const { body } = yield* Effect.promise(() => ask("GET /openapi.json"))
      expect(body.servers).toEqual([{ url: urlOf(port!) }])

      // Each counter has one writer, so only a repeated write can fail its condition.
      const counters = Array.from({ length: 8 }, (_, at) => ({
        path: `/v1/keys/${at}`,
        count: 0,
        unknownCount: 0
      }))
      let isRunning = true
      const increment = async (counter: (typeof counters)[number]) => {
        await ask(`PUT ${counter.path}`, { value: "0" })
        while (isRunning) {
          const read = await ask(`GET ${counter.path}`)
          // Only a very slow machine reaches the gateway's time limit.
          if (read.status === 503) continue
          const value = String(Number(read.body.value) + 1)
          const { status } = await ask(
            `PUT ${counter.path}`,
            { value },
            { "if-match": read.headers.etag! }
          )
          expect([200, 502, 503, 504]).toContain(status)
          if (status === 200) counter.count++
          if (status === 504) counter.unknownCount++
        }
      }
      const writers = yield* Effect.forkChild(
        Effect.promise(() => Promise.all(counters.map(increment)))
      )
      const progress = Effect.suspend(() => {
        const before = counters.map(({ count }) => count)
        return answered(
          Effect.sync(() => counters.every(({ count }, at) => count > before[at]! + 2) || undefined)
        )
      })
      const restarts = Effect.gen(function* () {
        for (const at of [0, 1, 0, 1, 0]) {
          yield* progress
          yield* Process.stop(gateways[at]!, "SIGTERM")
          gateways[at] = yield* start(ports[at]!)
        }
        isRunning = false
      })
      yield* Effect.all([restarts, Fiber.join(writers)], { concurrency: 2 })
      for (const { count, path, unknownCount } of counters) {
        const stored = Number((yield* Effect.promise(() => ask(`GET ${path}`))).body.value)
        expect(stored).toBeGreaterThanOrEqual(count)
        expect(stored).toBeLessThanOrEqual(count + unknownCount)
      }
    })
)

it.live(
  "a browser that authenticates with a short-lived ticket receives watch events through nginx without buffering",
  (context) =>
    Effect.gen(function* () {
      context.skip(missing !== undefined, missing)
      const node = yield* Process.serve(yield* Process.fresh)
      const at = ["--endpoint", node.address]
      const flags = [
        "--listen",
        "127.0.0.1:0",
        "--host-name",
        hostName,
        "--tickets-need-scope",
        "--json"
      ]
      const gateway = yield* Process.start(["http", ...at, ...flags])
      const { token, url } = JSON.parse(yield* gateway.firstLine) as { token: string; url: string }
      const ports = yield* proxied([
        `location / { proxy_pass ${url}; }`,
        `location / { proxy_set_header Host $host; proxy_pass ${url}; }`
      ])
      const [plain, named] = [urlOf(ports[0]!), urlOf(ports[1]!)]
      const authorization = `Bearer ${token}`
      const ask = (from: string, path: string, init: RequestInit = {}) =>
        Effect.promise(() => fetch(`${from}${path}`, { headers: { authorization }, ...init }))

      const issued = yield* ask(plain, "/v1/tickets", { method: "POST", body: '{"prefix":"a/"}' })
      const { seconds, ticket } = (yield* Effect.promise(() => issued.json())) as {
        seconds: number
        ticket: string
      }
      expect(seconds).toBe(60)
      const elsewhere = yield* ask(url, `/v1/keys/a?ticket=${ticket}`, { headers: {} })
      assert.strictEqual(elsewhere.status, 401, "a ticket is for watching alone")

      const page = yield* Browser.open({ width: 400, height: 300 })
      yield* Effect.promise(() => page.goto(`${plain}/openapi.json`))
      // The first event is a mark, which shows that the watch has started.
      yield* Effect.promise(() =>
        page.evaluate(
          (path) =>
            new Promise<void>((resolve) => {
              const source = new EventSource(path)
              const events: Array<string> = []
              Object.assign(globalThis, { told: events })
              source.addEventListener("mark", () => resolve())
              source.addEventListener("message", ({ data }) => events.push(data))
            }),
          `/v1/watch?prefix=a/&ticket=${ticket}`
        )
      )
      const put = { method: "PUT", body: '{"value":"x"}' }
      const headers = { authorization, "content-type": "application/json" }
      // The slash in the key may be escaped or not.
      for (const path of ["/v1/keys/a/b", "/v1/keys/a%2Fb"]) {
        assert.strictEqual((yield* ask(plain, path, { ...put, headers })).status, 200)
      }
      const events = yield* answered(
        Effect.promise(() =>
          page.evaluate(() => {
            const { told: events } = globalThis as unknown as { told: ReadonlyArray<string> }
            return events.length === 2
              ? events.map((data) => JSON.parse(data).changes[0].key)
              : undefined
          })
        )
      )
      expect(events).toEqual(["a/b", "a/b"])

      const statusOf = (host: string) => {
        const headerFlags = ["-H", `Host: ${host}`, "--oauth2-bearer", token]
        const line = [
          "-s",
          "-o",
          "/dev/null",
          "-w",
          "%{http_code}",
          ...headerFlags,
          `${named}/v1/keys/a/b`
        ]
        return spawnSync("curl", line, { encoding: "utf8" }).stdout
      }
      expect([hostName, "elsewhere.example"].map(statusOf)).toEqual(["200", "421"])
    })
)
