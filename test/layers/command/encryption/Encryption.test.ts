/** What `sealog encryption …` answers when it refuses: the way on that fits the state of the cluster. */

import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { KeyPurpose } from "../../../../src/domain/encryption/DataKey.ts"
import type { EncryptionStatus } from "../../../../src/domain/server/api/AdminApi.ts"
import * as Process from "../../../support/ProcessSealog.ts"
import { servedNode } from "../../../support/ServedNode.ts"

const clusterWithKeys = Effect.gen(function* () {
  const { address } = yield* servedNode
  const run = Effect.fnUntraced(function* (...line: ReadonlyArray<string>) {
    const ended = yield* Process.sealog(...line, "--endpoint", address)
    assert.strictEqual(ended.code, 0, ended.stderr)
    return ended
  })
  yield* run("encryption", "enable-storage-envelope")
  const activeKeyOf = Effect.fnUntraced(function* (purpose: KeyPurpose) {
    const status = Process.json(yield* run("encryption", "status", "--json")) as EncryptionStatus
    return `${status.keys.find((key) => key.isActive && key.purpose === purpose)?.id}`
  })
  const retire = (key: string) =>
    Process.sealog("encryption", "retire-dek", key, "--endpoint", address)
  return { activeKeyOf, address, retire, run }
})

describe("`sealog encryption retire-dek`", () => {
  it.live("refuses to retire an active DEK, and suggests `rotate-dek` to replace it first", () =>
    Effect.gen(function* () {
      const { activeKeyOf, retire, run } = yield* clusterWithKeys
      // Values under it would be found, but no rewrite can end that while the key is active.
      yield* run("kv", "put", "k", "v")
      for (const purpose of ["storage", "raft"] as const) {
        const key = yield* activeKeyOf(purpose)
        expect((yield* retire(key)).stderr).toBe(
          `sealog: key ${key} is not retired: it is the active ${purpose} key, so replace it first with \`sealog encryption rotate-dek --purpose ${purpose}\` (DekNeeded)\n`
        )
      }
    })
  )

  it.live(
    "refuses to retire the active DEK, and suggests `access renew-key`, if the cluster's fingerprint derives from that DEK",
    () =>
      Effect.gen(function* () {
        const { activeKeyOf, retire, run } = yield* clusterWithKeys
        const out = join(yield* Process.temporaryDirectory, "admin.access")
        const key = yield* activeKeyOf("storage")
        yield* run("access", "add", "ops", "--role", "admin", "--out", out)
        const refused = yield* Process.sealog("encryption", "retire-dek", key, "--access", out)
        expect(refused.stderr).toBe(
          `sealog: key ${key} is not retired: it is the active storage key, and the cluster's fingerprint is derived from it; run \`sealog access renew-key\` to replace the key and the fingerprint, then give clients the new fingerprint (DekNeeded)\n`
        )
        expect((yield* retire(key)).stderr).toMatch(/AccessDenied/)
      })
  )
})

it.live("`sealog encryption audit` exits with 1 while plaintext is left", () =>
  Effect.gen(function* () {
    const { address } = yield* clusterWithKeys
    const audit = yield* Process.sealog("encryption", "audit", "--json", "--endpoint", address)
    expect(audit.code).toBe(1)
    expect(JSON.parse(audit.stdout)).toMatchObject({ isClean: false })
  })
)
