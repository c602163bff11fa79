/**
 * Checks that a KEK decrypts a data directory or a snapshot, for `encryption recovery verify` (SPEC §18).
 *
 * Proof: `test/e2e/RecoveryKey.test.ts`, `test/security/ForgedSnapshot.test.ts`.
 */

import { access, constants, cp, mkdtemp } from "node:fs/promises"
import { tmpdir } from "node:os"
import { basename, join } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import type { KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { EncryptionNotBootstrapped, KekMismatch } from "../../../domain/encryption/Errors.ts"
import type { WrappedKey } from "../../../domain/encryption/SidecarState.ts"
import * as SlottedDek from "../../../domain/encryption/SlottedDek.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import { DataDirectoryFailure, EncryptionStateMissing } from "../../../domain/storage/Errors.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as HeldKeks from "../../encryption/keys/HeldKeks.ts"
import * as LmdbRemoval from "../../storage/LmdbRemoval.ts"
import { groupId } from "../Node.ts"
import * as StoppedNode from "../StoppedNode.ts"
import * as SnapshotReading from "./SnapshotReading.ts"
import * as SnapshotVerify from "./SnapshotVerify.ts"

/** The snapshot is plaintext, so any KEK would pass the check. */
export class NothingToDecrypt extends ReadableError.Tagged("NothingToDecrypt")<{
  readonly path: string
}> {
  override get message() {
    return `the snapshot ${this.path} is not encrypted, so it cannot test a KEK; use a snapshot of the encrypted cluster`
  }
}

/** The drill has no `--allow-unauthenticated`, so its message must not suggest that flag. */
class OtherFingerprint extends SnapshotReading.SnapshotNotAuthenticated {
  override get message() {
    return `the snapshot ${this.path} is not signed by the cluster whose fingerprint you passed. Check the fingerprint, or omit it to test only the KEK`
  }
}

/**
 * Decrypts the data keys and returns their count. On failure, the error lists the id of each key that could
 * not be decrypted.
 */
const openKeys = Effect.fnUntraced(function* (
  path: string,
  keys: ReadonlyArray<WrappedKey>,
  kek: KeyEncryptionKey
) {
  if (keys.length === 0) return yield* new EncryptionNotBootstrapped({})
  const keyIds = HeldKeks.unwrapAll([kek], keys).mismatched
  if (keyIds.length === 0) return keys.length
  const slots = SlottedDek.labelsOf(keys[0]!.wrapped)
  return yield* new KekMismatch({ keyIds, opening: { kind: "directory", path }, slots })
})

/**
 * Returns the directory, or a private temporary copy if its volume is read-only. Opening the stores needs to
 * write: it takes locks, and adds the tables that an earlier release did not have.
 */
const writable = (directory: string): Effect.Effect<string, DataDirectoryFailure, Scope.Scope> =>
  Effect.gen(function* () {
    const isReadOnly = yield* Effect.promise(() =>
      access(join(directory, "log"), constants.W_OK).then(
        () => false,
        ({ code }: NodeJS.ErrnoException) => code === "EROFS"
      )
    )
    if (!isReadOnly) return directory
    const attempt = <A>(work: () => Promise<A>): Effect.Effect<A, DataDirectoryFailure> =>
      Effect.tryPromise({
        try: work,
        catch: (cause) =>
          new DataDirectoryFailure({ directory, operation: "copy to TMPDIR", cause })
      })
    const copy = yield* Effect.acquireRelease(
      attempt(() => mkdtemp(join(tmpdir(), "sealog-drill-"))),
      (path) => Effect.orDie(LmdbRemoval.remove(path))
    )
    const options = {
      recursive: true,
      dereference: true,
      filter: (path: string) => basename(path) !== "lost+found"
    }
    for (const name of ["log", "state"]) {
      // `cp` cannot be cancelled, and must end before the copy is removed.
      yield* Effect.uninterruptible(
        attempt(() => cp(join(directory, name), join(copy, name), options))
      )
    }
    return copy
  })

export const ofDirectory = (directory: string, kek: KeyEncryptionKey) =>
  Effect.gen(function* () {
    const { reader } = yield* StateStore
    const state = yield* Effect.fromResult(ReplicatedState.loadHead(reader, groupId))
    if (state === undefined) return yield* new EncryptionStateMissing({ directory })
    const { clusterId, keys } = state.sidecar
    return { clusterId, dataKeys: yield* openKeys(directory, keys, kek) }
  }).pipe(
    Effect.provide(
      Layer.unwrap(
        Effect.map(writable(directory), (path) => StoppedNode.stores({ directory: path }))
      )
    ),
    Effect.scoped
  )

/**
 * Checks that the KEK decrypts a snapshot's data keys and values. Accepts a file of unproven origin, because
 * nothing is restored. But a fingerprint must match, and a plaintext file fails, because it tests no KEK.
 */
export const ofFile = Effect.fnUntraced(function* (
  path: string,
  kek: KeyEncryptionKey,
  fingerprint: string | undefined
) {
  const { clusterId, slot } = yield* SnapshotReading.headOf(path)
  if (slot === undefined) return yield* new NothingToDecrypt({ path })
  const provider = { source: "the KEK that was given", load: Effect.succeed(kek) }
  const { authenticated, dekCount: dataKeys } = yield* Effect.provideService(
    SnapshotVerify.verify(path, { allowsUnauthenticated: fingerprint === undefined, fingerprint }),
    KekProvider,
    provider
  ).pipe(
    Effect.catchTag("SnapshotNotAuthenticated", ({ reason }) =>
      Effect.fail<SnapshotReading.SnapshotNotAuthenticated>(new OtherFingerprint({ path, reason }))
    )
  )
  return { clusterId, dataKeys, authenticated }
})
