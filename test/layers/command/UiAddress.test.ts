/** `sealog ui` prints an address through which a browser sees the cluster. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { servedNode } from "../../support/ServedNode.ts"

/** Signs in as the page does, and reads the state. */
async function statesAt({ href, origin }: URL): Promise<string> {
  const opened = await fetch(`${origin}/open`, {
    method: "POST",
    headers: { origin, "content-type": "application/json" },
    body: JSON.stringify({ token: href.split("/").at(-1) })
  })
  const { secret } = (await opened.json()) as { readonly secret: string }
  const states = await fetch(`${origin}/state`, { headers: { authorization: `Bearer ${secret}` } })
  return states.text()
}

it.live("`sealog ui` serves the state of the cluster at the address in its first line", () =>
  Effect.gen(function* () {
    const { lines } = yield* CommandInProcess.start([
      "ui",
      "--endpoint",
      (yield* servedNode).address
    ])
    const [line] = yield* lines(1)
    expect(line).toMatch(/^open http:/)
    const url = new URL(line!.slice("open ".length))
    expect(yield* Effect.promise(() => statesAt(url))).toContain('"n1"')
  })
)
