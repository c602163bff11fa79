/**
 * Creates a backup of the cluster (SPEC §16): the whole state at one moment, as a file.
 *
 * Any member can create a backup. The backup holds every write that was acknowledged before the call.
 * Proof: `test/e2e/Snapshot.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type * as Stream from "effect/Stream"
import type { KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { Origin } from "../../domain/replication/snapshot/SnapshotProof.ts"
import type { ReadRejection } from "./RaftEngine.ts"

export class SnapshotSaver extends Context.Service<
  SnapshotSaver,
  {
    /**
     * Streams the bytes of a snapshot file (`snapshot/SnapshotFile`), which is sealed if this node has a KEK.
     * The call uses extra disk space until the scope closes, because the state store must keep the old
     * version of any data that changes meanwhile.
     */
    readonly save: Effect.Effect<
      Stream.Stream<Uint8Array>,
      KekUnavailable | ReadRejection,
      Scope.Scope
    >
    /** Like `save`, but needs no quorum: saves this node's durable state, which may lack recent writes. */
    readonly saveOwn: Effect.Effect<Stream.Stream<Uint8Array>, KekUnavailable, Scope.Scope>
    /**
     * Certifies that a snapshot file belongs to this cluster. Use this for a file that was written outside
     * this node. `begin` holds the first bytes of the file. Only administrators may call this.
     *
     * The result holds a signature made with the cluster key, and proofs (HMACs of the file's header) made
     * with the KEKs. The signature and the proofs are omitted if the file is plaintext, or if `begin` has no
     * valid header.
     */
    readonly prove: (begin: Uint8Array) => Effect.Effect<Origin>
  }
>()("sealog/SnapshotSaver") {}
