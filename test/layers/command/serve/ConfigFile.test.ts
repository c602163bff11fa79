/** No slip in the configuration creates a plaintext cluster, or separates a node from its data. */
import { existsSync, mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { parseEnv } from "node:util"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ConfigLines from "../../../../src/layers/command/serve/ConfigLines.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { assertRefused, sealog, temporaryDirectory } from "../../../support/ProcessSealog.ts"

it.live.each([
  "SEALOG_KEK_FILE: zqzq",
  "SEALOG_KEK_FILE zqzq",
  "--kek-file=zqzq",
  "Environment=SEALOG_KEK_FILE=zqzq",
  'Environment="SEALOG_KEK_FILE=zqzq"',
  "SEALOG_NAME=n1 SEALOG_KEK_FILE=zqzq",
  "sealog_join=zqzq",
  "KEK_FILE=zqzq",
  'SEALOG_KEK_FILE="zqzq',
  "SEALOG_KEK_FILE=",
  "SEALOG_KEK_FILE= # zqzq",
  'SEALOG_KEK_COMMAND=""',
  "SEALOG_KEK_ENV=",
  "SEALOG_KEK_PKCS11="
])(
  "a config file with an invalid line is refused before the data directory is created: %j",
  (slip) =>
    Effect.gen(function* () {
      const folder = yield* temporaryDirectory
      const [path, directory] = [join(folder, "env"), join(folder, "data")]
      writeFileSync(path, `# first\r${slip}\rSEALOG_NAME=n1\r`)
      for (const line of [
        ["serve", "--listen", "127.0.0.1:0", "--data-dir"],
        ["snapshot", "restore", path, "--data-dir"],
        ["recover", "--data-dir", folder, "--into"]
      ]) {
        const { code, stderr } = yield* CommandInProcess.run([...line, directory, "--config", path])
        expect(stderr).toMatch(/line 2: .*\(ConfigFileInvalid\)/)
        expect(stderr).not.toContain("zqzq")
        expect([code, existsSync(directory)]).toEqual([1, false])
      }
    })
)

it.live(
  "a command refuses an empty SEALOG_KEK_FILE variable, and a config file larger than 1 MiB",
  () =>
    Effect.gen(function* () {
      const line = [
        "serve",
        "--name=n1",
        "--listen=127.0.0.1:0",
        "--data-dir",
        yield* temporaryDirectory
      ]
      assertRefused(
        yield* CommandInProcess.run(line, { environment: { SEALOG_KEK_FILE: "" } }),
        /the environment.*SEALOG_KEK_FILE is empty/
      )
      assertRefused(yield* sealog("status", "--config", "/dev/zero"), /more than 1048576 bytes/)
    })
)

it.each([
  "A = 1 # c",
  "export A='x # y'",
  'A="x\\ny\\t"',
  'A="x\ny"\nB=`z`',
  'A="x" y',
  'A="x\nB=1',
  "A=1\nA=2",
  "A=\nB=x=y",
  "SEALOG_KEK_COMMAND=cat 'x y' | tool"
])("a config file is parsed to the same values as by Node.js's `parseEnv`: %j", (text) => {
  expect(Object.fromEntries(ConfigLines.of(text).values)).toEqual({ ...parseEnv(text) })
})

it.each([
  ["A=team#1/", "team#1/"],
  ["A=#1", "#1"],
  ["A=a#b # c", "a#b"],
  ["A= #c", ""],
  ["SEALOG_KEK_COMMAND=tool --id a#b", "tool --id a#b"]
])("a setting keeps its #, unless a space precedes it: %j", (text, value) => {
  const { findings, values } = ConfigLines.of(text)
  expect([findings, [...values.values()]]).toEqual([[], [value]])
})

it.live("a node whose directory or KEK file ended at a # until now starts no new store", () =>
  Effect.gen(function* () {
    const folder = yield* temporaryDirectory
    const [data, kek, path] = ["data", "kek", "env"].map((name) => join(folder, name))
    const lines = [`SEALOG_DATA_DIR=${data}#1`, `SEALOG_KEK_FILE=${kek}#1`]
    expect(ConfigLines.of(lines.join("\n")).findings).toEqual([])
    mkdirSync(join(data!, "log"), { recursive: true })
    for (const file of [kek!, join(data!, "log/data.mdb")]) writeFileSync(file, "")
    for (const line of lines) {
      writeFileSync(path!, `SEALOG_NAME=n1\nSEALOG_DATA_DIR=${data}2\n${line}`)
      const ended = yield* CommandInProcess.run([
        "serve",
        "--listen=127.0.0.1:0",
        "--config",
        path!
      ])
      assertRefused(ended, /line 3: .*put a space before it; otherwise quote/)
      expect(ConfigLines.of(line.replace(/=(.*)/, '="$1"')).findings).toEqual([])
    }
    expect([`${data}#1`, `${data}2`].filter(existsSync)).toEqual([])
  })
)

it.each([
  ["a/", "b/", ["replaced"]],
  ["a/, b/", "b/,c/,a/", []],
  ["", "b/", []]
])(
  "a line of SEALOG_LOG_ACCESS with %j, and then one with %j, has the findings %j",
  (first, second, kinds) => {
    const { findings, values } = ConfigLines.of(
      `SEALOG_LOG_ACCESS=${first}\nSEALOG_LOG_ACCESS=${second}`
    )
    expect([findings.map(({ kind }) => kind), [...values.values()]]).toEqual([kinds, [second]])
  }
)
