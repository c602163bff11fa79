/** In a real browser, the page of `sealog ui` states only what it knows now, of this cluster. */
import { assert, beforeEach, describe, it as test } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as Browser from "../support/Browser.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import { fresh, it } from "../support/DatabaseService.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const opened = Effect.fnUntraced(function* (...flags: ReadonlyArray<string>) {
  const [line] = yield* (yield* CommandInProcess.start(["ui", ...flags])).lines(1)
  const page = yield* Browser.open({ width: 1_100, height: 900 })
  yield* Effect.promise(() => page.goto(line!.slice("open ".length)))
  const press = (name: string) => page.getByRole("button", { name, exact: true }).click()
  return {
    shows: (selector: string, hasText: string | RegExp) =>
      Effect.promise(() => page.locator(selector, { hasText }).first().waitFor()),
    text: Effect.promise(() => page.locator("body").innerText()),
    press: (name: string, confirmation: string) =>
      Effect.promise(() => press(name).then(() => press(confirmation)))
  }
})

describe("the web page", () => {
  beforeEach((context) => context.skip(Browser.missing !== undefined, Browser.missing))

  test.live(
    "asks the other members if its only endpoint is down, and says so if all are down",
    () =>
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(3)
        const [first, ...others] = yield* Effect.tap(ProcessCluster.serveAll(all), Quiet.wait)
        const { press, shows, text } = yield* opened("--endpoint", first!.place.listen)
        yield* shows("#health", "Running")
        yield* Process.stop(first!, "SIGKILL")
        yield* shows("#attention", "n1 does not answer")
        yield* shows("article.leads", /n[23]/)
        yield* press("Audit every member…", "Audit")
        yield* shows("#run-notes", "n1: not audited")
        for (const node of others) yield* Process.stop(node, "SIGKILL")
        yield* shows("#health", "No answer")
        const page = yield* text
        assert.lengthOf(page.match(/no answer\s+last answer\s+\d+ \w+ ago/g) ?? [], 3)
        assert.notMatch(page, /leader|follower|…|plaintext/)
      })
  )

  it("on PostgreSQL, keeps its verdict through a takeover, but not for another cluster", function* () {
    const { addresses, holder, kek, server, standby, succeed } = yield* fresh
    const first = yield* holder(0, [...kek, "--begin-in-plaintext"])
    const second = yield* standby(1, kek)
    yield* succeed("kv", "put", "greeting", "hello")
    const { press, shows, text } = yield* opened("--endpoint", addresses.join())
    yield* press("Encrypt everything…", "I have a backup: encrypt")
    yield* shows("#run-result.good", "found no plaintext")
    assert.include(yield* text, "write-ahead log")

    yield* Process.stop(first, "SIGTERM")
    yield* second.serves
    yield* succeed("kv", "put", "second", "key")
    yield* shows("#members dd:first-of-type", /^2$/)
    yield* shows("#run-result.good", "found no plaintext")

    yield* Process.stop(second, "SIGTERM")
    yield* server.query("CREATE DATABASE other")
    const other = Object.assign(new URL(server.url), { pathname: "/other" })
    yield* holder(0, [...kek, "--begin-in-plaintext"], { SEALOG_DATABASE: other.href })
    yield* shows("#phases", "Values in plaintext")
    assert.notMatch(yield* text, /found no plaintext|done/)
  })
})
