/** `access add` opens only the keys that were meant. */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import * as Process from "../../support/ProcessSealog.ts"
import { servedNode } from "../../support/ServedNode.ts"

it.live("`access add` needs a prefix that ends in a separator or in `*`", () =>
  Effect.gen(function* () {
    const directory = yield* Process.temporaryDirectory
    const { address } = yield* servedNode
    const environment: Record<string, string> = { SEALOG_ENDPOINT: address }
    const sealog = (...line: ReadonlyArray<string>) => CommandInProcess.run(line, { environment })
    const add = (name: string, prefix: string) =>
      sealog(
        "access",
        "add",
        name,
        "--role=read",
        "--prefix",
        prefix,
        "--out",
        join(directory, name)
      )
    yield* sealog("encryption", "enable-storage-envelope")
    const admin = join(directory, "admin")
    yield* sealog("access", "add", "admin", "--role=admin", "--out", admin)
    environment.SEALOG_ACCESS = admin
    for (const prefix of ["", "tenants/1", "café", "cafe\u0301"])
      Process.assertRefused(yield* add("refused", prefix), /end in a separator/)
    expect(existsSync(join(directory, "refused"))).toBe(false)

    for (const [at, prefix] of ["t/1/", "session:", "APP_", "t/1*", "t/*", "a**", "*"].entries())
      expect(yield* add(`c${at}`, prefix)).toMatchObject({ code: 0, stderr: "" })
    expect(Process.json(yield* sealog("access", "list", "--json"))).toMatchObject({
      clients: ["", "t/1/", "session:", "APP_", "t/1", "t/", "a*", ""].map((prefix) => ({ prefix }))
    })
  })
)

it.live("`access change` prints both rights, and a forgotten prefix opens no key", () =>
  Effect.gen(function* () {
    const directory = yield* Process.temporaryDirectory
    const { address } = yield* servedNode
    const environment: Record<string, string> = { SEALOG_ENDPOINT: address }
    const sealog = (line: string, ...rest: ReadonlyArray<string>) =>
      CommandInProcess.run([...line.split(" "), ...rest], { environment })
    const [admin, team] = [join(directory, "admin"), join(directory, "team")]
    yield* sealog("encryption enable-storage-envelope")
    yield* sealog("access add admin --role admin --out", admin)
    environment.SEALOG_ACCESS = admin
    const add = "access add team --role write --read-prefix s/"
    Process.assertRefused(yield* sealog(`${add} --out`, team), /needs a --prefix/)
    yield* sealog(`${add} --prefix a/ --prefix b/ --out`, team)
    const scope = "keys with prefix a/, keys with prefix b/, keys with prefix s/ (read only)"
    expect((yield* sealog("access list")).stdout).toContain(scope)

    Process.assertRefused(yield* sealog("access change team --role write"), /pass --all/)
    Process.assertRefused(yield* sealog("access change other --role metrics"), /no client has/)
    expect((yield* sealog("access change team --role read --all")).stdout).toContain(
      `before: role write, for ${scope}\nafter:  role read, for all keys`
    )
  })
)
