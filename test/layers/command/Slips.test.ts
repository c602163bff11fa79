/** A likely slip, such as an unset variable, loses nothing. */
import { spawnSync } from "node:child_process"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { NodeName } from "../../../src/domain/Ids.ts"
import { NotAVoter } from "../../../src/domain/membership/members/Errors.ts"
import * as WaiterKey from "../../../src/domain/store/lease/WaiterKey.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import * as Manual from "../../support/Manual.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNode } from "../../support/ServedNode.ts"

/** Runs commands on one node, and expects their exit code. The word `""` is an empty argument. */
const commandOf = (address: string) =>
  Effect.fnUntraced(function* (line: string, input = "", code = 0) {
    const words = line.split(" ").map((word) => (word === '""' ? "" : word))
    const environment = { SEALOG_ENDPOINT: address }
    const ended = yield* CommandInProcess.run(words, { environment, input })
    expect(ended.code, `${line}: ${ended.stderr}`).toBe(code)
    return ended
  })

const commandOfNode = Effect.map(servedNode, ({ address }) => commandOf(address))

it.live("`kv put` replaces no value with an empty pipe, or with a lone line end", () =>
  Effect.gen(function* () {
    const sealog = yield* commandOfNode
    const blank = join(yield* temporaryDirectory, "blank")
    writeFileSync(blank, "\n")
    yield* sealog("kv put k secret")
    for (const line of ["k -", "-- k -", "k --file -", "k --file /dev/stdin", `k --file ${blank}`])
      for (const input of ["", "\n", "\r\n"])
        expect((yield* sealog(`kv put ${line}`, input, 1)).stderr).toContain('pass "" as VALUE')
    expect((yield* sealog("kv get k --raw")).stdout).toBe("secret")
  })
)

it.live("`kv put` stores an empty argument or file, and reads stdin for every `-`", () =>
  Effect.gen(function* () {
    const sealog = yield* commandOfNode
    const empty = join(yield* temporaryDirectory, "empty")
    writeFileSync(empty, "")
    for (const [line, input, value] of [
      ["-- k -", "secret", "secret"],
      [`k --file ${empty}`, "", ""],
      ["k -- -", "other", "other"],
      ["k --file /dev/null", "", ""],
      ["k -- -x", "", "-x"],
      ['k ""', "", ""],
      ["k -", "-", "-"],
      ["k -", "x\n", "x\n"]
    ] as const) {
      expect((yield* sealog(`kv put ${line}`, input)).stderr).toBe("")
      expect((yield* sealog("kv get k --raw")).stdout, line).toBe(value)
    }
  })
)

it.live("`kv import` refuses an empty prefix and an empty pipe, and skips leased keys", () =>
  Effect.gen(function* () {
    const sealog = yield* commandOfNode
    const { stderr } = yield* sealog('kv import --format env --prefix ""', "A=1\n", 1)
    expect(stderr).toContain("omit --prefix")
    for (const format of ["export", "jsonl", "csv", "etcd", "consul", "vault", "env"])
      for (const input of ["", "\n"]) yield* sealog(`kv import --format ${format}`, input, 1)
    yield* sealog("kv import --format csv", "key,value\n")
    const revisions = '"create_revision":2,"mod_revision":2,"version":1'
    for (const [format, input] of [
      ["etcd", `{"header":{},"kvs":[{"key":"YQ==","value":"eA==",${revisions},"lease":7}]}`],
      ["jsonl", `{"key":"a","value":"x","lease":"${"ab".repeat(16)}"}`]
    ]) {
      const { stdout } = yield* sealog(`kv import --json --format ${format}`, input)
      expect(JSON.parse(stdout)).toMatchObject({ count: 0, skippedLeased: 1 })
    }
    expect((yield* sealog("kv range --count")).stdout).toBe("0\n")

    const lock = `job/${WaiterKey.idOf("0".repeat(32))}`
    const lease = (yield* sealog("lease grant 3600")).stdout.trim()
    yield* sealog(`kv put ${lock} x --lease ${lease}`)
    const exported = (yield* sealog("kv export --include-leased")).stdout
    const { stdout } = yield* sealog("kv import --json", exported)
    expect(JSON.parse(stdout)).toMatchObject({ count: 0, skippedLeased: 1 })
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

it.live("`kv delete` deletes nothing if a bound is empty, even with `--all`", () =>
  Effect.gen(function* () {
    const sealog = yield* commandOfNode
    for (const key of ["a/1", "b"]) yield* sealog(`kv put ${key} 1`)
    for (const flag of ["--from", "--until", "--prefix"])
      expect((yield* sealog(`kv delete --all ${flag} ""`, "", 1)).stderr).toContain(
        `${flag} is empty`
      )
    expect((yield* sealog("kv delete --prefix a/ --until a0")).stdout).toContain("deleted 1 key")
    expect((yield* sealog("kv delete --all")).stdout).toContain("deleted 1 key")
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

it.live("a word of a flag may have capitals, but keys and values keep theirs", () =>
  Effect.gen(function* () {
    const sealog = yield* commandOfNode
    yield* sealog("kv import --format CSV --delimiter=Comma --log-level WARNING", "key,value\nK,V")
    yield* sealog("kv put --json=True True False --log-level Info")
    expect((yield* sealog("kv range --stale=False")).stdout).toBe("K\tV\nTrue\tFalse\n")
  })
)

it.live("a node starts with True, JSON and warning in its variables", () =>
  Effect.gen(function* () {
    const line = ["serve", "--data-dir", yield* temporaryDirectory, "--listen", "127.0.0.1:0"]
    const environment = {
      SEALOG_BEGIN_IN_PLAINTEXT: "True",
      SEALOG_LOG_FORMAT: "JSON",
      SEALOG_LOG_LEVEL: "warning",
      SEALOG_ELECTION_TIMEOUT: "2S",
      SEALOG_BALLAST_BYTES: "0"
    }
    const node = yield* CommandInProcess.start([...line, "--name", "n1"], { environment })
    expect(String(yield* node.lines(1))).toContain('"ready":true')
  })
)

it.live("a size or a duration that is refused names its unit", () =>
  Effect.gen(function* () {
    const serve = `serve --name n1 --listen 127.0.0.1:0 --data-dir ${yield* temporaryDirectory}`
    for (const [line, environment, unit] of [
      [serve, { SEALOG_BALLAST_BYTES: "64MB" }, /SEALOG_BALLAST_BYTES.* of bytes/],
      [serve, { SEALOG_ROTATE_KEYS_AFTER: "90d" }, /of days/],
      [`${serve} --keep-history 1.5`, {}, /--keep-history.* of mebibytes/],
      ["kv history 1GB", {}, /of mebibytes/],
      ["purge --grace 5m", {}, /of seconds/],
      ["kv put a b --expires-at 2030-01-01", {}, /of milliseconds/],
      ["kv put a b --ttl 1M", {}, /of seconds/]
    ] as const)
      expect((yield* CommandInProcess.run(line.split(" "), { environment })).stderr).toMatch(unit)
  })
)

it.live("a printed command takes a name that begins with a dash for a name", () =>
  Effect.gen(function* () {
    const sealog = yield* commandOfNode
    const { message } = new NotAVoter({ nodeName: NodeName.make("-h") })
    const { stderr } = yield* sealog(/`(member promote .*)`/.exec(message)![1]!, "", 1)
    expect(stderr).toMatch(/ -h\b.*\(MemberUnknown\)/)
  })
)
