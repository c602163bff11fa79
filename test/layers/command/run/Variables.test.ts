/** Which keys become environment variables. */
import { expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as Variables from "../../../../src/layers/command/run/Variables.ts"

type Keys = Record<string, string | Buffer>

const groupOf = (keys: Keys, index: number) => ({
  prefix: Buffer.from(["app/", "own/"][index]!),
  settings: Object.entries(keys).map(([name, value]) => ({
    name: Buffer.from(name),
    value: Buffer.from(value)
  }))
})

const convert = (keys: Keys | Array<Keys>, options?: Partial<Variables.Options>) =>
  Variables.of((Array.isArray(keys) ? keys : [keys]).map(groupOf), {
    env: {},
    override: undefined,
    allow: [],
    ...options
  }).pipe(
    Result.mapError(({ message }) => message),
    Result.merge
  )

it("`sealog run` turns keys into environment variables, with underscores for the separators in their names and with unchanged values", () => {
  const keys = { NODE_ENV: "", toString: "\ufeffé=\n", ["__proto__"]: "x", DB_PATH: "$HOME" }
  expect(convert({ ...keys, "a/b.c-D": "1" })).toEqual({ ...keys, a_b_c_D: "1" })
})

it("a later prefix overrides an earlier one by the variable's name, and only the winning value is checked", () => {
  const shared = { A: "1", "B/C": "1", D: "\0", E: "1" }
  const own = { B_C: "2", D: "2", E: "" }
  expect(convert([shared, own], { env: { B_C: "2" } })).toEqual({ A: "1", ...own })
  expect(convert([{ A: "1" }, { A: "\0" }])).toMatch(/key own\/A has a value with a NUL/)
  expect(convert([{ "A-B": "1", "A/B": "1" }, { A_B: "2" }])).toMatch(/both set A_B/)
})

it("the prefixes together must have a key", () => {
  expect(convert([{}, { A: "1" }])).toEqual({ A: "1" })
  expect(convert([{}, {}])).toMatch(/no key has the prefix "app\/" or the prefix "own\/"/)
})

it("`sealog run` refuses a set variable that differs from its key, unless a flag chooses one", () => {
  const keys = { A: "zq", B: "zq", C: "3", D: "" }
  const env = { A: "", B: "zqzq", C: "3", D: "zq" }
  expect(convert(keys, { env })).toMatch(/values: B, D\. .*--override.*--no-override/)
  expect(convert(keys, { env })).not.toContain("zq")
  expect(convert(keys, { env, allow: ["B", "D"] })).toEqual(keys)
  expect(convert(keys, { env, override: true })).toEqual(keys)
  expect(convert(keys, { env, override: false })).toEqual({ ...env, A: "zq" })
})

it.each(
  "NODE_OPTIONS LD/PRELOAD DYLD_INSERT_LIBRARIES PATH BASH_ENV PYTHONPATH npm_config_node_options _JAVA_OPTIONS PERL5OPT HOME SEALOG_KEK_COMMAND".split(
    " "
  )
)("`sealog run` sets a dangerous environment variable only if `--allow` names it: %s", (key) => {
  const name = key.replace("/", "_")
  expect(convert({ [key]: "x" }, { override: true, allow: ["ENV"] })).toContain(`--allow ${name}`)
  expect(convert({ [key]: "x" }, { allow: [name] })).toEqual({ [name]: "x" })
})

it.each<[Record<string, string | Buffer>, RegExp]>([
  [{ "": "secret" }, /does not name/],
  [{ "1A": "secret" }, /does not name/],
  [{ "A\n": "secret" }, /does not name/],
  [{ "A=secret": "" }, /app\/A=… does not name/],
  [{ "/A": "secret" }, /add the \/ to --prefix/],
  [{ "A-B": "secret", "A/B": "secret" }, /app\/A\/B and the key app\/A-B both set A_B/],
  [{ A: "secret\0" }, /NUL/],
  [{ A: Buffer.from("secret\xff", "latin1") }, /UTF-8/],
  [{ A: "secret".padEnd(128 * 1_024 - 2) }, /128 KiB/]
])(
  "`sealog run` refuses a key or value that cannot become an environment variable, in one line that omits the value (case %#)",
  (keys, sentence) => {
    expect(convert(keys)).toMatch(sentence)
    expect(convert(keys)).not.toMatch(/secret|\n/)
  }
)
