/** Runs the machine's Chromium in headless mode. */
import { existsSync } from "node:fs"
import * as Effect from "effect/Effect"
import { chromium, type Page } from "playwright-core"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"

const path = "/usr/bin/chromium"

/** The reason why this machine cannot open a page, or `undefined` if it can. */
export const missing = !existsSync(path)
  ? "there is no Chromium here; install chromium"
  : existsSync("/proc/self")
    ? undefined
    : "this Chromium does not start without /proc"

/** Opens a page in a fresh browser, which closes with the scope. */
export const open = Effect.fnUntraced(function* (size: { width: number; height: number }) {
  const browser = yield* Effect.acquireRelease(
    // Chromium's sandbox does not work for root, and CI runs as root.
    Effect.promise(() => chromium.launch({ executablePath: path, args: ["--no-sandbox"] })),
    (running) => Effect.promise(() => running.close())
  )
  return yield* Effect.promise(async () => {
    const context = await browser.newContext({ viewport: size, deviceScaleFactor: 2 })
    context.setDefaultTimeout(hangMillis)
    return context.newPage()
  })
})

/** The words that begin on one line of the page and end on another. */
export const brokenWordsOf = (page: Page): Promise<ReadonlyArray<string>> =>
  page.evaluate(`{
    const words = []
    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
    while (texts.nextNode()) {
      for (const { 0: word, index } of texts.currentNode.data.matchAll(/[a-z0-9]+/gi)) {
        const range = new Range()
        range.setStart(texts.currentNode, index)
        range.setEnd(texts.currentNode, index + word.length)
        if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) words.push(word)
      }
    }
    words
  }`)
