/** The page of `sealog ui` in a browser, of clusters that are told to it: with keys alone, and on a phone. */
import { assert, beforeEach, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Queue from "effect/Queue"
import * as Stream from "effect/Stream"
import type { NodeView } from "../../../src/layers/http/ClusterView.ts"
import type { State } from "../../../src/layers/http/ClusterWatch.ts"
import * as UiServer from "../../../src/layers/http/UiServer.ts"
import * as Browser from "../../support/Browser.ts"

type Options = UiServer.Options<never>

const keyOf = (id: number, isActive = true) => ({
  ...{ id, isActive, ageEntries: 10 * id, purpose: id % 2 === 0 ? "raft" : "storage" }
})
const member = (name: string, more: object = {}) =>
  ({
    ...{ name, votes: true, isReachable: true, role: "Follower", term: 2, lag: 0, phase: 2 },
    ...{ freeBytes: 2 ** 40, keyCount: 12_345, keys: [keyOf(1), keyOf(2)] },
    ...more
  }) as unknown as NodeView
const state = (more: Partial<State> = {}): State => ({
  ...{
    clusterId: "c",
    phase: 2,
    cutover: undefined,
    attention: [],
    mayAdminister: true,
    hasOldInClear: false,
    completedSteps: [],
    areNamesSealed: undefined,
    isEncrypted: false,
    isUnfinished: false,
    isRewriting: false
  },
  nodes: [member("n1", { role: "Leader" }), member("n2"), member("n3")],
  samples: [{ atMillis: 0, writes: 1, readMillis: 1 }],
  ...more
})

/** A page, and how to tell it more. */
const opened = Effect.fnUntraced(function* (
  first: State,
  { client = {}, width = 1_000 }: { readonly client?: object; readonly width?: number } = {}
) {
  const told = yield* Queue.bounded<State>(16)
  yield* Queue.offer(told, first)
  const urls: Array<string> = []
  const watch = { states: Stream.fromQueue(told), hurry: Effect.void }
  yield* UiServer.serve({
    listen: { host: "127.0.0.1", port: 0 },
    client: client as Options["client"],
    watch: watch as unknown as Options["watch"],
    tell: (url) => Effect.sync(() => urls.push(url))
  })
  const page = yield* Browser.open({ width, height: 740 })
  yield* Effect.promise(async () => {
    await page.goto(urls[0]!)
    await page.getByText("leader", { exact: true }).waitFor()
  })
  const focused = () => page.evaluate<string>("document.activeElement.textContent")
  return { page, focused, tell: (next: State) => Queue.offer(told, next) }
})

describe("the web page", () => {
  beforeEach((context) => context.skip(Browser.missing !== undefined, Browser.missing))

  it.live(
    "keeps the keyboard focus on a button while the data updates, and moves it to the section's heading if the button disappears",
    () =>
      Effect.gen(function* () {
        const client = { transferLeadership: () => Effect.void }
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
        transferLeadership: () => Deferred.await(answer),
        rotateDek: () => Effect.fail({ _tag: "TooManyDeks", message: "there are too many" })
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
        await page.context().setOffline(true)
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
        const keys = Array.from({ length: 300 }, (_, at) => keyOf(at + 1, at > 297))
        const nodes = [member(name, { role: "Leader", keys }), member("n2", { keys })]
        const { page } = yield* opened(state({ nodes }), { width: 360 })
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
          assert.strictEqual(await page.locator("#keys tr").count(), 301)
        })
      }).pipe(Effect.scoped)
  )

  it.live(
    "offers encryption for a plaintext cluster but not for an encrypted one, and does not claim that data keys are missing when signed out",
    () =>
      Effect.gen(function* () {
        const nodes = [member("n1", { role: "Leader", phase: 0, keys: [] })]
        const { page, tell } = yield* opened(state({ areNamesSealed: false, nodes, phase: 0 }))
        const noKeys = page.getByText("no data keys until encryption is enabled")
        const button = page.getByRole("button", { name: "Encrypt everything…" })
        yield* Effect.promise(() => Promise.all([noKeys.waitFor(), button.waitFor()]))
        yield* tell(state({ areNamesSealed: true, isEncrypted: true }))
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

  it.live(
    "shows the running step of an encryption and any urgent problem, and offers to resume the encryption only if it stops unfinished",
    () =>
      Effect.gen(function* () {
        const advice = "run: sealog encryption enable"
        const stopped = state({
          attention: [{ isUrgent: true, what: "unfinished", do: advice, isOfEncryption: true }],
          completedSteps: ["storageEnvelope", "dryRun", "cutover"],
          isUnfinished: true
        })
        const progress = { step: "rewrite", isWorking: true, detail: "3 of about 9" } as const
        const { page, tell } = yield* opened({ ...stopped, progress })
        const expectPage = (health: string, rows: ReadonlyArray<string>, isAdvised: boolean) =>
          Effect.promise(async () => {
            await page.locator("#health", { hasText: health }).waitFor()
            const texts = await page.locator("#run-steps span").allTextContents()
            assert.deepStrictEqual(texts.slice(3), rows)
            assert.strictEqual(await page.getByText(advice).isVisible(), isAdvised)
            assert.strictEqual(await page.locator("#steps button").isVisible(), isAdvised)
          })
        const rewriting = ["running: 3 of about 9", "waiting", "waiting"]
        yield* expectPage("Encrypting, step 4 of 6: Seal existing values", rewriting, false)
        const attention = [...stopped.attention, { isUrgent: true, what: "damage", do: "repair" }]
        yield* tell({ ...stopped, attention, progress })
        yield* expectPage("Action needed", rewriting, false)
        const completedSteps = [...stopped.completedSteps, "rewrite" as const]
        yield* tell({ ...stopped, completedSteps, progress: { step: "scrub", isWorking: false } })
        yield* expectPage("Encrypting, step 5 of 6", ["done", "next", "waiting"], false)
        yield* tell(stopped)
        yield* expectPage("Action needed", ["not done", "not done", "not done"], true)
      }).pipe(Effect.scoped)
  )

  it.live(
    "says that a fully encrypted cluster has nothing left to do, and explains each duration that it shows",
    () =>
      Effect.gen(function* () {
        const cutover = {
          ...{ by: "n1", term: 2, ended: { end: "CutOver", barrierClosedMillis: 18 } },
          stepMillis: { gate: 44, registration: 25, drain: 1, append: 14, apply: 3 }
        } as State["cutover"]
        const { page } = yield* opened(
          state({
            completedSteps: ["storageEnvelope", "dryRun", "cutover", "rewrite", "scrub"],
            cutover,
            isEncrypted: true,
            nodes: [
              member("n1", { role: "Leader", areNamesSealed: true }),
              member("n2", { areNamesSealed: false })
            ]
          })
        )
        const text = yield* Effect.promise(() => page.locator("main").innerText())
        assert.include(text, "nothing left to do; to verify, run sealog encryption audit")
        assert.notInclude(text, "`")
        assert.deepStrictEqual(text.match(/values, log.*/g), ["values, log, names", "values, log"])
        assert.include(text, "This page's own test read 1.0 ms")
        assert.include(
          text,
          "in 87 ms; writes waited 18 ms of that, during drain, marker and apply"
        )
      }).pipe(Effect.scoped)
  )

  it.live("shows the age of its data when updates stop", () =>
    Effect.gen(function* () {
      const { page, tell } = yield* opened(state())
      yield* Effect.promise(() => page.getByText(/^last updated \d+ s ago$/).waitFor())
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
        const { page, tell } = yield* opened(silent)
        const text = yield* Effect.promise(() => page.locator("main").innerText())
        assert.match(text, /one member at a time\s+unknown/)
        assert.include(text, "Key names sealed on 1 of 2, the rest unknown")
        assert.match(text, /quota used\s+50 %/)
        assert.notMatch(text, /not done|Encrypt everything…/)
        yield* tell({
          ...silent,
          completedSteps: silent.completedSteps.slice(0, 3),
          isRewriting: true
        })
        yield* Effect.promise(() =>
          page.locator("#run-steps .running", { hasText: "existing values" }).waitFor()
        )
      }).pipe(Effect.scoped)
  )

  it.live(
    "shows an exception of its own script in its title, and recovers at the next update from the server",
    () =>
      Effect.gen(function* () {
        const { page, tell } = yield* opened(state())
        const exception = page.waitForEvent("pageerror")
        yield* tell(state({ completedSteps: undefined as never }))
        assert.strictEqual((yield* Effect.promise(() => exception)).name, "TypeError")
        assert.match(yield* Effect.promise(() => page.title()), /^This page has a bug.*TypeError/)
        yield* tell(state())
        yield* Effect.promise(() => page.getByText("All is well").waitFor())
      }).pipe(Effect.scoped)
  )
})
