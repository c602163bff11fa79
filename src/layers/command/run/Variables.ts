/**
 * Turns the keys of a prefix into environment variables. An error names a key, but never quotes a value.
 *
 * Proof: `test/layers/command/run/Variables.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import * as Data from "effect/Data"
import * as Result from "effect/Result"
import { type Setting, variableOf } from "../../operations/WholePrefix.ts"
import * as Output from "../Output.ts"
import * as CodeVariables from "./CodeVariables.ts"

export class VariableRefused extends Data.TaggedError("VariableRefused")<{
  readonly key: string
  readonly problem: string
}> {
  override get message(): string {
    return `the command was not started, because the key ${this.key} ${this.problem}`
  }
}

/** An image's default password must not win, and neither must a production database in a test. */
export class VariablesDiffer extends Data.TaggedError("VariablesDiffer")<{
  readonly names: ReadonlyArray<string>
}> {
  override get message(): string {
    return `the command was not started, because these variables are set, and differ from their stored values: ${this.names.join(", ")}. Pass --override to use the stored values, or --no-override to keep the variables`
  }
}

export interface Options {
  readonly prefix: string
  readonly env: NodeJS.ProcessEnv
  /** Whether keys replace the variables of `env`. Without a choice, a difference is refused. */
  readonly override: boolean | undefined
  /** The variables that a key may set, even if they load code or are in `env`. */
  readonly allow: ReadonlyArray<string>
}

/** Linux's limit for `NAME=VALUE` with its final NUL byte. It applies here on every system. */
const variableBytesMax = 128 * 1_024

export function of(
  settings: ReadonlyArray<Setting>,
  { allow, env, override, prefix }: Options
): Result.Result<NodeJS.ProcessEnv, VariableRefused | VariablesDiffer> {
  const variables = new Map(Object.entries(env))
  const keys = new Map<string, string>()
  const names: Array<string> = []
  for (const setting of settings) {
    const text = setting.name.toString()
    const name = variableOf(text)
    // A mistaken `NAME=VALUE` as a key would hold the secret itself.
    const key = Output.printable(Buffer.from(prefix + text.replace(/=.*/s, "=…")))
    const refuse = (problem: string) => Result.fail(new VariableRefused({ key, problem }))
    const problem = problemOf(text, setting.value)
    if (problem !== undefined) return refuse(problem)
    if (keys.has(name))
      return refuse(`and the key ${keys.get(name)} both set ${name}; rename one of them`)
    keys.set(name, key)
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

function problemOf(name: string, value: Buffer): string | undefined {
  if (name.startsWith("/")) return "has a / after the prefix; add the / to --prefix"
  if (!/^[A-Za-z_][\w/.-]*$/.test(name)) {
    return "does not name a variable; after the prefix, begin with a letter or _, and use only A-Z a-z 0-9 _ / . -"
  }
  // Node.js would quote a value with a NUL byte in its error, and would corrupt invalid UTF-8.
  if (value.includes(0) || !isUtf8(value)) {
    return "has a value with a NUL byte or invalid UTF-8; store the value in base64"
  }
  return name.length + value.length + 2 > variableBytesMax
    ? `does not fit in a variable of ${variableBytesMax / 1_024} KiB; move it out of the prefix`
    : undefined
}
