/**
 * docs/reference agrees with the code. `npm test -- test/layers/base/telemetry/Documented.test.ts --update`
 * writes its generated parts again.
 */
import { existsSync, globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import type * as CommandSpec from "effect/cli/CommandSpec"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { eventTags } from "../../../../src/domain/base/telemetry/NodeEvent.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import { meanings } from "../../../../src/domain/server/api/FailureMeaning.ts"
import * as DatabaseMetrics from "../../../../src/layers/base/telemetry/DatabaseMetrics.ts"
import * as PeerMetrics from "../../../../src/layers/base/telemetry/PeerMetrics.ts"
import * as ProcessMetrics from "../../../../src/layers/base/telemetry/ProcessMetrics.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import {
  type Certificate,
  ServerCertificate
} from "../../../../src/services/encryption/ServerCertificate.ts"
import * as GeneratedReference from "../../../support/GeneratedReference.ts"
import * as Manual from "../../../support/Manual.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"
import { scrape, withRegistry } from "../../../support/Scraping.ts"

const sourceFiles = globSync(join(import.meta.dirname, "../../../../src/**/*.ts"))
const sources = sourceFiles.map((path) => readFileSync(path, "utf8")).join("\n")
const errors = ["errors", "admin-errors", "node-errors"]
  .map((name) => Manual.page(`reference/${name}`))
  .join("\n")

/** The names in backticks in the first column of a table, without labels. */
const named = (page: string, columnTitle: string): ReadonlyArray<string> => {
  const text = Manual.page(`reference/${page}`)
  const table = text.slice(text.indexOf(`| ${columnTitle} |`)).split("\n\n")[0]!
  const firstCells = table.split("\n").map((row) => row.split("|")[1] ?? "")
  return firstCells
    .flatMap((cell) => Array.from(cell.matchAll(/`(\w+)(\{[^}]*\})?`/g), (match) => match[1]!))
    .sort()
}

const certificate: Certificate = {
  key: NodeKey.ofSeed(Buffer.alloc(NodeKey.seedBytes)),
  chain: "",
  endsAtMillis: 0
}

/** Every series has these labels, or they belong to the format. */
const commonLabels = ["node", "group", "le"]

it.effect("the generated sections of docs/reference match the current code", (context) =>
  withRegistry(
    Effect.gen(function* () {
      const ofNode = Array.from((yield* scrape).values(), (family) => {
        const labels = new Set(family.samples.flatMap((sample) => Object.keys(sample.labels)))
        return { ...family, labels: [...labels].filter((label) => !commonLabels.includes(label)) }
      })
      const ofPeers = PeerMetrics.families(() => undefined).map((family) => ({
        ...family,
        labels: ["peer"]
      }))
      const ofDatabase = DatabaseMetrics.families(() => undefined).map((family) => ({
        ...family,
        labels: []
      }))
      const metrics = [...ofNode, ...ofPeers, ...ofDatabase].toSorted((one, other) =>
        one.name < other.name ? -1 : 1
      )
      const hasProc = existsSync("/proc/self")
      for (const path of globSync(Manual.pathOf("reference/*"))) {
        if (!hasProc && path === Manual.pathOf("reference/metrics")) continue
        const page = GeneratedReference.fill(readFileSync(path, "utf8"), metrics)
        yield* Effect.promise(() => expect(page).toMatchFileSnapshot(path))
      }
      context.skip(!hasProc, "the page of metrics needs /proc; the other pages are up to date")
    }).pipe(
      Effect.provide(Layer.mergeAll(memoryNode({ disk: new MemoryDisk() }), ProcessMetrics.layer)),
      Effect.provideService(ServerCertificate, { current: () => certificate })
    )
  )
)

it("docs/reference/events.md lists exactly the events that a node can log", () => {
  expect(named("events", "event")).toEqual([...eventTags].sort())
})

it("every name in the manual's tables of errors exists in the sources", () => {
  const names = Array.from(errors.matchAll(/^\| `[^|]*/gm), ([cell]) => cell).flatMap((cell) =>
    Array.from(cell.matchAll(/`(\w+)`/g), ([, name]) => name!)
  )
  expect(names).toContain("LeaderLost")
  expect(names.filter((name) => !sources.includes(`"${name}"`))).toEqual([])
})

it("the manual lists every error of a request, and states correctly whether the failed write may have been applied", () => {
  const lines = errors.split("\n")
  const rows = lines.filter((line) => line.startsWith("| `")).map((line) => line.split("|"))
  const words = {
    none: /^(not sent|not applied|no write)$/,
    open: /^unknown$/,
    earlier: /^unknown$/
  }
  for (const [tag, { write }] of Object.entries(meanings)) {
    const [row] = rows.filter(([, names]) => names!.includes(`\`${tag}\``))
    expect(row, tag).toBeDefined()
    // Only the table of request errors has four columns. Its second column is "write".
    const [, , meaning, , advice] = row!
    if (advice !== "") expect(meaning!.trim(), tag).toMatch(words[write])
  }
})

it("the manual's error tables list no error twice, except in rows for its separate reasons", () => {
  const cells = Array.from(errors.matchAll(/^\| (`[^|]*)/gm), ([, cell]) => cell!)
  const names = cells
    .filter((cell) => !cell.includes("reason"))
    .flatMap((cell) => cell.match(/`\w+`/g) ?? [])
  expect(names.filter((name, at) => names.indexOf(name) !== at)).toEqual([])
})

it("every CLI command has a generated section in docs/reference", () => {
  const markers = Manual.folder("reference").matchAll(/^<!-- generated: commands (.+) -->$/gm)
  const listed = [...markers].flatMap(([, names]) => names!.split(" "))
  const [{ subcommands }] = GeneratedReference.commandsAt([]) as [CommandSpec.Spec]
  expect(listed.toSorted()).toEqual(subcommands.map(({ name }) => name).toSorted())
})
