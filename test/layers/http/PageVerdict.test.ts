/** How the web page shows the audit's verdict. A stand-in for the document replaces the browser. */
import { afterAll, beforeAll, expect, it, vi } from "vitest"

class Element extends EventTarget {
  className = ""
  textContent = ""
  children: Array<Element> = []
  readonly dataset = {}
  readonly contains = () => false
  readonly append = (...children: Array<Element>) => this.children.push(...children)
  readonly replaceChildren = (...children: Array<Element>) => Object.assign(this, { children })

  get text(): string {
    return this.textContent + this.children.map(({ text }) => text).join("")
  }
}

const elements = new Map<string, Element>()
const at = (id: string): Element => elements.get(id) ?? elements.set(id, new Element()).get(id)!

beforeAll(() => {
  vi.stubGlobal("document", {
    getElementById: at,
    createElement: () => new Element(),
    createTextNode: (textContent: string) => Object.assign(new Element(), { textContent })
  })
})
afterAll(() => void vi.unstubAllGlobals())

/** Shows a run on a cluster that reports itself as encrypted. */
async function show(run: object | undefined): Promise<void> {
  const { showSteps } = await import("../../../src/layers/http/page/encryption.js")
  const completedSteps = ["storageEnvelope", "dryRun", "cutover", "rewrite", "scrub"]
  showSteps(run, { completedSteps, isEncrypted: true })
}

it("the page replaces a clean verdict with a later finding, even if the cluster reports itself as encrypted", async () => {
  const steps = [{ name: "audit", state: "done" }]
  await show({ steps, result: { isClean: true, text: "no plaintext", notes: [] } })
  expect(at("run-result")).toMatchObject({ className: "good", textContent: "no plaintext" })
  await show({ steps, result: { isClean: false, text: "not proven", notes: ["a stray file"] } })
  expect(at("run-result")).toMatchObject({ className: "bad", textContent: "not proven" })
  expect(at("run-notes").text).toBe("a stray file")
})

it("without an audit, the page shows no verdict and does not mark the audit as done", async () => {
  await show(undefined)
  expect(at("run-result").text).toBe("")
  expect(at("run-steps").children.at(-1)?.className).toBe("waiting")
})
