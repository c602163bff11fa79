/** docs/reference names every metric, event of the log and flag, and only errors there are. */
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import type * as Command from "effect/cli/Command"
import * as CommandSpec from "effect/cli/CommandSpec"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { meanings } from "../../../src/domain/api/FailureMeaning.ts"
import * as NodeKey from "../../../src/domain/peer/NodeKey.ts"
import { eventTags } from "../../../src/domain/telemetry/NodeEvent.ts"
import * as CommandAccess from "../../../src/layers/command/Access.ts"
import * as CommandDump from "../../../src/layers/command/Dump.ts"
import * as CommandEncryption from "../../../src/layers/command/encryption/Encryption.ts"
import * as CommandHttp from "../../../src/layers/command/Http.ts"
import * as CommandKek from "../../../src/layers/command/Kek.ts"
import * as CommandKv from "../../../src/layers/command/kv/Kv.ts"
import * as CommandLeader from "../../../src/layers/command/Leader.ts"
import * as CommandLease from "../../../src/layers/command/Lease.ts"
import * as CommandLock from "../../../src/layers/command/Lock.ts"
import * as CommandMember from "../../../src/layers/command/Member.ts"
import * as CommandRecover from "../../../src/layers/command/Recover.ts"
import * as CommandReport from "../../../src/layers/command/Report.ts"
import * as CommandSnapshot from "../../../src/layers/command/Snapshot.ts"
import * as CommandStatus from "../../../src/layers/command/Status.ts"
import * as CommandServeFlags from "../../../src/layers/command/serve/Definition.ts"
import * as CommandUi from "../../../src/layers/command/Ui.ts"
import * as CommandUpgrade from "../../../src/layers/command/Upgrade.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import * as PeerMetrics from "../../../src/layers/telemetry/PeerMetrics.ts"
import * as ProcessMetrics from "../../../src/layers/telemetry/ProcessMetrics.ts"
import {
  type Certificate,
  ServerCertificate
} from "../../../src/services/encryption/ServerCertificate.ts"
import * as Manual from "../../support/Manual.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { scrape, withRegistry } from "../../support/Scraping.ts"

const sourceFiles = globSync(join(import.meta.dirname, "../../../src/**/*.ts"))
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

it.effect("every metric is in the table of metrics", () =>
  withRegistry(
    Effect.gen(function* () {
      const ofPeers = PeerMetrics.families(() => undefined).map(({ name }) => name)
      expect(named("metrics", "metric")).toEqual([...(yield* scrape).keys(), ...ofPeers].sort())
    }).pipe(
      Effect.provide(Layer.mergeAll(memoryNode({ disk: new MemoryDisk() }), ProcessMetrics.layer)),
      Effect.provideService(ServerCertificate, { current: () => certificate })
    )
  )
)

it("every event is in the table of events", () => {
  expect(named("events", "event")).toEqual([...eventTags].sort())
})

it("what the tables of errors name is what a command prints", () => {
  const names = Array.from(errors.matchAll(/^\| `[^|]*/gm), ([cell]) => cell).flatMap((cell) =>
    Array.from(cell.matchAll(/`(\w+)`/g), ([, name]) => name!)
  )
  expect(names).toContain("LeaderLost")
  expect(names.filter((name) => !sources.includes(`"${name}"`))).toEqual([])
})

it("the tables of errors have every answer, with what it means for a write", () => {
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

const commands: ReadonlyArray<Command.Command.Any> = [
  CommandServeFlags.command,
  CommandKv.command,
  CommandStatus.command,
  CommandMember.command,
  CommandAccess.command,
  CommandSnapshot.command,
  CommandRecover.command,
  CommandReport.command,
  CommandUpgrade.command,
  CommandLeader.command,
  CommandLease.command,
  CommandLock.command,
  CommandHttp.command,
  CommandUi.command,
  CommandEncryption.command,
  CommandKek.command,
  CommandDump.log,
  CommandDump.sidecar
]

/** Of a command and of those below it. */
const flagsOf = (
  command: Command.Command.Any,
  path: ReadonlyArray<string>
): ReadonlyArray<string> => {
  const spec = Option.getOrThrow(CommandSpec.resolve(command, path, { builtIns: [] }))
  const below = spec.subcommands.flatMap(({ name }) => flagsOf(command, [...path, name]))
  return [...spec.flags.map(({ name }) => `--${name}`), ...below]
}

it.each(commands)("every flag of $name is in its section", (command) => {
  const shared = Manual.page("reference/commands")
  const heading = new RegExp(`^#+ .*\`sealog ${command.name}\``, "m")
  const own = Manual.folder("reference")
    .split(/^(?=# )/m)
    .find((text) => heading.test(text))
  expect(own).toBeDefined()
  const isNamed = (flag: string) => new RegExp(`${flag}(?![\\w-])`).test(shared + own)
  expect(flagsOf(command, [command.name]).filter((flag) => !isNamed(flag))).toEqual([])
})
