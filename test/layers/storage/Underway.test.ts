/** SPEC §26: the files that mark unfinished work in an LMDB environment. */
import { readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Underway from "../../../src/layers/storage/Underway.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const works: ReadonlyArray<Underway.Work> = ["node", "opening", "scan", "staging"]

it.live.each(works)("the work `%s` alone is marked, from its beginning to its end", (work) =>
  Effect.map(temporaryDirectory, (path) => {
    Underway.begin(path, work)
    expect(works.filter((each) => Underway.has(path, each))).toEqual([work])
    const [name] = readdirSync(path)
    expect(name).toMatch(/\.unfinished$/)
    expect(Underway.keptNames.includes(name!)).toBe(work !== "staging")
    expect(Underway.nodesIn(path)).toHaveLength(work === "node" ? 1 : 0)
    Underway.end(path, work)
    expect(readdirSync(path)).toEqual([])
  })
)

it.live("the mark of another process's node is listed, and outlasts the end of this node", () =>
  Effect.map(temporaryDirectory, (path) => {
    writeFileSync(join(path, "node-other.unfinished"), "")
    Underway.end(path, "node")
    expect([Underway.has(path, "node"), Underway.nodesIn(path)]).toEqual([false, ["other"]])
  })
)

it.live("work goes on without a mark if the file cannot be created", () =>
  Effect.map(temporaryDirectory, (parent) => {
    const path = join(parent, "missing")
    Underway.begin(path, "node")
    expect(Underway.nodesIn(path)).toEqual([])
  })
)
