/** `sealog http`: curl prints what docs/operate/http.md shows, and a request without a token is refused. */
import { spawnSync } from "node:child_process"
import { chmodSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as SharedNode from "../support/SharedNode.ts"
import * as SkippingClock from "../support/SkippingClock.ts"

const page = readFileSync(join(import.meta.dirname, "../../docs/operate/http.md"), "utf8")
/** Each documented command, with its expected output. */
const examples = [...page.matchAll(/^```console\n(.*?)^```$/gms)]
  .flatMap(([, block]) => block!.split(/^\$ /m).slice(1))
  .map((text) => {
    const [command, ...printed] = text.trimEnd().split("\n")
    return { command: command!, printed }
  })

const token = "a-token-of-the-shop-that-writes"
const reading = "a-token-of-a-report-that-reads"

interface OpenApi {
  readonly paths: Record<string, Record<string, { readonly responses: object } | undefined>>
}

/** Starts a node and its gateway. */
const serve = Effect.fnUntraced(function* (
  start: typeof Process.start | typeof CommandInProcess.start
) {
  const directory = yield* Process.temporaryDirectory
  const node = yield* Process.serve({ directory: join(directory, "data"), nodeName: "a" })
  const tokens = join(directory, "tokens")
  // Write the file as Windows does, with a byte order mark and CRLF.
  writeFileSync(tokens, `\uFEFF# callers\r\nshop ${token}\r\n\r\nreport ${reading} read\r\n`)
  chmodSync(tokens, 0o600)
  const at = ["--endpoint", node.address, "--listen", "127.0.0.1:0"]
  const gateway = yield* start(["http", ...at, "--tokens", tokens, "--json"])
  const [line] = yield* gateway.lines(1)
  const { url } = JSON.parse(line!) as { readonly url: string }
  const ask = (path: string, init: RequestInit = {}, shownToken = token) =>
    Effect.promise(async () => {
      const headers = { authorization: `Bearer ${shownToken}`, "content-type": "application/json" }
      const answer = await fetch(`${url}${path}`, { headers, ...init })
      return { status: answer.status, body: (await answer.json()) as Record<string, unknown> }
    })
  return { node, url, ask, tokens, at }
})

const served = serve(Process.start)

/** The first key precedes every watch, so revision 0 is compacted whichever test watches first. */
const sharedGateway = SharedNode.make(
  Effect.tap(served, ({ ask }) => ask("/v1/keys/first", { method: "PUT", body: '{"value":"x"}' }))
)

describe("sealog http", () => {
  it.live("answers the manual's curl examples as printed", () =>
    Effect.gen(function* () {
      // The page shows the revisions of an empty store, so this test starts its own node.
      const { url } = yield* served
      expect(examples).toHaveLength(10)
      const env = { ...process.env, URL: `${url}/v1`, TOKEN: token }
      /** Carries shell variables over from one command to the next. */
      let variables = ""
      for (const { command, printed } of examples) {
        const line = command.replace("curl", "curl -s")
        const { stdout } = spawnSync("sh", ["-c", `${variables}${line}; echo "|$LEASE"`], {
          env,
          encoding: "utf8"
        })
        const [output, lease] = stdout.trimEnd().split("|")
        variables = `LEASE=${lease}; `
        assert.deepStrictEqual(output!.split("\n").filter(Boolean), printed, command)
      }
    }).pipe(Effect.scoped)
  )

  it.live("refuses a wrong token, and lets a read-only token read but not write", () =>
    Effect.gen(function* () {
      const { ask, prefix } = yield* sharedGateway
      const put = { method: "PUT", body: JSON.stringify({ value: "x" }) }
      const wrong = yield* ask(`/v1/keys/${prefix}a`, put, token.slice(0, -1))
      assert.deepStrictEqual([wrong.status, wrong.body.error], [401, "NoToken"])
      const refused = yield* ask(`/v1/keys/${prefix}a`, put, reading)
      assert.deepStrictEqual([refused.status, refused.body.error], [403, "AccessDenied"])
      const missing = yield* ask(`/v1/keys/${prefix}a`, {}, reading)
      assert.deepStrictEqual([missing.status, missing.body.error], [404, "NotFound"])
    }).pipe(Effect.scoped)
  )

  it.live("streams changes, and resumes after Last-Event-ID", () =>
    Effect.gen(function* () {
      const { ask, prefix, url } = yield* sharedGateway
      /** Yields the events of a watch, with `last` as its `Last-Event-ID` header. */
      const watch = async function* (last?: string) {
        const headers = {
          authorization: `Bearer ${reading}`,
          ...(last && { "last-event-id": last })
        }
        const { body } = await fetch(`${url}/v1/watch?prefix=${prefix}color/`, { headers })
        let text = ""
        for await (const piece of body!.pipeThrough(new TextDecoderStream())) {
          text += piece
          const events = text.split("\n\n")
          text = events.pop()!
          for (const event of events) {
            const [, id, data] = /^id: (\d+)\ndata: (.*)$/s.exec(event) ?? []
            if (id !== undefined) yield { id, changes: JSON.parse(data!).changes }
          }
        }
      }
      const put = (value: string) =>
        ask(`/v1/keys/${prefix}color%2Fdoor`, { method: "PUT", body: JSON.stringify({ value }) })
      const first = yield* Effect.promise(async () => {
        let firstEvent: Awaited<ReturnType<ReturnType<typeof watch>["next"]>> | undefined
        const next = watch().next()
        next.then((event) => {
          firstEvent = event
        })
        // The watch starts asynchronously, so keep writing until it reports a change.
        while (firstEvent === undefined) await Effect.runPromise(put("red"))
        return firstEvent.value!
      })
      assert.include(first.changes[0], { change: "put", key: `${prefix}color/door`, value: "red" })
      yield* put("blue")
      const second = yield* Effect.promise(async () => (await watch(first.id).next()).value!)
      assert.strictEqual(Number(second.id), Number(first.id) + 1)
    }).pipe(Effect.scoped)
  )

  it.live(
    "answers 410 to a watch from a compacted revision, and starts a new watch with a `mark` event that carries the revision",
    () =>
      Effect.gen(function* () {
        const { ask, prefix, url } = yield* sharedGateway
        const headers = { authorization: `Bearer ${reading}` }
        // The node keeps changes only from the first watch on, not from before it.
        yield* ask(`/v1/keys/${prefix}early`, {
          method: "PUT",
          body: JSON.stringify({ value: "x" })
        })
        const { body } = yield* Effect.promise(() =>
          fetch(`${url}/v1/watch?key=${prefix}seldom`, { headers })
        )
        const events = body!.pipeThrough(new TextDecoderStream())[Symbol.asyncIterator]()
        const first = yield* Effect.promise(() => events.next())
        const [, id] = /^id: (\d+)\nevent: mark\ndata: {"revision":\d+,"changes":\[\]}\n\n$/.exec(
          first.value!
        )!
        yield* Effect.promise(() => events.return!())
        const late = yield* ask("/v1/watch", { headers: { ...headers, "last-event-id": "0" } })
        assert.deepStrictEqual([late.status, late.body.error], [410, "Compacted"])
        assert.isAbove(Number(id), 0)
      }).pipe(Effect.scoped)
  )

  it.live("deletes a lease's keys when it is revoked, and answers 404 to a later renewal", () =>
    Effect.gen(function* () {
      const { ask, prefix } = yield* sharedGateway
      const { body } = yield* ask("/v1/leases", { method: "POST", body: '{"seconds":600}' })
      const value = JSON.stringify({ value: "x", lease: body.id })
      assert.strictEqual(
        (yield* ask(`/v1/keys/${prefix}k`, { method: "PUT", body: value })).status,
        200
      )
      const renewal = yield* ask(`/v1/leases/${body.id}/keep`, { method: "POST" })
      assert.deepStrictEqual(renewal.body, { seconds: 600 })
      const revoked = yield* ask(`/v1/leases/${body.id}`, { method: "DELETE" })
      assert.deepStrictEqual(revoked.body, { revoked: true })
      assert.strictEqual((yield* ask(`/v1/keys/${prefix}k`)).status, 404)
      const late = yield* ask(`/v1/leases/${body.id}/keep`, { method: "POST" })
      assert.deepStrictEqual([late.status, late.body.error], [404, "LeaseUnknown"])
    }).pipe(Effect.scoped)
  )

  it.live("gives a lock to one lease at a time, and says who has it", () =>
    Effect.gen(function* () {
      const { ask, prefix, url } = yield* sharedGateway
      // Revoke each lease at the end. If it expired later, it would use up a revision in another test.
      const grantLease = Effect.acquireRelease(
        Effect.map(
          ask("/v1/leases", { method: "POST", body: '{"seconds":2}' }),
          ({ body }) => body.id
        ),
        (id) => ask(`/v1/leases/${id}`, { method: "DELETE" })
      )
      const lockPath = `/v1/locks/${encodeURIComponent(`${prefix}of/all`)}`
      const takeLock = (lease: unknown) =>
        ask(lockPath, { method: "POST", body: JSON.stringify({ lease, value: "x" }) })
      assert.strictEqual((yield* ask(lockPath)).status, 404)
      const first = yield* grantLease
      const { body, status } = yield* takeLock(first)
      assert.deepStrictEqual([status, Object.keys(body)], [200, ["fencing"]])
      const holder = yield* ask(lockPath, {}, reading)
      assert.include(holder.body, { value: "x", fencing: body.fencing })

      const renew = ask(`/v1/leases/${first}/keep`, { method: "POST" })
      yield* Effect.forkScoped(Effect.forever(Effect.andThen(renew, Effect.sleep(200))))
      const held = yield* takeLock(yield* grantLease)
      assert.deepStrictEqual([held.status, held.body.error], [409, "LockHeld"])
      assert.match(String(held.body.message), /ask again with the same lease/)
      const unknown = yield* takeLock("0".repeat(32))
      assert.deepStrictEqual([unknown.status, unknown.body.error], [404, "LeaseUnknown"])
      const denied = yield* ask("/v1/locks/a", { method: "POST", body: "{}" }, reading)
      assert.strictEqual(denied.status, 403)
      const described = yield* Effect.promise(async () =>
        (await fetch(`${url}/openapi.json`)).json()
      )
      const { delete: release, get, post } = (described as OpenApi).paths["/v1/locks/{name}"]!
      assert.isTrue(release !== undefined && get !== undefined)
      assert.containsAllKeys(post!.responses, ["200", "400", "404", "409", "503", "504"])
    }).pipe(Effect.scoped)
  )
})

describe("sealog http, in front of a node that no other test uses", () => {
  it.live("accepts binary keys and values, and refuses a bad body without quoting it", () =>
    Effect.gen(function* () {
      const { ask } = yield* served
      const put = (body: string, path = "/v1/keys/AP8%3D?base64=true") =>
        ask(path, { method: "PUT", body })
      assert.strictEqual((yield* put('{"valueBase64":"/wA="}')).status, 200)
      const { body } = yield* ask("/v1/keys")
      assert.deepStrictEqual(body.entries, [
        { keyBase64: "AP8=", valueBase64: "/wA=", revision: 1, createRevision: 1 }
      ])
      for (const badBody of [
        "{",
        '{"secret":"s3cret"}',
        '{"value":1}',
        "{}",
        '{"value":"\\ud800"}'
      ]) {
        const answer = yield* put(badBody)
        assert.strictEqual(answer.status, 400, badBody)
        assert.notInclude(JSON.stringify(answer.body), "s3cret")
      }
      const tooLarge = yield* put(JSON.stringify({ value: "x".repeat(1_100_000) }), "/v1/keys/k")
      assert.deepStrictEqual([tooLarge.status, tooLarge.body.error], [400, "ValueTooLarge"])
    }).pipe(Effect.scoped)
  )

  it.live("answers 503 while its node is down, and listens only on loopback", () =>
    Effect.gen(function* () {
      const { services, skip } = SkippingClock.make()
      const { ask, at, node, tokens } = yield* serve((line) =>
        CommandInProcess.start(line, { services })
      )
      const beyond = ["http", ...at.slice(0, 2), "--listen", "0.0.0.0:0", "--tokens", tokens]
      Process.assertRefused(yield* Process.sealog(...beyond), /use a TLS proxy for remote clients/)
      assert.strictEqual((yield* ask("/v1/health")).status, 200)
      yield* Process.stop(node, "SIGKILL")
      yield* skip(1_000).pipe(Effect.delay(50), Effect.forever, Effect.forkScoped)
      const { status } = yield* ask("/v1/keys/a")
      assert.strictEqual(status, 503)
      // The gateway reuses the result of a probe for a moment.
      const { body } = yield* Effect.repeat(ask("/v1/health"), {
        until: (reply) => reply.status !== 200
      })
      assert.strictEqual(body.error, "Unhealthy")
    }).pipe(Effect.scoped)
  )
})
