/**
 * SPEC §18: rotates both DEKs on the command line in each phase, and reads everything back after a restart.
 * For three nodes, see `test/layers/encryption/keys/DekRotationCluster.test.ts`.
 */
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import type { KeyStatus as Key } from "../../src/domain/server/api/AdminApi.ts"
import * as Process from "../support/ProcessSealog.ts"

type KeyStatus = typeof Key.Type

interface Rotated {
  readonly keyId: number
  readonly replacedKeyId: number
  readonly index: number
  readonly wasAlreadyRotated: boolean
}

const purposes = ["storage", "raft"] as const

const rotateDek = (address: string, ...given: ReadonlyArray<string>) =>
  Process.sealog("encryption", "rotate-dek", "--endpoint", address, "--purpose", ...given)

const text = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString()

/** Returns the fields of a key that do not change as the log grows. */
const identityOf = ({ createdIndex, id, isActive, purpose }: KeyStatus) => [
  ...[id, purpose],
  ...[isActive, createdIndex]
]

describe("sealog encryption rotate-dek", () => {
  it.live(
    "is refused in phase 0, rotates a DEK in phases 1 and 2, and does nothing if --replaces names an already rotated DEK",
    () =>
      Effect.gen(function* () {
        const options = yield* Process.freshInPlaintext
        const node = yield* Process.serve(options)
        const client = yield* PlainClient.connect(node.endpoint)
        for (const purpose of purposes) {
          const refused = yield* rotateDek(node.address, purpose)
          Process.assertRefused(refused, /run `sealog encryption enable-storage-envelope`/)
        }
        const written: Array<string> = []
        const write = (key: string) =>
          Effect.map(client.put(key, `value of ${key}`), () => written.push(key))

        let last: Rotated | undefined
        for (const enable of ["EnableStorageEnvelope", "EnableRaftEnvelope"] as const) {
          yield* client.call(enable)
          yield* write(`${enable}: before`)
          for (const purpose of purposes) {
            last = Process.json(yield* rotateDek(node.address, purpose, "--json")) as Rotated
            assert.isFalse(last.wasAlreadyRotated)
            yield* write(`${enable}: after ${purpose}`)
          }
        }
        const done = last!
        const named = ["--replaces", `${done.replacedKeyId}`]
        const again = yield* rotateDek(node.address, "raft", ...named, "--json")
        assert.deepStrictEqual(Process.json(again), { ...done, wasAlreadyRotated: true })
        const inWords = yield* rotateDek(node.address, "storage")
        assert.match(
          inWords.stdout,
          /^storage key \d+ rotated at index \d+; key \d+ is active, and/
        )
        const unknown = yield* rotateDek(node.address, "raft", "--replaces", "1")
        Process.assertRefused(unknown, /no raft key 1; see `sealog encryption status`/)

        const { keys } = yield* client.call("EncryptionStatus")
        assert.strictEqual(keys.filter(({ isActive }) => isActive).length, 2)
        assert.strictEqual(keys.length, 2 + 4 + 1)
        assert.isTrue(keys.find(({ id }) => id === done.keyId)?.isActive)
        yield* Process.stop(node, "SIGKILL")

        const restarted = yield* Process.serve(options)
        const reader = yield* PlainClient.connect(restarted.endpoint)
        yield* reader.put("after the restart", "value of after the restart")
        for (const key of [...written, "after the restart"]) {
          assert.strictEqual(text((yield* reader.get(key))?.value), `value of ${key}`)
        }
        const keysAfterRestart = (yield* reader.call("EncryptionStatus")).keys
        assert.deepStrictEqual(keysAfterRestart.map(identityOf), keys.map(identityOf))
      })
  )
})
