/**
 * Turns the keys of prefixes into environment variables. An error names a key, but never quotes a value.
 *
 * Proof: `test/layers/command/run/Variables.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import * as Data from "effect/Data"
import * as Result from "effect/Result"
import * as WholePrefix from "../../library/values/WholePrefix.ts"
import * as Output from "../Output.ts"
import * as CodeVariables from "./CodeVariables.ts"

/** Begins the message of each refusal. `--watch` replaces it, because the command is running then. */
export const notStarted = "the command was not started, because"

export class PrefixEmpty extends Data.TaggedError("PrefixEmpty")<{
  readonly prefixes: ReadonlyArray<Uint8Array>
}> {
  override get message(): string {
    return `${notStarted} no key has ${this.prefixes.map(WholePrefix.quoted).join(" or ")}; check --prefix and the cluster's address`
  }
}

export class VariableRefused extends Data.TaggedError("VariableRefused")<{
  readonly key: string
  readonly problem: string
}> {
  override get message(): string {
    return `${notStarted} the key ${this.key} ${this.problem}`
  }
}

/** An image's default password must not win, and neither must a production database in a test. */
export class VariablesDiffer extends Data.TaggedError("VariablesDiffer")<{
  readonly names: ReadonlyArray<string>
}> {
  override get message(): string {
    return `${notStarted} these variables are set, and differ from their stored values: ${this.names.join(", ")}. Pass --override to use the stored values, or --no-override to keep the variables`
  }
}

export type Refusal = PrefixEmpty | VariableRefused | VariablesDiffer

export interface Options {
  readonly env: NodeJS.ProcessEnv
  /** Whether keys replace the variables of `env`. Without a choice, a difference is refused. */
  readonly override: boolean | undefined
  /** The variables that a key may set, even if they load code or are in `env`. */
  readonly allow: ReadonlyArray<string>
}

/** Linux's limit for `NAME=VALUE` with its final NUL byte. It applies here on every system. */
const variableBytesMax = 128 * 1_024

export function of(
  groups: ReadonlyArray<WholePrefix.Group>,
  { allow, env, override }: Options
): Result.Result<NodeJS.ProcessEnv, Refusal> {
  const winners = WholePrefix.winnersOf(groups)
  if (winners.size === 0)
    return Result.fail(new PrefixEmpty({ prefixes: groups.map(({ prefix }) => prefix) }))
  const misnamed = groups.map(refusalOfNames).find((refusal) => refusal !== undefined)
  if (misnamed !== undefined) return Result.fail(misnamed)
  const variables = new Map(Object.entries(env))
  const names: Array<string> = []
  for (const [name, { group, settings }] of winners) {
    const setting = settings[0]!
    const refuse = (problem: string) =>
      Result.fail(new VariableRefused({ key: keyOf(group, setting), problem }))
    const problem = problemOfValue(name, setting.value)
    if (problem !== undefined) return refuse(problem)
    const isAllowed = allow.includes(name)
    if (CodeVariables.has(name) && !isAllowed) {
      return refuse(
        `sets a variable that can load code; if you trust the key, pass --allow ${name}`
      )
    }
    const value = setting.value.toString()
    if (!variables.get(name) || override || isAllowed) variables.set(name, value)
    else if (variables.get(name) !== value) names.push(name)
  }
  return names.length > 0 && override === undefined
    ? Result.fail(new VariablesDiffer({ names }))
    : Result.succeed(Object.fromEntries(variables))
}

/** A mistaken `NAME=VALUE` as a key would hold the secret itself. */
const keyOf = ({ prefix }: WholePrefix.Group, { name }: WholePrefix.Setting): string =>
  Output.printable(Buffer.concat([prefix, Buffer.from(name.toString().replace(/=.*/s, "=…"))]))

/** Checks the names of one prefix, including those that a later prefix overrides. */
function refusalOfNames(group: WholePrefix.Group): VariableRefused | undefined {
  const settings = new Map<string, WholePrefix.Setting>()
  for (const setting of group.settings) {
    const text = setting.name.toString()
    const name = WholePrefix.variableOf(text)
    const refuse = (problem: string) => new VariableRefused({ key: keyOf(group, setting), problem })
    if (text.startsWith("/")) return refuse("has a / after the prefix; add the / to --prefix")
    if (!/^[A-Za-z_][\w/.-]*$/.test(text)) {
      return refuse(
        "does not name a variable; after the prefix, begin with a letter or _, and use only A-Z a-z 0-9 _ / . -"
      )
    }
    const other = settings.get(name)
    if (other !== undefined)
      return refuse(`and the key ${keyOf(group, other)} both set ${name}; rename one of them`)
    settings.set(name, setting)
  }
  return undefined
}

function problemOfValue(name: string, value: Buffer): string | undefined {
  // Node.js would quote a value with a NUL byte in its error, and would corrupt invalid UTF-8.
  if (value.includes(0) || !isUtf8(value)) {
    return "has a value with a NUL byte or invalid UTF-8; store the value in base64"
  }
  return name.length + value.length + 2 > variableBytesMax
    ? `does not fit in a variable of ${variableBytesMax / 1_024} KiB; move it out of the prefix`
    : undefined
}
