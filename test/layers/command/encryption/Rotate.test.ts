/** SPEC §18: `sealog encryption rotate` needs a confirmation, and says what became of each key. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Rotate from "../../../../src/layers/command/encryption/Rotate.ts"
import * as Process from "../../../support/ProcessSealog.ts"
import { servedNode } from "../../../support/ServedNode.ts"

it.live(
  "`rotate` needs `--yes`, reports each member and key, and the status shows the kept key",
  () =>
    Effect.gen(function* () {
      const at = ["--endpoint", (yield* servedNode).address]
      const run = (line: string) => Process.sealog(...line.split(" "), ...at)
      const succeed = (line: string) => Process.succeed(...line.split(" "), ...at)
      yield* Effect.forEach(["kv put k canary", "encryption enable --yes"], succeed)
      expect(yield* run("encryption rotate")).toMatchObject({
        code: 1,
        stderr: expect.stringContaining("pass --yes")
      })
      expect(yield* succeed("encryption status")).not.toContain("reading")
      expect(yield* run("encryption rotate --yes")).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(
          /^storage key \d+ and raft key \d+ are active.*\nkey \d+ is deleted\nkey \d+ encrypts nothing, and stays because the cluster's fingerprint/
        ),
        stderr: expect.stringMatching(/`sealog access renew-key` first.*^n1: done in \d+ ms$/ms)
      })
      const { keptKeys, retiredKeyIds } = JSON.parse(
        yield* succeed("encryption rotate --yes --json")
      )
      expect(retiredKeyIds).toHaveLength(2)
      expect(yield* succeed("encryption status")).toMatch(
        new RegExp(`^${keptKeys[0].keyId} +storage .* fingerprint only`, "m")
      )
      expect(yield* succeed("kv get k")).toContain("canary")
    })
)

it("the answer says that it has resumed, and names the clients that need an old key", () => {
  const keys = { storageKeyId: 3, raftKeyId: 4, keptKeys: [{ keyId: 1, clients: ["a", "b"] }] }
  expect(
    Rotate.textOf({ begunIndex: 9, wasResumed: true, retiredKeyIds: [], ...keys } as never)
  ).toMatch(/^finished a rotation that .*\n.*\nkey 1 .* access files of a, b may.*retire-dek 1`$/)
})
