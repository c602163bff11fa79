/** A command line is either obeyed or refused, and a refusal never prints a value. */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { assertRefused, succeed, temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNode } from "../../support/ServedNode.ts"

const run = (line: string) => CommandInProcess.run(line.split(" "))

it.live.each([
  "kv put k -Qv7",
  "kv put k -Qh7",
  "kv put k -vh",
  "kv put k -v",
  "kv put k -h",
  "kv put k -v=1",
  "kv put k --version",
  "kv put k --no-help",
  "kv put k --help=no",
  "kv put k --completions=sh",
  "kv put -h -- v",
  "kv get -hv",
  "kv get --stale k -v"
])(
  "a command whose value looks like a built-in flag is refused, with the advice to put `--` before the value: `%s`",
  (line) => Effect.map(run(line), (ended) => assertRefused(ended, /put `--` before/))
)

it.live.each([
  "-h",
  "-v",
  "--json --version",
  "--version --endpoint 127.0.0.1:1",
  "--completions=fish",
  "--log-level info kv put -h",
  "kv put --endpoint 127.0.0.1:1 -h",
  "kv put k v --help",
  "lock job --help -- ls",
  "status -v"
])(
  "a command line that asks for help, the version or completions prints them and exits with 0: `%s`",
  (line) =>
    Effect.map(run(line), ({ code, stdout }) => {
      expect(code).toBe(0)
      if (line.includes("--completions")) expect(stdout).toContain("complete -c sealog")
      else expect(stdout).toMatch(/-v\b|--version/.test(line) ? /^sealog v?\d\S+\n$/ : /^USAGE$/m)
    })
)

it.live.each([
  "kv put k -zqzq",
  "kv put k --zqzq",
  "kv put k --zqzq --endpoint 127.0.0.1:1",
  "kv put k -----BEGIN\nzqzq",
  "kv put k two zqzq",
  "kv put k v --nope=zqzq",
  "kv put k --lease zqzq",
  "kv put k --json=zqzq",
  "kv put k v --key-base64=zqzq",
  "kv range --prefix --zqzq",
  "kv range --limit zqzq",
  "lock job -pzqzq mysql",
  "kek generate --kek-pkcs11 pkcs11:?pin-value=zqzq"
])(
  "the error for an invalid command line does not repeat the typed value, which may be secret: %j",
  (line) =>
    Effect.map(run(`--json ${line}`), ({ code, stderr, stdout }) => {
      expect(code).toBe(1)
      expect(stdout + stderr).not.toMatch(/zq|-z|-q/)
    })
)

it.live.each([
  ["help", /`sealog --help`/],
  ["kv help", /`sealog kv --help`/],
  ["kv del k", /`sealog kv delete`/],
  ["kv list", /`sealog kv range`/],
  ["kv set k v", /`sealog kv put`/],
  ["member delete n1", /`sealog member remove`/],
  ["lease extend", /choose one of: grant, keep/],
  ["status --endpont x", /--endpont.*--endpoint/],
  ["kv range --prefix -h", /--prefix=VALUE/],
  ["snapshot save --out file -v", /argument 5/],
  ["lease grant 1y", /a number of seconds/],
  ["lease grant 1e308", /a number of seconds/],
  ["kv watch --revision -1", /Expected a revision/],
  ["kv watch --revision 9007199254740991", /Expected a revision/],
  ["kv history 65537", /a number of mebibytes/],
  [`access add a --role read --out a --prefix ${"é".repeat(512)}/`, /at most 1024 bytes/]
] as const)(
  "a mistyped command is refused with a hint at the right usage (case %#)",
  ([line, sentence]) => Effect.map(run(line), (ended) => assertRefused(ended, sentence))
)

it.live("`kv put` stores a key and a value that look like flags if they follow `--`", () =>
  Effect.gen(function* () {
    const at = `--endpoint=${(yield* servedNode).address}`
    for (const text of ["-Qv7", "-h", "--help", "--version", "--"]) {
      yield* succeed("kv", "put", at, "--", text, text)
      expect(yield* succeed("kv", "get", at, "--", text)).toBe(`${text}\n`)
    }
  })
)

it.live(
  "`kv range --count` and `kv delete` cover only the keys that match both `--prefix` and `--from` or `--until`",
  () =>
    Effect.gen(function* () {
      const { address } = yield* servedNode
      const kv = (line: string) =>
        Effect.map(run(`kv ${line} --endpoint ${address}`), ({ stdout }) => stdout)
      for (const key of ["a", "b/1", "b/2", "c"]) yield* kv(`put ${key} v`)
      expect(yield* kv("range --count --prefix b/ --until b/2")).toBe("1\n")
      yield* kv("delete --prefix b/ --from c")
      yield* kv("delete --prefix b/ --from b/2")
      expect(yield* kv("range --keys-only")).toBe("a\nb/1\nc\n")
    })
)

it.live.each(["run --prefix app/", "lock job"])(
  "`%s` passes on every argument after the name of its command",
  (start) =>
    Effect.gen(function* () {
      const at = `--endpoint ${(yield* servedNode).address}`
      const job = join(yield* temporaryDirectory, "job")
      writeFileSync(job, '#!/bin/sh\nprintf %s "$*" >"$0.out"', { mode: 0o700 })
      yield* run(`kv put app/A 1 ${at}`)
      for (const rest of [
        "--json x --log-level=error",
        "--config missing --endpoint 127.0.0.1:1",
        "x -- --watch",
        "--ttl 1h --prefix b/",
        "--help",
        "-h -v -pzqzq"
      ])
        for (const separator of ["", "-- "]) {
          const ended = yield* run(`${start} ${at} ${separator}${job} ${rest}`)
          expect(ended).toMatchObject({ code: 0, stderr: "", stdout: "" })
          expect(readFileSync(`${job}.out`, "utf8")).toBe(rest)
        }
    })
)
