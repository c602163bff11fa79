/** A command warns of a likely slip, such as an unset variable. Its result and exit code stay the same. */
import { spawnSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import * as Manual from "../../support/Manual.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNode } from "../../support/ServedNode.ts"

/** Runs commands that must succeed on one node. The word `""` is an empty argument. */
const commandOf = (address: string) =>
  Effect.fnUntraced(function* (line: string, input = "") {
    const words = line.split(" ").map((word) => (word === '""' ? "" : word))
    const environment = { SEALOG_ENDPOINT: address }
    const ended = yield* CommandInProcess.run(words, { environment, input })
    expect(ended.code, `${line}: ${ended.stderr}`).toBe(0)
    return ended
  })

const commandOfNode = Effect.map(servedNode, ({ address }) => commandOf(address))

it.live("`access add` warns if its prefix is empty or also opens its neighbours", () =>
  Effect.gen(function* () {
    const directory = yield* temporaryDirectory
    const sealog = yield* commandOfNode
    yield* sealog("encryption enable-storage-envelope")
    const admin = join(directory, "admin")
    expect((yield* sealog(`access add admin --role admin --out ${admin}`)).stderr).toBe("")
    const warnings = [
      ['""', /^sealog: warning: --prefix is empty, so c0 has the role write for all keys; .*\n$/],
      ["tenants/1", /neighbours such as tenants\/10\/; .*`sealog access remove c1`/],
      ["café", /neighbours/],
      ["cafe\u0301", /neighbours/],
      ["tenants/1/", /^$/],
      ["session:", /^$/],
      ["APP_", /^$/]
    ] as const
    for (const [at, [prefix, warning]] of warnings.entries()) {
      const flags = `--out ${join(directory, `${at}`)} --access ${admin} --json`
      const added = yield* sealog(`access add c${at} --role write --prefix ${prefix} ${flags}`)
      expect(added.stderr, prefix).toMatch(warning)
      expect(Object.keys(JSON.parse(added.stdout))).toEqual(["name", "role", "out", "endpoints"])
    }
  })
)

it.live(
  "`kv put` warns when it stores an empty input, a bare line break or a dash after `--`",
  () =>
    Effect.gen(function* () {
      const sealog = yield* commandOfNode
      const empty = join(yield* temporaryDirectory, "empty")
      writeFileSync(empty, "")
      for (const [line, input, value, warning] of [
        ["k -", "", "", /^sealog: warning: stored an empty value, because stdin is empty; .*\n$/],
        ["k -", "\n", "\n", /stored only a line break/],
        [`k --file ${empty}`, "", "", /stored an empty value/],
        ["k --file -", "\r\n", "\r\n", /stored only a line break/],
        ["-- k -", "secret", "-", /stored a dash.*`kv put --file - -- KEY`/],
        ["--file - -- k", "secret", "secret", /^$/],
        ["k -- -", "", "-", /stored a dash/],
        ["k -- -x", "", "-x", /^$/],
        ['k ""', "", "", /^$/],
        ["k -", "-", "-", /^$/],
        ["k -", "x\n", "x\n", /^$/]
      ] as const) {
        const { stderr, stdout } = yield* sealog(`kv put ${line}`, input)
        expect(stderr, line).toMatch(warning)
        expect(stdout).toMatch(/^revision \d+\n$/)
        expect((yield* sealog("kv get k --raw")).stdout, line).toBe(value)
      }
    })
)

it.live("a `kv put` that fails does not claim to have stored an empty value", () =>
  Effect.map(CommandInProcess.run(["kv", "put", "k", "-"]), ({ code, stderr }) => {
    expect(code).not.toBe(0)
    expect(stderr).not.toContain("stored")
  })
)

it("the manual's recipe for a secret runs `kv put` only if the variable has a value", () => {
  const [recipe] = /^.*sealog kv put .*$/m.exec(Manual.page("operate/secrets"))!
  const outputWith = (variables: Record<string, string>): string =>
    spawnSync("sh", ["-c", `sealog() { echo "put $(cat)"; }\n${recipe}`], {
      env: { PATH: process.env.PATH, ...variables },
      encoding: "utf8"
    }).stdout
  expect([{}, { PASSWORD: "" }, { PASSWORD: "a b" }].map(outputWith)).toEqual(["", "", "put a b\n"])
})

it.live("`kv delete --all` and `kv import` warn of an empty bound or prefix, but not of none", () =>
  Effect.gen(function* () {
    const sealog = yield* commandOfNode
    const load = (flags: string) => sealog(`kv import --json --format env${flags}`, "A=1\n")
    expect((yield* load("")).stderr).toBe("")
    expect((yield* load(" --prefix app/")).stderr).toBe("")
    const { stderr, stdout } = yield* load(' --prefix ""')
    expect(stderr).toContain("warning: --prefix is empty")
    expect(JSON.parse(stdout)).toEqual({ count: 1, revision: 3 })

    expect((yield* sealog("kv delete --all --dry-run")).stderr).toBe("")
    for (const flags of ['--from "" --dry-run', '--until "" --dry-run', '--prefix ""']) {
      expect(yield* sealog(`kv delete --all ${flags}`)).toMatchObject({
        stdout: expect.stringContaining("2 keys"),
        stderr: expect.stringContaining(`${flags.split(" ")[0]} spares no key, because it is empty`)
      })
    }
  })
)

it.live("a command warns of an empty `--config`, but not of a value that looks like it", () =>
  Effect.gen(function* () {
    const sealog = yield* commandOfNode
    for (const flag of ['--config ""', "--config="]) {
      expect(yield* sealog(`kv range --count ${flag}`)).toMatchObject({
        stdout: "0\n",
        stderr: expect.stringMatching(/^sealog: .*--config is empty, so no file is read.*\n$/)
      })
    }
    expect((yield* sealog("kv put k -- --config=")).stderr).toBe("")
  })
)

it.live("an empty `--config` does not count as a lost setting, which would stop a restore", () =>
  Effect.gen(function* () {
    const directory = yield* temporaryDirectory
    const restore = ["snapshot", "restore", join(directory, "missing"), "--name", "n1"]
    const line = [...restore, "--data-dir", join(directory, "data"), "--config", ""]
    const { stderr } = yield* CommandInProcess.run(line)
    expect(stderr).toMatch(/--config is empty.*\n.*\(SnapshotFileUnreadable\)\n$/)
  })
)
