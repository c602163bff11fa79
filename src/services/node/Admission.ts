/**
 * How a new data directory becomes part of a cluster (SPEC §3, §15). The node either founds a cluster, alone
 * or with other nodes, or joins an existing cluster.
 *
 * `BootLive` calls this service only once for each data directory. Nodes that start with the same list of
 * founding members never form two separate clusters. A node is never admitted under another node's member id.
 */
import * as Context from "effect/Context"
import type * as Effect from "effect/Effect"
import type { WriterIdentity } from "../../domain/encryption/WriterIdentity.ts"
import type { Member } from "../../domain/membership/members/Member.ts"
import type { AdmittedAs } from "../../domain/replication/log/LocalRecord.ts"
import type { AdmissionRefused } from "../../domain/replication/peer/Errors.ts"
import type { PinTable } from "../../domain/replication/peer/PinTable.ts"
import type { ListenFailure } from "../../domain/server/api/Errors.ts"

export interface Admitted extends AdmittedAs {
  /** The cluster's initial voters, in order. Set only if this node founds the cluster. */
  readonly founding: ReadonlyArray<Member> | undefined
  /**
   * The newest format level that all founding nodes can read. The field is absent if this node founds the
   * cluster alone.
   */
  readonly level?: number | undefined
  /**
   * The members' pins (public key hashes). The node uses this table only until it can read the pins from its
   * own Raft log. The field is absent if the cluster does not use pins.
   */
  readonly pins?: PinTable | undefined
}

/** These failures are final: retrying does not help. */
export type AdmissionFailure = AdmissionRefused | ListenFailure

export class Admission extends Context.Service<
  Admission,
  {
    /** Founds or joins a cluster. The call might wait indefinitely for other nodes. */
    readonly admit: (node: WriterIdentity) => Effect.Effect<Admitted, AdmissionFailure>
  }
>()("sealog/Admission") {}
