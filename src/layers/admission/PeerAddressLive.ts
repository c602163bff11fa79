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
 * A cluster's only member warns if its command line names other nodes, because each of them may have been
 * restored too (SPEC §16).
 * Proof: `test/layers/admission/PeerAddress.test.ts`, `test/e2e/Cluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { LogIndex, MemberId } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import type { Member } from "../../domain/members/Member.ts"
import * as MembersContext from "../../domain/members/MembersContext.ts"
import {
  PeerAddressDiffers,
  PeerAddressUnknown,
  PeerListenRefused
} from "../../domain/peer/Errors.ts"
import * as MembershipChange from "../../domain/raft/MembershipChange.ts"
import { Boot } from "../../services/admission/Boot.ts"
import { PeerAddress } from "../../services/admission/PeerAddress.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { PeerKeys } from "../../services/storage/PeerKeys.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { attempt } from "../runtime/SynchronousFailure.ts"

export interface Options {
  /** The address at which peers reach the node, according to the command line. */
  readonly given?: Endpoint.Endpoint | undefined
  /** The value of `--peer-listen`, if it differs from the address at which peers reach the node. */
  readonly listen?: Endpoint.Endpoint | undefined
  /** The node's address in the bootstrap list. */
  readonly listed?: Endpoint.Endpoint | undefined
  /** The other nodes that `--bootstrap` or `--join` names. */
  readonly otherNodes?: ReadonlyArray<string> | undefined
}

const make = Effect.fnUntraced(function* (options: Options) {
  const own = yield* resolveAddress(options)
  if (own.isRemoved) return { address: undefined, listen: undefined, isRemoved: true }
  const { address, isEmpty, isKnownByKey } = own
  const listen = options.listen ?? address
  // If members are not identified by their public keys, any process that can connect is treated as a member,
  // so allow only a loopback address.
  if (listen !== undefined && !Endpoint.isLoopback(listen) && !isKnownByKey) {
    const reason = isEmpty ? "keysLost" : "noKeys"
    return yield* new PeerListenRefused({ listen: Endpoint.format(listen), reason })
  }
  return { address, listen }
})

const resolveAddress = Effect.fnUntraced(function* (options: Options) {
  const { given: ownAddress, listed, otherNodes = [] } = options
  const { memberId } = yield* Boot
  const state = yield* AppliedState
  const { reader } = yield* RaftLogStore
  const membersById = new Map(state.members.byId)
  yield* attempt(() => describeFromLog(membersById, reader, state.position.index))
  const own = membersById.get(memberId)
  const keys = Option.getOrUndefined(yield* Effect.serviceOption(PeerKeys))
  const isKnownByKey = own?.pin !== undefined || (keys?.told().size ?? 0) > 0
  if (own === undefined) {
    const address = ownAddress ?? listed
    if (memberId < state.members.nextMemberId) return { isRemoved: true } as const
    if (address === undefined) return yield* new PeerAddressUnknown()
    return { address, isKnownByKey, isEmpty: true, isRemoved: false } as const
  }
  if (membersById.size === 1 && otherNodes.length > 0)
    yield* Effect.logWarning(loneWarningOf(otherNodes))
  const recordedText = own.address && Endpoint.format(own.address)
  const givenText = ownAddress && Endpoint.format(ownAddress)
  if (givenText === undefined || givenText === recordedText)
    return { address: own.address, isKnownByKey, isEmpty: false, isRemoved: false } as const
  // The given address differs from the recorded address. Accept the given address if this node is the only
  // member, or if peers can identify this node by its recorded key fingerprint (pin).
  if (membersById.size === 1 || own.pin !== undefined)
    return { address: ownAddress, isKnownByKey, isEmpty: false, isRemoved: false } as const
  return yield* new PeerAddressDiffers({ given: givenText, known: recordedText ?? "" })
})

const loneWarningOf = (otherNodes: ReadonlyArray<string>): string =>
  `this node is the only member of its cluster, but its bootstrap list or join address names ${otherNodes.join(", ")}. After a restore, the other nodes must join this node with empty directories. If you restored on each node, they are now separate clusters: stop the clients, keep one node, save a snapshot of each other node, and let those join with empty directories. \`sealog kv restore --other-cluster --dry-run\` then lists the keys in which such a snapshot differs. If this node is meant to run alone, remove that setting`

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
