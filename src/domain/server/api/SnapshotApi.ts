/**
 * The RPC contract for snapshot files (SPEC §16).
 *
 * Proof: `test/security/WaysIn.test.ts`, `test/e2e/Snapshot.test.ts`.
 */
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import { KekUnavailable } from "../../encryption/Errors.ts"
import { proposeFailures } from "./ProposeFailures.ts"

export class SnapshotApi extends RpcGroup.make(
  Rpc.make("SnapshotSave", {
    success: Schema.Uint8Array,
    error: Schema.Union([...proposeFailures, KekUnavailable]),
    stream: true
  }),
  /**
   * Authenticates a file that `sealog snapshot rewrap` is writing. The field `begin` holds the first bytes of
   * the file. The returned HMACs (`proofs`) and signature show that the file comes from this cluster.
   */
  Rpc.make("SnapshotProve", {
    payload: { begin: Schema.Uint8Array },
    success: Schema.Struct({
      proofs: Schema.Array(Schema.Uint8Array),
      signature: Schema.optionalKey(Schema.Uint8Array)
    }),
    error: Schema.Union(proposeFailures)
  })
) {}
