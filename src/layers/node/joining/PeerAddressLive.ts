/**
 * Determines the address at which peers reach this node, and the address on which it listens (SPEC §15).
 *
 * The address for peers comes from the node's membership record, or from the log entry that adds the node. If
 * neither exists yet, the address comes from the command line.
 *
 * The command line may override a recorded address in two cases: the node is the only member, or the cluster
 * has recorded the node's key fingerprint (pin). In both cases, `PeerAddressUpdate` stores the new address.
 * Any other change of address is refused, because peers would keep dialling the old address.
 *
 * Without pins, members are identified by address alone, so the node listens only on loopback addresses.
 *
 * A restored node does not begin its cluster if its settings put another node first, because that node may
 * have been restored too (SPEC §16).
 * Proof: `test/layers/node/joining/PeerAddress.test.ts`, `test/e2e/Cluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { LogIndex, MemberId } from "../../../domain/Ids.ts"
import * as Limits from "../../../domain/Limits.ts"
import type { Member } from "../../../domain/membership/members/Member.ts"
import * as MembersContext from "../../../domain/membership/members/MembersContext.ts"
import {
  AdmissionRefused,
  PeerAddressDiffers,
  PeerAddressUnknown,
  PeerListenRefused
} from "../../../domain/replication/peer/Errors.ts"
import * as MembershipChange from "../../../domain/replication/raft/MembershipChange.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { PeerAddress } from "../../../services/node/PeerAddress.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { PeerKeys } from "../../../services/storage/PeerKeys.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"

export interface Options {
  /** The address at which peers reach the node, according to the command line. */
  readonly given?: Endpoint.Endpoint | undefined
  /** The value of `--peer-listen`, if it differs from the address at which peers reach the node. */
  readonly listen?: Endpoint.Endpoint | undefined
  /** The node's address in the bootstrap list. */
  readonly listed?: Endpoint.Endpoint | undefined
  /** The flag that names another node as the first of the cluster. */
  readonly follows?: keyof typeof restoreSteps | undefined
}

const make = Effect.fnUntraced(function* (options: Options) {
  const { follows, given, listed } = options
  const { memberId } = yield* Boot
  const state = yield* AppliedState
  const { hardState, reader } = yield* RaftLogStore
  const membersById = new Map(state.members.byId)
  yield* attempt(() => describeFromLog(membersById, reader, state.position.index))
  const own = membersById.get(memberId)
  const address = given ?? (own === undefined ? listed : own.address)
  if (own === undefined) {
    const isRemoved = memberId < state.members.nextMemberId
    if (isRemoved) return { address: undefined, listen: undefined, isRemoved }
    if (address === undefined) return yield* new PeerAddressUnknown()
  } else {
    const wasAlwaysAlone = membersById.size === 1 && state.members.nextMemberId <= 2
    // A lone member votes for itself before it serves. The boot count would also count a refused start.
    if (follows !== undefined && wasAlwaysAlone && hardState().vote === undefined)
      return yield* new AdmissionRefused({ by: follows, reason: restoreReasonOf(follows) })
    // The given address may differ from the recorded address if this node is the only member, or if peers
    // can identify this node by its recorded key fingerprint (pin).
    const mayMove = membersById.size === 1 || own.pin !== undefined
    const known = own.address === undefined ? "" : Endpoint.format(own.address)
    if (given !== undefined && Endpoint.format(given) !== known && !mayMove)
      return yield* new PeerAddressDiffers({ given: Endpoint.format(given), known })
  }
  const keys = Option.getOrUndefined(yield* Effect.serviceOption(PeerKeys))
  const isKnownByKey = own?.pin !== undefined || (keys?.told().size ?? 0) > 0
  const listen = options.listen ?? address
  // If members are not identified by their public keys, any process that can connect is treated as a member,
  // so allow only a loopback address.
  if (listen !== undefined && !Endpoint.isLoopback(listen) && !isKnownByKey) {
    const reason = own === undefined ? "keysLost" : "noKeys"
    return yield* new PeerListenRefused({ listen: Endpoint.format(listen), reason })
  }
  return { address, listen }
})

const restoreSteps = {
  "--bootstrap": "put this node first in the list for one start",
  "--join": "start this node once without --join, and first in any --bootstrap list"
}

/** The step leaves one cluster, even if an operator takes it on every node. */
const restoreReasonOf = (flag: keyof typeof restoreSteps): string =>
  `it was restored as a new cluster, but this setting names another node as the first, and two restored nodes would be two clusters. If another restored node already serves, empty this directory and join that node. Otherwise, stop all other nodes, move their data directories aside, and ${restoreSteps[flag]}`

/**
 * Updates `membersById` from the membership entries that are in the log but not applied yet. A later entry
 * overrides an earlier entry.
 */
function describeFromLog(
  membersById: Map<MemberId, Member>,
  reader: RaftLogStore["Service"]["reader"],
  appliedIndex: LogIndex
): void {
  const last = reader.lastIndex()
  for (let from = appliedIndex + 1; from <= last; ) {
    const entries = reader.entries(from as LogIndex, (last + 1) as LogIndex, Limits.mebibyte)
    for (const { data, kind } of entries) {
      const change = kind === "membership" ? MembershipChange.decode(data) : undefined
      const members = change && MembersContext.decode(change.context)
      for (const member of members ?? []) membersById.set(member.id, member)
    }
    from += entries.length
  }
}

export const layer = (options: Options) => Layer.effect(PeerAddress, make(options))
