/** SPEC §16: `snapshot restore` and `recover` say which KEKs and clients can use the new cluster. */
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../../support/ProcessSealog.ts"

it.live("a new cluster's slots, clients and fingerprint are named, in text and in JSON", () =>
  Effect.gen(function* () {
    const options = yield* Process.fresh
    const { directory, kekFile, nodeName } = options
    const at = (name: string) => join(directory, "..", name)
    const on = (data: string, line: string) =>
      Process.succeed(...line.split(" "), "--endpoint", join(data, "SOCKET"))
    const node = yield* Process.serve(options)
    const paper = JSON.parse(yield* on(directory, "encryption slot add safe --recovery --json"))
    yield* on(directory, `access add shop --role read --out ${at("shop")}`)
    yield* on(directory, `snapshot save --out ${at("snapshot")}`)
    yield* Process.stop(node, "SIGTERM")
    const lines = [
      ["snapshot", "restore", at("snapshot"), "--name", nodeName, "--data-dir"],
      ["recover", "--data-dir", directory, "--into"]
    ]
    for (const line of lines) {
      const run = (name: string, ...flags: ReadonlyArray<string>) =>
        Process.sealog(...line, at(`${line[0]}-${name}`), "--kek-file", kekFile, ...flags)
      const kept = yield* run("kept", "--keep-access")
      expect(kept.stdout).toMatch(/open the new cluster: kek, safe \(recovery key\)\. .* is back/)
      expect(kept.stdout).toMatch(/have access: shop\. If a client was removed .* is back/)
      expect(kept.stdout).toContain("fencing numbers need 64 bits")
      expect(kept.stderr).toBe("")
      const keptJson = Process.json(yield* run("kept-json", "--keep-access", "--json"))
      expect(keptJson).toMatchObject({ slots: ["kek", "safe"], clients: ["shop"] })
      expect(keptJson).not.toHaveProperty("fingerprint")

      const renewed = yield* run("new", "--json")
      const data = at(`${line[0]}-new`)
      yield* Process.serve({ ...options, directory: data })
      const { fingerprint } = JSON.parse(yield* on(data, "encryption status --json"))
      expect(fingerprint).not.toBe(paper.fingerprint)
      expect(Process.json(renewed)).toMatchObject({
        slots: ["kek", "safe"],
        clients: [],
        fingerprint
      })
      expect(renewed.stderr).toMatch(
        new RegExp(`^warning: .* write down .*: --fingerprint ${fingerprint.slice(0, 32)}\n$`)
      )
    }
  })
)
