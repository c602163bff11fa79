/**
 * Writes the parts of `docs/reference` whose text is in the code. A page marks such a part with
 * `<!-- generated: KIND ARGUMENT… -->` and `<!-- end -->`.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as CommandSpec from "effect/cli/CommandSpec"
import * as Option from "effect/Option"
import { type Meaning, meanings } from "../../src/domain/server/api/FailureMeaning.ts"
import * as CommandTree from "../../src/layers/command/CommandTree.ts"
import { defaults as defaultSettings } from "../../src/layers/node/NodeConfigLive.ts"

const tree = await CommandTree.load([])

type Row = ReadonlyArray<string>

const table = (head: Row, rows: ReadonlyArray<Row>): string => {
  const line = (row: Row) =>
    `| ${row.map((cell) => cell.replaceAll("|", "\\|").replace(/\s*\n\s*/g, " ")).join(" | ")} |`
  return [line(head), `|${"---|".repeat(head.length)}`, ...rows.map(line)].join("\n")
}

/** Returns the command at `path`, and all commands below it. */
export const commandsAt = (path: ReadonlyArray<string>): ReadonlyArray<CommandSpec.Spec> => {
  const spec = Option.getOrThrow(CommandSpec.resolve(tree, ["sealog", ...path], { builtIns: [] }))
  return [spec, ...spec.subcommands.flatMap(({ name }) => commandsAt([...path, name]))]
}

/** `docs/reference/commands.md` describes these flags once. */
const isCommon = ({ name, scope }: CommandSpec.Flag): boolean =>
  scope._tag === "Global" || name === "endpoint" || name === "access"

const isKekSource = ({ name }: CommandSpec.Flag): boolean => name.startsWith("kek-")

/** `docs/reference/commands.md` describes the sources of a KEK once. */
const kekRow = {
  flag: "`--kek-file FILE`",
  meaning: "The KEK. You can pass [another source](commands.md#sources-of-a-kek) instead"
}

/** Sets the flags in a help text as code. */
const prose = (text = ""): string =>
  text.replace(/`[^`]*`|(?<![\w-])--[a-z][a-z\d-]*/g, (word) =>
    word[0] === "`" ? word : `\`${word}\``
  )

function rowOf({ description, metavar, name, required, type }: CommandSpec.Flag) {
  const value =
    type._tag === "Choice"
      ? type.values.join("|")
      : (metavar ?? (type._tag === "Int" ? "N" : "TEXT"))
  const usage = `\`--${name}${type._tag === "Boolean" ? "" : ` ${value}`}\``
  return { flag: required ? `${usage}, required` : usage, meaning: prose(description) }
}

/** Returns a command's own flags. If it accepts a KEK, one row stands for all sources. */
function rowsOf({ flags }: CommandSpec.Spec) {
  const own = flags.filter((flag) => !flag.hidden && !isCommon(flag))
  const acceptsKek = own.some(({ name }) => name === "kek-file")
  const rows = own.map((flag) => (acceptsKek && isKekSource(flag) ? kekRow : rowOf(flag)))
  return [...new Set(rows)]
}

const kekSources = (): string =>
  table(
    ["flag", "meaning"],
    commandsAt(["serve"])
      .flatMap(({ flags }) => flags.filter(isKekSource).map(rowOf))
      .map(({ flag, meaning }) => [flag, meaning])
  )

function commands(names: ReadonlyArray<string>): string {
  const specs = names
    .flatMap((name) => commandsAt([name]))
    .filter(({ subcommands }) => subcommands.length === 0)
  const nameOf = ({ path }: CommandSpec.Spec) => path.slice(1).join(" ")
  const shortNameOf = ({ path }: CommandSpec.Spec) => path.slice(names.length > 1 ? 1 : 2).join(" ")
  const usages = specs.map((spec): Row => {
    const words = spec.arguments.map(({ metavar, name, required, variadic }) => {
      const word = `${metavar ?? name.toUpperCase()}${variadic === undefined ? "" : "…"}`
      return required ? word : `[${word}]`
    })
    // The page describes the input format below the table.
    const summary = spec.description?.split(/\n| Input format:/)[0]
    return [`\`${[nameOf(spec), ...words].join(" ")}\``, prose(summary)]
  })
  // Commands that have the same flag share a row.
  const users = new Map<string, { flag: string; meaning: string; names: Array<string> }>()
  for (const spec of specs) {
    for (const row of rowsOf(spec)) {
      const key = `${row.flag} ${row.meaning}`
      users.set(key, {
        ...row,
        names: [...(users.get(key)?.names ?? []), `\`${shortNameOf(spec)}\``]
      })
    }
  }
  const flags = [...users.values()]
  if (flags.length === 0) return table(["command", "what it does"], usages)
  if (specs.length === 1)
    return table(
      ["flag", "meaning"],
      flags.map(({ flag, meaning }) => [flag, meaning])
    )
  return [
    table(["command", "what it does"], usages),
    table(
      ["flag", "commands", "meaning"],
      flags.map(({ flag, meaning, names }) => [flag, names.join(", "), meaning])
    )
  ].join("\n\n")
}

function amount(name: string, value: boolean | number | object): string {
  if (typeof value === "boolean") return `\`${value}\``
  if (typeof value === "object")
    return Object.entries(value)
      .map(([field, part]) => `\`${field}\` ${amount(name, part)}`)
      .join(", ")
  if (!/bytes/i.test(name)) return value.toLocaleString("en-US")
  return value < 2 ** 20
    ? `${value / 2 ** 10} KiB`
    : `${(value / 2 ** 20).toLocaleString("en-US")} MiB`
}

/** Takes each default from `defaultSettings`, and each meaning from the JSDoc of `NodeSettings`. */
function settings(): string {
  const source = readFileSync(
    join(import.meta.dirname, "../../src/services/node/NodeConfig.ts"),
    "utf8"
  )
  const comments = new Map(
    Array.from(
      source.matchAll(/^ {2}\/\*\*(.*?)\*\/\n {2}readonly (\w+)/gms),
      ([, comment, name]) => [
        name!,
        comment!
          .replace(/\n +\*?/g, "")
          .replace(/Default:.*/, "")
          .trim()
      ]
    )
  )
  const rows = Object.entries(defaultSettings).map(([name, value]): Row => {
    const meaning = comments.get(name)
    if (meaning === undefined) throw new Error(`the setting ${name} has no JSDoc`)
    return [`\`${name}\``, amount(name, value), meaning]
  })
  return table(["setting", "default", "meaning"], rows)
}

/** A metric, as a node registers it. */
export interface Metric {
  readonly name: string
  readonly type: string
  readonly help: string
  readonly labels: ReadonlyArray<string>
}

const metricsTable = (metrics: ReadonlyArray<Metric>): string =>
  table(
    ["metric", "type", "meaning"],
    metrics.map(({ help, labels, name, type }) => [
      `\`${name}${labels.length === 0 ? "" : `{${labels.join(",")}}`}\``,
      type,
      prose(help)
    ])
  )

/** Lists the errors of the API by what they mean for a write. */
function outcomes(): string {
  const tags = (isListed: (meaning: Meaning) => boolean) =>
    Object.entries<Meaning>(meanings)
      .filter(([, meaning]) => isListed(meaning))
      .map(([tag]) => `\`${tag}\``)
      .toSorted()
      .join(", ")
  return table(
    ["the write", "errors"],
    [
      ["May have been applied", tags(({ write }) => write !== "none")],
      [
        "Was not applied, and a retry can help",
        tags(({ passes, write }) => write === "none" && passes !== undefined)
      ]
    ]
  )
}

/** Returns `page` with all its generated parts written again. */
export const fill = (page: string, metrics: ReadonlyArray<Metric>): string =>
  page.replace(/^(<!-- generated: (.+?) -->)\n.*?^<!-- end -->$/gms, (_, marker, words: string) => {
    const [kind, ...names] = words.split(" ")
    const parts: Record<string, () => string> = {
      commands: () => commands(names),
      "kek-sources": kekSources,
      metrics: () => metricsTable(metrics),
      outcomes,
      settings
    }
    return `${marker}\n\n${parts[kind!]!()}\n\n<!-- end -->`
  })
