/** A command names the real cause if it cannot use a KEK source, a backup or a directory. */
import { execFileSync } from "node:child_process"
import { existsSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { gzipSync, zstdCompressSync } from "node:zlib"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as RestartRisk from "../../../src/domain/base/telemetry/RestartRisk.ts"
import { run } from "../../support/CommandInProcess.ts"
import { assertRefused, temporaryDirectory } from "../../support/ProcessSealog.ts"

const newPath = Effect.map(temporaryDirectory, (directory) => join(directory, "file"))
const loadKek = ["encryption", "recovery", "verify"]

it("the advice for a replaced KEK file warns of a removed KEK before it mentions `slot add`", () => {
  expect(RestartRisk.remedyOf("kek")).toMatch(/a KEK that you have removed.*slot add/)
})

it.live("a pipe as --kek-file gets the advice to use a KEK command", () =>
  Effect.gen(function* () {
    const pipe = yield* newPath
    execFileSync("mkfifo", [pipe])
    const refused = yield* run([...loadKek, "--kek-file", pipe])
    assertRefused(refused, /pipe.*KEK command.*KekUnavailable/)
    expect(refused.stderr).not.toContain("read access")
  })
)

it.live("conflicting KEK sources are named with their origins, and without their values", () =>
  Effect.gen(function* () {
    const config = yield* newPath
    writeFileSync(
      config,
      "SEALOG_KEK_FILE=canary\nSEALOG_KEK_ENV=canary\nSEALOG_KEK_COMMAND=canary\n"
    )
    const refused = yield* run([...loadKek, "--kek-file=canary", "--config", config], {
      environment: { SEALOG_KEK_ENV: "canary" }
    })
    assertRefused(refused, /TwoKekSources/)
    expect(refused.stderr).toContain(
      `--kek-file on the command line, and SEALOG_KEK_ENV in the environment, and SEALOG_KEK_COMMAND in ${config};`
    )
    expect(refused.stderr).not.toContain("canary")
  })
)

it.live.each([
  ["gzip", gzipSync],
  ["zstd", zstdCompressSync]
] as const)("a compressed backup is named as such: %s", ([name, compress]) =>
  Effect.gen(function* () {
    const [file, input] = [yield* newPath, compress("SEALFIL")]
    writeFileSync(file, input)
    const advice = new RegExp(`compressed with ${name}.*${name} -dc.*SnapshotCorrupted`)
    assertRefused(yield* run(["snapshot", "inspect", file]), advice)
    assertRefused(yield* run(["snapshot", "verify", "-"], { input }), advice)
  })
)

it.live("`report` warns of a --data-dir that does not exist, and still writes its file", () =>
  Effect.gen(function* () {
    const [out, directory] = [yield* newPath, yield* newPath]
    const { code, stderr } = yield* run(["report", "--out", out, "--data-dir", directory])
    expect(stderr).toMatch(/warning: data directory .* no such file or directory/)
    expect([code, existsSync(out)]).toEqual([0, true])
  })
)
