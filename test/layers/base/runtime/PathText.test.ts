/** No error quotes a secret that was passed where a path belongs. */
import { createHash } from "node:crypto"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { inspect } from "node:util"
import { expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import { importKeys } from "../../../../src/client.ts"
import * as RecoveryKey from "../../../../src/domain/encryption/RecoveryKey.ts"
import {
  KekProvider,
  KekProviderFile,
  KekProviderNone,
  Member,
  NodeName,
  restoreSnapshot,
  runProcedure
} from "../../../../src/index.ts"
import * as PathText from "../../../../src/layers/base/runtime/PathText.ts"
import * as CertificateFile from "../../../../src/layers/encryption/keys/CertificateFile.ts"
import * as Tokens from "../../../../src/layers/http/Tokens.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const temporaryDirectory = TemporaryDirectory.make("path-text")

it("a message hides an encryption key that was passed instead of a path, whether in hex, base64 or another encoding", () => {
  for (let seed = 0; seed < 1_000; seed++) {
    const key = createHash("sha256").update(`${seed}`).digest()
    const encodings = ["hex", "base64", "base64url", "utf8"] as const
    const texts = [
      ...encodings.map((encoding) => key.toString(encoding)),
      key.toString("base64").replace("=", ""),
      Buffer.concat([key, key.subarray(0, 4)]).toString("base64url"),
      RecoveryKey.textOf(key.subarray(0, RecoveryKey.entropyBytes))
    ]
    expect(texts.filter((text) => PathText.of(text) !== PathText.description)).toEqual([])
  }
})

it.each([
  "PASSWORD=x",
  "key,value\r\na,b",
  "password: x",
  '{"secret":"x"}',
  "-----BEGIN PRIVATE KEY----- abc -----END PRIVATE KEY-----",
  "postgres://app:x@db/app",
  "shop correct.horse.battery.staple read",
  "550e8400-e29b-41d4-a716-446655440000",
  "/run/secrets/q3ZxT9bKfW2mLp8RvYc1Hd",
  "/Qx7/bKfW2mLp8/RvYc1HdTz",
  "x.".repeat(200)
])("a message hides a path argument that looks like a secret or file content, case %#", (text) =>
  expect(PathText.of(text)).toBe(PathText.description)
)

it.each([
  "kek",
  "../.env.production",
  "production-cluster-kek-2026",
  "SEALOG_PRODUCTION_KEK_2026",
  "/run/credentials/sealog.service/kek",
  "/run/secrets/SEALOG_KEK",
  "secrets/PROD/SEALOG_KEK_2026",
  "/home/ubuntu/projects/shop/secrets/prod/kek",
  "/Users/Jo/Documents/Sealog/kek",
  "/Users/Jo Smith/Library/Application Support/shop.access",
  "C:\\Users\\Jo\\shop.access",
  "/tmp/sealog-aB3xYz/secrets/kek",
  "backups/2026-12-21T02:00:00.000Z.snapshot",
  "schlüssel.txt"
])("a message shows the ordinary path %s, even if the file does not exist", (path) =>
  expect(PathText.of(path)).toBe(path)
)

it.live(
  "a message shows the path of an existing file, even if its name looks like file content",
  () =>
    Effect.map(temporaryDirectory, (directory) => {
      const path = join(directory, "day=monday")
      writeFileSync(path, "")
      expect(PathText.of(path)).toBe(path)
    })
)

const text = "HOST=db\nPASSWORD=canary\n"
const nodeName = NodeName.make("n1")

type Call = (path: string, directory: string) => Effect.Effect<unknown, unknown>

const calls: Record<string, Call> = {
  importKeys: (from) =>
    Effect.provide(runProcedure(importKeys({ from, format: "env" })), quietNode()),
  restoreSnapshot: (from, directory) =>
    Effect.provide(
      runProcedure(restoreSnapshot({ from, directory, nodeName })),
      KekProviderNone.layer
    ),
  KekProviderFile: (path) =>
    Effect.provide(
      KekProvider.use(({ load }) => load),
      KekProviderFile.layer({ path })
    ),
  "a certificate": (path) =>
    Effect.scoped(Layer.build(CertificateFile.layer({ certificate: path, key: path }))),
  "a token file": (path) => Tokens.read(path),
  bootstrapSecret: (bootstrapSecret, directory) =>
    Effect.void.pipe(
      Effect.provide(
        Member.layerKv({ directory, nodeName, bootstrap: { n1: "127.0.0.1:1" }, bootstrapSecret })
      ),
      Effect.provide(KekProviderNone.layer)
    )
}

it.live.each(Object.entries(calls))(
  "if file content is passed instead of a path for %s, neither the error nor its cause shows that content",
  ([, call]) =>
    Effect.gen(function* () {
      for (const content of [text, `${text}\0`, text.repeat(500), Buffer.from(text)]) {
        const cause = yield* Effect.flip(
          Effect.sandbox(call(content as string, yield* temporaryDirectory))
        )
        const shown = `${Cause.pretty(cause)}${inspect(cause, { depth: 9 })}${JSON.stringify(cause)}`
        expect(shown).not.toContain("canary")
        expect(shown).toMatch(
          typeof content === "string" ? /not shown/ : /not shown|not Buffer|must be/
        )
      }
    })
)

it.live(
  "a CLI command that gets a file's content instead of its path fails without printing that content",
  () =>
    Effect.gen(function* () {
      const at = `--endpoint ${(yield* servedNode).address}`
      for (const line of [
        `kv import ${at} --format env --in`,
        `kv txn ${at} --file`,
        `kv put k ${at} --file`,
        "status --access",
        "status --config",
        "snapshot inspect",
        "snapshot verify",
        "encryption recovery verify --kek-file",
        "encryption recovery verify --kek-env"
      ]) {
        const { code, stderr, stdout } = yield* CommandInProcess.run([
          "--json",
          ...line.split(" "),
          text
        ])
        expect(code, line).not.toBe(0)
        expect(stdout + stderr, line).toContain("not shown")
        expect(stdout + stderr, line).not.toContain("canary")
      }
    })
)
