/** The page of `sealog ui` in a browser, of clusters that are told to it: with keys alone, and on a phone. */
import { assert, beforeEach, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import type { ClusterView } from "../../../src/layers/http/ClusterView.ts"
import type { Reading } from "../../../src/layers/http/ClusterWatch.ts"
import * as UiServer from "../../../src/layers/http/UiServer.ts"
import * as Browser from "../../support/Browser.ts"
import { keyOf, member, readingOf as state, watchOf } from "../../support/PageReadings.ts"

/** A page, and how to tell it more. */
const opened = Effect.fnUntraced(function* (
  first: Reading,
  { client = {}, width = 1_000 }: { readonly client?: object; readonly width?: number } = {}
) {
  let current = first
  const urls: Array<string> = []
  yield* UiServer.serve({
    listen: { host: "127.0.0.1", port: 0 },
    watch: watchOf(() => current, client),
    tell: (url) => Effect.sync(() => urls.push(url))
  })
  const page = yield* Browser.open({ width, height: 740 })
  yield* Effect.promise(async () => {
    await page.goto(urls[0]!)
    await page.getByText("leader", { exact: true }).waitFor()
  })
  const focused = () => page.evaluate<string>("document.activeElement.textContent")
  const tell = (next: Reading) =>
    Effect.sync(() => {
      current = next
    })
  return { page, focused, tell }
})

describe("the web page", () => {
  beforeEach((context) => context.skip(Browser.missing !== undefined, Browser.missing))

  it.live(
    "keeps the keyboard focus on a button while the data updates, and moves it to the section's heading if the button disappears",
    () =>
      Effect.gen(function* () {
        const client = { LeaderTransfer: () => Effect.void }
        const { focused, page, tell } = yield* opened(state(), { client })
        yield* Effect.promise(() =>
          page.getByRole("button", { name: "Make leader…" }).last().focus()
        )
        yield* tell(state({ nodes: state().nodes.map((node) => ({ ...node, lag: 77 })) }))
        yield* Effect.promise(async () => {
          await page.getByText("77").first().waitFor()
          assert.strictEqual(await focused(), "Make leader…")
          await page.keyboard.press("Enter")
          await page.getByText("Hand over to n3").waitFor()
          await page.keyboard.press("Tab")
          assert.strictEqual(await focused(), "Hand over")
          await page.keyboard.press("Enter")
          await page.getByText("n3 is now the leader").waitFor()
          assert.strictEqual(await focused(), "Close")
        })
        yield* tell(
          state({ nodes: [member("n1"), member("n2"), member("n3", { role: "Leader" })] })
        )
        yield* Effect.promise(async () => {
          await page.locator("article.leads", { hasText: "n3" }).waitFor()
          await page.keyboard.press("Enter")
          await page.locator("#dialog").waitFor({ state: "hidden" })
          // The page moves it when the browser reports that the dialog is closed.
          await page.waitForFunction('document.activeElement.textContent === "Members"')
        })
      }).pipe(Effect.scoped)
  )

  it.live("never shows the result of one action in the dialog of another", () =>
    Effect.gen(function* () {
      const answer = yield* Deferred.make<void>()
      const client = {
        LeaderTransfer: () => Deferred.await(answer),
        RotateDek: () => Effect.fail({ _tag: "TooManyDeks", message: "there are too many" })
      }
      const { page } = yield* opened(state(), { client })
      const press = (name: string) =>
        page.getByRole("button", { name, exact: true }).first().click()
      const done = page.waitForResponse(/\/do$/)
      yield* Effect.promise(async () => {
        await press("Make leader…")
        await press("Hand over")
        await press("Close")
        await press("Rotate…")
      })
      yield* Deferred.succeed(answer, undefined)
      yield* Effect.promise(async () => {
        await (await done).finished()
        await press("Rotate")
        await page.getByText("there are too many").waitFor()
        await page.route(/\/do$/, (route) => route.abort())
        await press("Rotate")
        await page.getByText("The action may or may not have been done").waitFor()
      })
    }).pipe(Effect.scoped)
  )

  it.live(
    "fits a phone's screen despite long node names, and collapses a long list of data keys",
    () =>
      Effect.gen(function* () {
        const name = "n".repeat(64)
        const keys = Array.from({ length: 300 }, (_, at) => keyOf(at + 1, at < 2))
        const nodes = [member(name, { role: "Leader" }), member("n2")]
        const { page } = yield* opened(state({ keys, nodes }), { width: 360 })
        yield* Effect.promise(async () => {
          assert.isAtMost(await page.evaluate<number>("document.documentElement.scrollWidth"), 360)
          const leads = await page.getByText("leader", { exact: true }).boundingBox()
          assert.isAtMost(leads!.height, 30)
          const rotations = page.getByRole("button", { name: "Rotate…" })
          assert.strictEqual(await rotations.count(), 2)
          const { width, x } = (await rotations.first().boundingBox())!
          assert.isAtMost(x + width, 360)
          assert.strictEqual(await page.locator("#keys tr").count(), 9)
          await page.getByRole("button", { name: "Show all 300 keys" }).click()
          await page.locator("#keys tr").nth(300).waitFor()
        })
      }).pipe(Effect.scoped)
  )

  it.live(
    "offers encryption for a plaintext cluster but not for an encrypted one, and does not claim that data keys are missing when signed out",
    () =>
      Effect.gen(function* () {
        const nodes = [member("n1", { role: "Leader", phase: 0 })]
        const { page, tell } = yield* opened(
          state({ areNamesSealed: false, keys: [], nodes, phase: 0 })
        )
        const noKeys = page.getByText("no data keys until encryption is enabled")
        const button = page.getByRole("button", { name: "Encrypt everything…" })
        yield* Effect.promise(() => Promise.all([noKeys.waitFor(), button.waitFor()]))
        yield* tell(state({ areNamesSealed: true }))
        yield* Effect.promise(async () => {
          await page.getByText("Key names sealed ✓").waitFor()
          assert.isFalse(await button.isVisible())
          await page.evaluate("localStorage.clear()")
          await page.reload()
          await page.locator("#health.bad").waitFor()
          assert.isFalse(await noKeys.isVisible())
        })
      }).pipe(Effect.scoped)
  )

  it.live("says what each member has sealed, and explains each duration that it shows", () =>
    Effect.gen(function* () {
      const cutover = {
        ...{ by: "n1", term: 2, ended: { end: "CutOver", barrierClosedMillis: 18 } },
        stepMillis: { gate: 44, registration: 25, drain: 1, append: 14, apply: 3 }
      } as ClusterView["cutover"]
      const { page } = yield* opened(
        state({
          completedSteps: ["storageEnvelope", "dryRun", "cutover", "rewrite", "scrub"],
          cutover,
          nodes: [
            member("n1", { role: "Leader", areNamesSealed: true }),
            member("n2", { areNamesSealed: false })
          ]
        })
      )
      const text = yield* Effect.promise(() => page.locator("main").innerText())
      assert.notInclude(text, "`")
      assert.deepStrictEqual(text.match(/values, log.*/g), ["values, log, names", "values, log"])
      assert.include(text, "This page's own test read 1.0 ms")
      assert.include(text, "in 87 ms; writes waited 18 ms of that, during drain, marker and apply")
    }).pipe(Effect.scoped)
  )

  it.live("runs an action while six tabs are open, and claims nothing in a hidden tab", () =>
    Effect.gen(function* () {
      const client = { RotateDek: () => Effect.succeed({ keyId: 3, replacedKeyId: 1 }) }
      const { page } = yield* opened(state(), { client })
      yield* Effect.promise(async () => {
        for (let count = 1; count < 6; count++) {
          const tab = await page.context().newPage()
          await tab.goto(page.url())
          await tab.getByText("All is well").waitFor()
        }
        await page.getByRole("button", { name: "Rotate…" }).first().click()
        await page.getByRole("button", { name: "Rotate", exact: true }).click()
        await page.getByText("Key 3 is active").waitFor()
        // A headless browser hides no tab.
        const hide = (isHidden: boolean) =>
          page.evaluate(`{
            Object.defineProperty(document, "hidden", { value: ${isHidden}, configurable: true })
            document.dispatchEvent(new Event("visibilitychange"))
          }`)
        await hide(true)
        await page.getByText("Paused").waitFor()
        await hide(false)
        await page.getByText("All is well").waitFor()
      })
    })
  )

  it.live("lets nobody confirm an action while the cluster's state is unknown", () =>
    Effect.gen(function* () {
      const { page, tell } = yield* opened(state())
      yield* Effect.promise(() => page.getByRole("button", { name: "Rotate…" }).first().click())
      const nodes = [member("n1", { lag: undefined }), member("n2", { isReachable: undefined })]
      yield* tell({ ...state({ nodes }), headline: "Partly unknown", mayAdminister: false })
      yield* Effect.promise(async () => {
        await page.getByText("Partly unknown").waitFor()
        assert.isTrue(await page.locator("#dialog-go").isDisabled())
        const cards = await page.locator("#members").innerText()
        assert.match(cards, /n2\s+unknown/)
        assert.notMatch(cards, /no answer|entries behind/)
      })
      yield* tell(state())
      yield* Effect.promise(() => page.locator("#dialog-go:enabled").waitFor())
    })
  )

  it.live("offers only the audit without a majority, also in a dialog that is open", () =>
    Effect.gen(function* () {
      const { page, tell } = yield* opened(state({ phase: 1 }))
      const press = (name: string) =>
        page.getByRole("button", { name, exact: true }).first().click()
      yield* Effect.promise(() => press("Rotate…"))
      const away = ["n3", "n4", "n5"].map((name) => member(name, { isReachable: false }))
      const nodes = [member("n1", { role: "Leader" }), member("n2"), ...away]
      yield* tell(state({ nodes, phase: 1 }))
      yield* Effect.promise(async () => {
        await page.locator("article.away").first().waitFor()
        assert.deepStrictEqual(await page.locator("main button:visible").allInnerTexts(), [
          "Audit every member…"
        ])
        assert.isTrue(await page.locator("#dialog-go").isDisabled())
        await press("Close")
        await press("Audit every member…")
        await press("Audit")
        await page.locator("#dialog").waitFor({ state: "hidden" })
      })
    })
  )

  it.live("draws the rate of writes and the latency of reads", () =>
    Effect.gen(function* () {
      const samples = [{ atMillis: 0, writes: 1_234, readMillis: 2.5 }]
      const { page } = yield* opened({ ...state(), samples })
      yield* Effect.promise(async () => {
        await page.locator("#writes-now", { hasText: "1,234" }).waitFor()
        assert.strictEqual(await page.locator("#reads-now").textContent(), "2.5 ms")
        // The newest sample is at the right edge, and the peak at the top.
        assert.match((await page.locator("#writes path").getAttribute("d"))!, /^M600\.0 6\.0/)
      })
    }).pipe(Effect.scoped)
  )

  it.live("shows the age of its data when updates stop", () =>
    Effect.gen(function* () {
      const { page, tell } = yield* opened({ ...state(), nowMillis: 61_000 })
      yield* Effect.promise(() => page.getByText("last answer 61 s ago").waitFor())
      yield* tell(state())
      yield* Effect.promise(() =>
        page.locator("#age").filter({ hasText: /^$/ }).waitFor({ state: "attached" })
      )
    }).pipe(Effect.scoped)
  )

  it.live(
    "shows the scrub step as unknown, and hides the button that starts encryption, while a member does not answer",
    () =>
      Effect.gen(function* () {
        const leader = member("n1", { role: "Leader", areNamesSealed: true, quotaShare: 0.5 })
        const silent = state({
          completedSteps: ["storageEnvelope", "dryRun", "cutover", "rewrite"],
          nodes: [leader, member("n2", { isReachable: false })]
        })
        const { page } = yield* opened(silent)
        const text = yield* Effect.promise(() => page.locator("main").innerText())
        assert.match(text, /one member at a time\s+unknown: no answer from n2/)
        assert.include(text, "Key names sealed on 1 of 2, the rest unknown")
        assert.match(text, /quota used\s+50 %/)
        assert.notMatch(text, /not done|Encrypt everything…/)
      }).pipe(Effect.scoped)
  )

  it.live(
    "shows an exception of its own script in its title, and recovers at the next update from the server",
    () =>
      Effect.gen(function* () {
        const { page, tell } = yield* opened(state())
        const exception = page.waitForEvent("pageerror")
        yield* tell({ ...state(), steps: undefined as never })
        assert.strictEqual((yield* Effect.promise(() => exception)).name, "TypeError")
        assert.match(yield* Effect.promise(() => page.title()), /^This page has a bug/)
        yield* tell(state())
        yield* Effect.promise(() => page.getByText("All is well").waitFor())
      }).pipe(Effect.scoped)
  )
})
