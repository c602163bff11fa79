/**
 * Creates the file `NODE-KEY` of a restored cluster's first member (SPEC §16).
 *
 * If the cluster seals node keys, the private key never reaches the disk in plaintext.
 * Proof: `test/layers/node/restore/SnapshotRestore.test.ts`.
 */
import { join } from "node:path"
import * as Effect from "effect/Effect"
import type { KekMismatch, KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { WrappedKey } from "../../domain/encryption/SidecarState.ts"
import type { Pin } from "../../domain/Ids.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import * as SealedNodeKey from "../../domain/replication/peer/SealedNodeKey.ts"
import type { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { Csprng } from "../../services/node/Csprng.ts"
import { NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import * as Attempt from "./Attempt.ts"
import * as DurableFile from "./DurableFile.ts"
import * as NodeIdentityFile from "./NodeIdentityFile.ts"

/** Creates a node key, and returns its pin. With a `dek`, the node key is sealed for the KEKs of that DEK. */
export type Create = (
  dek: WrappedKey | undefined
) => Effect.Effect<Pin, DataDirectoryFailure | KekMismatch | KekUnavailable, Csprng | Keystore>

export const createIn = (directory: string): Create =>
  Effect.fnUntraced(function* (dek) {
    if (dek === undefined) {
      return (yield* Effect.provide(NodeIdentity, NodeIdentityFile.layer({ directory }))).pin
    }
    const { key, wrapped } = yield* (yield* Keystore).drawFileKey(dek.clusterId, dek.wrapped)
    // The format requires a previous key. No member ever learns this one.
    const previous = NodeKey.ofSeed((yield* Csprng).bytes(NodeKey.seedBytes))
    const content = SealedNodeKey.encode(SealedNodeKey.seal(key, wrapped, previous))
    const { fileName } = NodeIdentityFile
    yield* Attempt.writeInDirectory(directory, `write the key file ${fileName}`, () =>
      DurableFile.replace(join(directory, fileName), content)
    )
    return NodeKey.pinOf(SealedNodeKey.keyOf(key))
  })
