/**
 * A copy of the cluster to be kept apart from it (SPEC §16): one moment of the whole state, as a file.
 *
 * Any member gives it. It holds all that was acknowledged before it was asked for. Proof:
 * `test/e2e/Snapshot.test.ts`.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import type * as Stream from "effect/Stream"
import type { KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { Origin } from "../../domain/snapshot/SnapshotProof.ts"
import type { ReadRejection } from "./RaftEngine.ts"

export class SnapshotSaver extends Context.Service<
  SnapshotSaver,
  {
    /**
     * The bytes of the file (`snapshot/SnapshotFile`), made as they are taken: sealed if this node has a
     * KEK. The moment is held until the scope closes, and costs disk space meanwhile.
     */
    readonly save: Effect.Effect<
      Stream.Stream<Uint8Array>,
      KekUnavailable | ReadRejection,
      Scope.Scope
    >
    /** The same of what this node has durably, which may be less: for one that is left alone. */
    readonly saveOwn: Effect.Effect<Stream.Stream<Uint8Array>, KekUnavailable, Scope.Scope>
    /**
     * Proves and signs a file that was made elsewhere for the KEKs of this cluster, by the beginning of that
     * file; other bytes get nothing. Only for administrators.
     */
    readonly prove: (begin: Uint8Array) => Effect.Effect<Origin>
  }
>()("sealog/SnapshotSaver") {}
