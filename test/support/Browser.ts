/** Chromium of the machine, without a window, as somebody would use it. */
import { existsSync } from "node:fs"
import * as Effect from "effect/Effect"
import { chromium } from "playwright-core"
import { hangMillis } from "../processes/HangGuard.ts"

const path = "/usr/bin/chromium"

/** Why no page can be opened here. */
export const missing = existsSync(path) ? undefined : "there is no Chromium here; install chromium"

/** A page of a browser that knows nothing yet; closed with the scope. */
export const open = Effect.fnUntraced(function* (size: { width: number; height: number }) {
  const browser = yield* Effect.acquireRelease(
    // Its own sandbox does not run as root, which CI is.
    Effect.promise(() => chromium.launch({ executablePath: path, args: ["--no-sandbox"] })),
    (running) => Effect.promise(() => running.close())
  )
  return yield* Effect.promise(async () => {
    const context = await browser.newContext({ viewport: size, deviceScaleFactor: 2 })
    const page = await context.newPage()
    page.setDefaultTimeout(hangMillis)
    return page
  })
})
