/**
 * `sealog ui` in a real browser: a newcomer starts three nodes and opens the page; and somebody seals a
 * cluster that is written to, and sees it happen while a node is killed. With `PICTURE=FILE`, the test of the
 * README's commands leaves the picture of the README.
 */
import { execFile, execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { join } from "node:path"
import { createInterface } from "node:readline"
import { promisify } from "node:util"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import type * as Endpoint from "../../src/domain/Endpoint.ts"
import * as EncryptionAudit from "../../src/layers/procedures/EncryptionAudit.ts"
import * as Browser from "../support/Browser.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import * as Process from "../support/ProcessSealog.ts"

/** `npm start`, and the addresses of the page that it prints, one for each browser. */
const started = Effect.fnUntraced(function* (environment: Readonly<Record<string, string>> = {}) {
  const directory = yield* Process.temporaryDirectory
  // `npm start` derives its ports from the first, so they must not span two blocks.
  const [port] = yield* Effect.repeat(keptPorts(30), {
    until: (ports) => ports.every((each, at) => each === ports[0]! + at)
  })
  const program = BuiltPrograms.pathOf("scripts/start.ts")
  const given = [program, "--port", String(port), "--data-dir", directory]
  const running = yield* Effect.acquireRelease(
    Effect.sync(() =>
      spawn(process.execPath, given, {
        stdio: ["ignore", "pipe", "inherit"],
        env: { ...process.env, ...environment }
      })
    ),
    (child) =>
      Effect.callback<void>((resume) => {
        if ((child.exitCode ?? child.signalCode) !== null) return resume(Effect.void)
        child.once("exit", () => resume(Effect.void))
        child.kill("SIGINT")
      })
  )
  const lines = createInterface(running.stdout)[Symbol.asyncIterator]()
  const ended = once(running, "exit")
  const address = Effect.promise(async () => {
    for (let output = ""; ; ) {
      const { done, value } = await lines.next()
      if (done) {
        const [code, signal] = await ended
        throw new Error(`npm start ended with ${signal ?? code}, and printed no address:${output}`)
      }
      output += `\n${value}`
      const [found] = /http:\S+\/open\/\S+/.exec(value ?? "") ?? []
      if (found !== undefined) return found
    }
  })
  const endpoints = [0, 1, 2].map(
    (at): Endpoint.Endpoint => ({ host: "127.0.0.1", port: port! + at })
  )
  return {
    address,
    endpoint: `127.0.0.1:${port}`,
    /** Once they serve. */
    connect: Effect.suspend(() => PlainClient.connect(endpoints)),
    kill: (name: string) =>
      Effect.sync(() => {
        const of = ["-P", String(running.pid), "-f", "--", `--data-dir ${join(directory, name)} `]
        process.kill(Number(execFileSync("pgrep", of, { encoding: "utf8" })), "SIGKILL")
      })
  }
})

describe("sealog ui", () => {
  it.live(
    "shows that a new cluster is healthy, that its values and log are sealed, and goes on after the first `access add`",
    (context) =>
      Effect.gen(function* () {
        context.skip(Browser.missing !== undefined, Browser.missing)
        const { address, connect, endpoint } = yield* started()
        const page = yield* Browser.open({ width: 1_100, height: 930 })
        const url = yield* address
        const client = yield* connect
        yield* client.put("greeting", "hello")
        yield* Effect.promise(async () => {
          await page.goto(url)
          await page.getByText("Values sealed").waitFor()
          await page.getByText("Log sealed").waitFor()
          await page.getByText("All is well").waitFor()
        })
        const file = join(yield* Process.temporaryDirectory, "admin")
        yield* Process.succeed(
          "access",
          "add",
          "a",
          "--role",
          "admin",
          "--out",
          file,
          "--endpoint",
          endpoint
        )
        yield* Process.succeed("kv", "put", "second", "key", "--access", file)
        yield* Effect.promise(() =>
          page.locator("#members dd:first-of-type", { hasText: /^2$/ }).first().waitFor()
        )
      }).pipe(Effect.scoped)
  )

  it.live(
    "lets the operator encrypt the values and the log step by step, shows each result, and reports a killed node",
    (context) =>
      Effect.gen(function* () {
        context.skip(Browser.missing !== undefined, Browser.missing)
        const { address, connect, kill } = yield* started({ SEALOG_BEGIN_IN_PLAINTEXT: "true" })
        const page = yield* Browser.open({ width: 1_100, height: 1_000 })
        const faults: Array<string> = []
        page.on("pageerror", (error) => faults.push(String(error)))
        page.on("request", (request) => {
          if (!/^(http:\/\/127\.0\.0\.1:|data:)/.test(request.url())) faults.push(request.url())
        })
        const name = '<img src=x onerror="document.title=1">'
        const url = yield* address
        const client = yield* connect
        const writing = Effect.forever(
          Effect.ignore(client.put(name, Buffer.from(name))).pipe(Effect.andThen(Effect.sleep(5)))
        )
        yield* Effect.forkScoped(writing)

        yield* Effect.promise(() => page.goto(url))
        const press = (name: string) => page.getByRole("button", { name, exact: true }).click()
        const result = page.locator("#dialog-result")
        yield* Effect.promise(async () => {
          await page.getByText("Values are stored in plaintext").waitFor()
          await press("Seal values…")
          await press("Seal values")
          await result.getByText(/^Values written after index \d+ are sealed$/).waitFor()
          await press("Close")
          await press("Seal the log…")
          await page.getByText("n3: can take part").waitFor()
          await press("Seal the log")
          await result
            .getByText(/^The log is sealed above index \d+; writes waited \d+ ms$/)
            .waitFor()
        })
        yield* kill("n3")
        yield* Effect.promise(async () => {
          await press("Close")
          await page.getByText(/n3 does not answer/).waitFor()
          await page.getByText(/completed the cutover in .* ms; writes waited/).waitFor()
          await page.getByText(/^marker: replicated to a majority/).waitFor()
          await page.getByText("Values sealed (new writes only)").waitFor()
          await page.getByText("older values may still be in plaintext").waitFor()
        })
        // Nothing is sealed before the members have copied their files.
        yield* client.call("RewriteByCopy")
        yield* Effect.promise(async () => {
          await page.getByText("Values sealed (rewrite unfinished)").waitFor()
          await page.getByText("the files of n1 may still hold plaintext").waitFor()
        })
        assert.deepStrictEqual(faults, [])
      }).pipe(Effect.scoped)
  )

  it.live("encrypts everything with one button, and reports what the audit found", (context) =>
    Effect.gen(function* () {
      context.skip(Browser.missing !== undefined, Browser.missing)
      const { address, connect } = yield* started({ SEALOG_BEGIN_IN_PLAINTEXT: "true" })
      const page = yield* Browser.open({ width: 1_100, height: 880 })
      const url = yield* address
      const client = yield* connect
      yield* client.put("greeting", "written in plaintext")
      const writing = Effect.delay(Effect.ignore(client.put("visits", "many")), 5)
      yield* Effect.forkScoped(Effect.forever(writing))
      yield* Effect.promise(async () => {
        await page.goto(url)
        await page.getByRole("button", { name: "Encrypt everything…" }).click()
        await page.getByRole("button", { name: "I have a backup: encrypt" }).click()
        await page.locator("#run-result:not(:empty)").waitFor()
        assert.match(
          await page.locator("#run").innerText(),
          /found no plaintext on n\d, n\d, n\d\./
        )
        await page.getByText("All is well").waitFor()
        await page.getByText("Key names sealed ✓").waitFor()
        await page.getByRole("button", { name: "Encrypt everything…" }).waitFor({ state: "hidden" })
      })
      assert.isTrue(EncryptionAudit.isClean(yield* client.call("ClusterAudit")))
    }).pipe(Effect.scoped)
  )

  it.live(
    "shows the steps that `encryption enable` completed on the command line, but shows no audit result",
    (context) =>
      Effect.gen(function* () {
        context.skip(Browser.missing !== undefined, Browser.missing)
        const { address, connect, endpoint } = yield* started({ SEALOG_BEGIN_IN_PLAINTEXT: "true" })
        const page = yield* Browser.open({ width: 1_100, height: 880 })
        const url = yield* address
        yield* (yield* connect).put("greeting", "hello, world")
        yield* Effect.promise(async () => {
          await page.goto(url)
          await page.getByText("Log in plaintext").waitFor()
          assert.isFalse(await page.locator("#run").isVisible())
          const line = ["encryption", "enable", "--yes", "--endpoint", endpoint]
          await promisify(execFile)(process.execPath, [
            BuiltPrograms.pathOf("src/main.ts"),
            ...line
          ])
          await page.locator("#run-steps .done", { hasText: "scrub old files" }).waitFor()
          await page.getByText("All is well").waitFor()
          await page.getByRole("button", { name: "Audit every member…" }).waitFor()
          assert.strictEqual(await page.getByText("values, log, names").count(), 3)
          assert.strictEqual(await page.locator("#run-steps .done").count(), 5)
          assert.notMatch(await page.locator("#run").innerText(), /no plaintext|clean/)
          const picture = process.env.PICTURE
          if (picture !== undefined) await page.screenshot({ path: picture, fullPage: true })
        })
      }).pipe(Effect.scoped)
  )

  it.live(
    "fits a phone screen, admits one browser per link, and refuses requests from another origin",
    (context) =>
      Effect.gen(function* () {
        context.skip(Browser.missing !== undefined, Browser.missing)
        const { address } = yield* started()
        const page = yield* Browser.open({ width: 360, height: 740 })
        const url = yield* address
        yield* Effect.promise(async () => {
          await page.goto(url)
          await page.getByText("leader", { exact: true }).waitFor()
          const width = await page.evaluate("document.documentElement.scrollWidth")
          assert.isAtMost(width as number, 360)
          await page.getByRole("button", { name: "Make leader…" }).first().click()
          await page.getByRole("button", { name: "Hand over" }).click()
          await page
            .locator("#dialog-result")
            .getByText(/^n\d is now the leader$/)
            .waitFor()
          const { origin } = new URL(url)
          const post = (path: string, body: object, from = origin, authorization = "") =>
            fetch(`${origin}${path}`, {
              method: "POST",
              headers: { authorization, origin: from, "content-type": "application/json" },
              body: JSON.stringify(body)
            })
          // The address was for one browser.
          const again = await post("/open", { token: url.split("/").at(-1) })
          assert.deepStrictEqual(
            [again.status, (await fetch(`${origin}/state`)).status],
            [403, 403]
          )
          assert.deepStrictEqual(await page.context().cookies(), [])
          const secret = await page.evaluate<string>("localStorage.getItem('sealog')")
          const asked = (from: string) =>
            post("/do", { _tag: "Rehearse" }, from, `Bearer ${secret}`)
          assert.strictEqual((await asked("http://evil.example")).status, 403)
          assert.notStrictEqual((await asked(origin)).status, 403)
        })
        const second = yield* Browser.open({ width: 800, height: 600 })
        const next = yield* address
        yield* Effect.promise(async () => {
          await second.goto(next)
          await second.getByText("Members").first().waitFor()
        })
      }).pipe(Effect.scoped)
  )
})
