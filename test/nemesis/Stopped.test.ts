/** Tests how the nemesis compares the contents of nodes, both running and stopped. */
import * as Effect from "effect/Effect"
import { describe, expect, it } from "vitest"
import type { Revision } from "../../src/domain/Ids.ts"
import * as Healing from "./Healing.ts"
import * as Stopped from "./Stopped.ts"

const state = (nodeName: string, change: Partial<Stopped.State> = {}): Stopped.State => ({
  ...{ nodeName, appliedIndex: 90, sealsNames: false, rowCount: 30, digest: "d" },
  ...change
})
const ends = [{ nodeName: "n1", code: 0 }]
const good = { ends, states: [state("n1"), state("n2"), state("n3")] }

describe("the comparison of the stopped nodes after a fault-injection run", () => {
  it("reports nothing if the nodes exited with code 0 and have equal states", () => {
    expect(Stopped.findings(good)).toEqual([])
    expect(Stopped.undecided(good)).toEqual([])
  })

  it.each([70, null])("reports a node that did not exit cleanly: exit code %s", (code) => {
    expect(Stopped.findings({ ...good, ends: [...ends, { nodeName: "n2", code }] })).toEqual([
      `n2 was stopped, and exited with code ${code}`
    ])
  })

  it("reports different states at the same applied index", () => {
    const states = good.states.with(1, state("n2", { digest: "e", rowCount: 31 }))
    expect(Stopped.findings({ ends, states })).toEqual([
      "n2 and n1 hold different states at applied index 90 (31 and 30 rows)"
    ])
  })

  it("is undecided on different applied indexes, but still compares nodes at the same index", () => {
    const late = state("n1", { appliedIndex: 89, digest: "e" })
    const states = [late, state("n2"), state("n3", { digest: "f" })]
    expect(Stopped.undecided({ ends, states })).toEqual([
      "the nodes ended at the applied indexes 89, 90"
    ])
    expect(Stopped.findings({ ends, states })).toEqual([
      expect.stringContaining("n3 and n2 hold different states")
    ])
  })

  it("is undecided if there is no state to compare", () => {
    expect(Stopped.undecided({ ends, states: [] })).toHaveLength(1)
  })
})

describe("reading all keys of a node, to compare it with other nodes,", () => {
  const bytes = (text: string) => new TextEncoder().encode(text)
  const pageOf = (values: ReadonlyArray<string>) => (continuation: Uint8Array | undefined) => {
    const at = continuation?.[0] ?? 0
    const revision = (7 + at) as Revision
    const entries = [{ key: bytes(`k${at}`), value: bytes(values[at]!), revision }]
    const page = {
      entries: entries.map((entry) => ({ ...entry, createRevision: revision })),
      revision
    }
    const isLast = at === values.length - 1
    return Effect.succeed(isLast ? page : { ...page, continuation: Uint8Array.of(at + 1) })
  }
  const contentsOf = (values: ReadonlyArray<string>) =>
    Effect.runSync(Healing.allPages(pageOf(values)))

  it("fetches every page of the range read, and records the revision of each page", () => {
    expect(contentsOf(["a", "b", "c"]).revisions).toEqual([7, 8, 9])
    expect(contentsOf(["a", "b", "c"])).toEqual(contentsOf(["a", "b", "c"]))
  })

  it("gives different results for nodes that differ only on the last page of the range read", () => {
    expect(contentsOf(["a", "b", "c"]).text).not.toBe(contentsOf(["a", "b", "d"]).text)
  })
})
