/**
 * Reads the variables of a `--config` file, and finds the lines that do not do what they seem to do.
 *
 * An unreadable line keeps the value that earlier releases took from it, so that an existing node still
 * starts. Proof: `test/layers/command/serve/ConfigFile.test.ts`.
 */
import { existsSync, statSync } from "node:fs"
import * as EnvFile from "../../../domain/bytes/EnvFile.ts"
import * as UnknownSettings from "./UnknownSettings.ts"

export interface Finding {
  /**
   * - `unreadable`: the line might hide any setting.
   * - `noKek`: the line was meant to set a KEK. That is harmless if the KEK has another source.
   * - `cut`: the value ends at a `#`.
   * - `replaced`: the line replaces a list, and does not add to it.
   * - `noFile`: the path of the file is empty.
   */
  readonly kind: "unreadable" | "noKek" | "cut" | "replaced" | "noFile"
  /** Names the line or the variable, but never contains a value. */
  readonly reason: string
}

export interface ConfigLines {
  readonly values: ReadonlyMap<string, string>
  readonly findings: ReadonlyArray<Finding>
}

/** Limits the findings of each kind, in case the file is not a configuration at all. */
const findingsMax = 10

export function of(text: string): ConfigLines {
  const values = new Map<string, string>()
  const findings: Array<Finding> = []
  for (const assignment of EnvFile.parse(text, { escapesQuotes: false })) {
    const { line, name, quote } = assignment
    const report = (kind: Finding["kind"], reason: string): void => {
      if (findings.filter((other) => other.kind === kind).length === findingsMax) return
      findings.push({ kind, reason: `line ${line}: ${reason}` })
    }
    const value = valueOf(assignment)
    const problem = assignment.problem ?? hiddenSettingOf(assignment)
    if (problem !== undefined) report("unreadable", problem)
    else if (kekVariables.includes(name)) {
      if (value === "") report("noKek", emptyKekOf(name))
    } else if (/kek[-_.]?(file|env|command|pkcs11)$/i.test(name)) {
      report("noKek", UnknownSettings.sentenceOf(name))
    }
    if (quote === undefined && value !== assignment.value) {
      report(
        "cut",
        `only the part of ${name} before # is used. If that is right, put a space before #; otherwise quote the value`
      )
    }
    if (
      name === "SEALOG_LOG_ACCESS" &&
      dropsItem({ before: values.get(name) ?? "", after: value })
    ) {
      report(
        "replaced",
        `${name} replaces its earlier line. Put all prefixes on one line, separated by commas`
      )
    }
    if (name !== "") values.set(name, value)
  }
  return { values, findings }
}

function dropsItem({
  after,
  before
}: {
  readonly before: string
  readonly after: string
}): boolean {
  const itemsOf = (list: string) => list.split(",").map((item) => item.trim())
  const kept = new Set(["", ...itemsOf(after)])
  return itemsOf(before).some((item) => !kept.has(item))
}

export const kekVariables: ReadonlyArray<string> = [
  "SEALOG_KEK_FILE",
  "SEALOG_KEK_ENV",
  "SEALOG_KEK_COMMAND",
  "SEALOG_KEK_PKCS11"
]

export const emptyKekOf = (name: string): string =>
  `${name} is empty, so there is no KEK. Give it a value, or remove it to run without encryption`

/** Finds a setting that is not read, as in `Environment=SEALOG_JOIN=…` or `sealog_join=…`. */
function hiddenSettingOf({ name, value }: EnvFile.Assignment): string | undefined {
  if (/^sealog[-_.]/i.test(name) && !name.startsWith("SEALOG_"))
    return UnknownSettings.sentenceOf(name)
  // A command can set variables for itself.
  return name !== "SEALOG_KEK_COMMAND" && /(^|[\s;,])SEALOG_\w+=/.test(value)
    ? "the value contains a setting; begin each SEALOG_… setting on a line of its own"
    : undefined
}

const isFile = (path: string): boolean => existsSync(path) && !statSync(path).isDirectory()

/**
 * Earlier releases cut an unquoted value at any `#`. A `#` now belongs to a path, unless the shorter path is
 * in use. Otherwise an upgraded node would lose its KEK, or found a new cluster next to its data.
 */
function valueOf({ name, quote, value }: EnvFile.Assignment): string {
  if (quote !== undefined) return quote === '"' ? value.replaceAll("\\n", "\n") : value
  const cut = value.split("#", 1)[0]!
  if (cut === value || cut === "") return cut
  if (name === "SEALOG_DATA_DIR") return UnknownSettings.hasData(cut) ? cut : value
  if (/^SEALOG_(\w+_FILE|ACCESS|BOOTSTRAP_SECRET)$/.test(name)) return isFile(cut) ? cut : value
  // Any other value, such as a command, can contain a path.
  const word = value.split(/[\s"'=&;,|<:]/).find((each) => each.includes("#"))!
  return existsSync(word) && !isFile(word.split("#", 1)[0]!) ? value : cut
}
