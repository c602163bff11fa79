/**
 * Reads the variables of a `--config` file, and finds the lines that do not do what they seem to do.
 *
 * An unreadable line keeps the value that earlier releases took from it, so that an existing node still
 * starts. Proof: `test/layers/command/serve/ConfigFile.test.ts`.
 */
import { existsSync, statSync } from "node:fs"
import * as EnvFile from "../../../domain/base/bytes/EnvFile.ts"
import * as KekSource from "../KekSource.ts"
import * as UnknownSettings from "./UnknownSettings.ts"

export interface Finding {
  /**
   * - `unreadable`: the line might hide any setting.
   * - `noKek`: the line was meant to set a KEK. That is harmless if the KEK has another source.
   * - `cut`: the part of the value before a `#` is in use, and releases before 2.0.0 took only that part.
   * - `cutLog`: the same may hold for the log's name. Only the database can tell, so nothing is printed.
   * - `replaced`: the line replaces a list, and does not add to it.
   * - `noFile`: the path of the file is empty.
   */
  readonly kind: "unreadable" | "noKek" | "cut" | "cutLog" | "replaced" | "noFile"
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
    const value = quote === '"' ? assignment.value.replaceAll("\\n", "\n") : assignment.value
    const problem = assignment.problem ?? hiddenSettingOf(assignment)
    if (problem !== undefined) report("unreadable", problem)
    else if (KekSource.variables.includes(name)) {
      if (value === "") report("noKek", emptyKekOf(name))
    } else if (/kek[-_.]?(file|env|command|pkcs11)$/i.test(name)) {
      report("noKek", UnknownSettings.sentenceOf(name))
    }
    const cutKind = quote === undefined && value.includes("#") && cutKindOf(name, beforeHash(value))
    if (cutKind) {
      report(
        cutKind,
        `${name} has a #, and the part before it is in use. If the # begins a comment, put a space before it; otherwise quote the value`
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

export const beforeHash = (value: string): string => value.split("#", 1)[0]!

/** With the whole value, an upgraded node would lose its KEK, or found a new cluster next to its data. */
function cutKindOf(name: string, cut: string): Finding["kind"] | undefined {
  if (name === "SEALOG_DATABASE_LOG") return "cutLog"
  const isInUse =
    name === "SEALOG_DATA_DIR"
      ? cut !== "" && UnknownSettings.hasData(cut)
      : /^SEALOG_(\w+_FILE|ACCESS|BOOTSTRAP_SECRET)$/.test(name) && isFile(cut)
  return isInUse ? "cut" : undefined
}
