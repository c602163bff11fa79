/**
 * SPEC §16: an attacker who can write to the backup location cannot create a backup that the KEK accepts.
 * This holds for a plaintext backup and for one encrypted for the slots, whose public keys are in every
 * backup.
 */
import { randomBytes } from "node:crypto"
import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { DataKey } from "../../src/domain/encryption/DataKey.ts"
import * as SlottedDek from "../../src/domain/encryption/SlottedDek.ts"
import type { KeyId } from "../../src/domain/Ids.ts"
import * as NodeKey from "../../src/domain/replication/peer/NodeKey.ts"
import {
  provable,
  SnapshotFileReader,
  SnapshotFileWriter
} from "../../src/domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../src/domain/replication/snapshot/SnapshotProof.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, json, sealog, succeed } from "../support/ProcessSealog.ts"

/** Encrypts the content of `plaintext` for the KEKs that open `backup`. This needs no secret key. */
function forge(backup: Buffer, plaintext: Buffer): Buffer {
  const reader = new SnapshotFileReader()
  reader.push(backup)
  const head = Result.getOrThrow(reader.head())!
  const { slots } = SlottedDek.read(head.slot!.wrapped)!
  const { clusterId } = head
  const identity = { id: 7 as KeyId, purpose: "storage", clusterId } as const
  const key = new DataKey(identity, Uint8Array.from(randomBytes(32)))
  const slot = { keyId: key.id, wrapped: SlottedDek.seal({ slots, isExposed: false }, key) }
  // The backup's proofs are public too, so they are copied. The signature is the attacker's.
  const signature = SnapshotProof.sign(NodeKey.ofSeed(randomBytes(32)), provable({ ...head, slot }))
  const origin = { ...head.origin, signature }
  const writer = new SnapshotFileWriter({ ...head, slot, origin }, key)
  const own = new SnapshotFileReader()
  own.push(plaintext)
  Result.getOrThrow(own.head())
  const parts = [writer.begin]
  for (;;) {
    const content = Result.getOrThrow(own.next(undefined))
    if (content === undefined) return Buffer.concat(parts)
    parts.push(writer.frame(content, own.isComplete))
  }
}

it.live(
  "verifying, restoring or rewrapping a backup that was forged without the KEK is refused, and --allow-unauthenticated lets it be verified",
  () =>
    Effect.gen(function* () {
      const { all, fileOf: at, kek } = yield* ProcessCluster.setUp(2)
      const [victim, own] = all as [ProcessCluster.Place, ProcessCluster.Place]
      const cluster = ["--endpoint", victim.listen]
      yield* ProcessCluster.serveAt(victim, kek)
      const slot = ["encryption", "slot", "add", "safe", "--recovery", "--json"]
      const added = json(yield* sealog(...slot, ...cluster)) as Record<string, string>
      writeFileSync(at("paper"), added.recoveryKey!, { mode: 0o600 })
      const recoveryFlags = ["--kek-file", at("paper"), "--fingerprint", added.fingerprint!]
      yield* succeed("kv", "put", "price", "100", ...cluster)
      yield* succeed("snapshot", "save", "--out", at("backup"), ...cluster)
      // The attacker's node, which has none of the victim's keys.
      yield* ProcessCluster.serveAt(own)
      yield* succeed("kv", "put", "price", "1", "--endpoint", own.listen)
      yield* succeed("snapshot", "save", "--out", at("clear"), "--endpoint", own.listen)
      const [backup, plaintext] = [readFileSync(at("backup")), readFileSync(at("clear"))]
      writeFileSync(at("forged"), forge(backup, plaintext))

      const uses = (name: string) => [
        ["verify", at(name), ...kek],
        ["restore", at(name), "--data-dir", at(`from-${name}`), "--name", "a", ...kek],
        ["rewrap", at(name), "--out", at(`again-${name}`), ...kek, ...cluster]
      ]
      for (const name of ["clear", "forged"]) {
        for (const use of uses(name)) {
          const hasNoKek = name === "clear" && use[0] === "rewrap"
          const message = hasNoKek
            ? /is not encrypted, so it has no KEK to replace.*SnapshotInClear/
            : /verify the origin .*--allow-unauthenticated .*SnapshotNotAuthenticated/
          assertRefused(yield* sealog("snapshot", ...use), message)
        }
        assert.isFalse(existsSync(at(`from-${name}`)) || existsSync(at(`again-${name}`)))
        const allowed = ["--allow-unauthenticated", "--json", ...kek]
        const report = json(yield* sealog("snapshot", "verify", at(name), ...allowed))
        expect(report).toMatchObject({ keyCount: 1, authenticated: false })
      }
      const verifyWithRecoveryKey = (name: string) =>
        sealog("snapshot", "verify", at(name), ...recoveryFlags)
      assertRefused(
        yield* verifyWithRecoveryKey("forged"),
        /not signed by the cluster whose fingerprint you passed/
      )
      assertRefused(yield* verifyWithRecoveryKey("clear"), /it is not encrypted/)
      const drill = ["encryption", "recovery", "verify", "--kek-file", at("paper")]
      assertRefused(yield* sealog(...drill, "--file", at("clear")), /NothingToDecrypt/)
      assert.strictEqual((yield* verifyWithRecoveryKey("backup")).code, 0)
      for (const use of uses("backup")) {
        const report = json(yield* sealog("snapshot", ...use, "--json"))
        expect(report).toMatchObject({ authenticated: true })
      }
    })
)
