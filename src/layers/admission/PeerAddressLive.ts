/**
 * Finds out where this node is reached by its peers, and listens for them (SPEC §15).
 *
 * Its row among the members says so, or the entry of its log that adds it, or, while it has neither, the
 * command line. It may be started with another address if nobody dials the old one, because it is alone, or
 * if members have pins; `PeerAddressUpdate` then writes it down. What must never happen here: a node that
 * listens where its peers will never dial; one that is reached from elsewhere while members are known by
 * their addresses.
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
import { Opening } from "../../services/admission/Opening.ts"
import { PeerAddress } from "../../services/admission/PeerAddress.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { PeerKeys } from "../../services/storage/PeerKeys.ts"
import { RaftLogStore } from "../../services/storage/RaftLogStore.ts"
import { attempt } from "../SynchronousFailure.ts"

export interface Options {
  /** Where peers reach it, as the command line says. */
  readonly given?: Endpoint.Endpoint | undefined
  /** `--peer-listen`, if that is another address. */
  readonly listen?: Endpoint.Endpoint | undefined
  /** In the bootstrap list. */
  readonly listed?: Endpoint.Endpoint | undefined
}

const make = Effect.fnUntraced(function* (options: Options) {
  const own = yield* reachedAt(options)
  if (own.isRemoved) return { address: undefined, listen: undefined, isRemoved: true }
  const { address, isEmpty, isKnownByKey } = own
  const listen = options.listen ?? address
  // Whoever could connect would be taken for a member.
  if (listen !== undefined && !Endpoint.isLoopback(listen) && !isKnownByKey) {
    const reason = isEmpty ? "keysLost" : "noKeys"
    return yield* new PeerListenRefused({ listen: Endpoint.format(listen), reason })
  }
  return { address, listen }
})

const reachedAt = Effect.fnUntraced(function* ({ given, listed }: Options) {
  const { memberId } = yield* Opening
  const state = yield* AppliedState
  const { reader } = yield* RaftLogStore
  const described = new Map(state.members.byId)
  yield* attempt(() => describeFromLog(described, reader, state.position.index))
  const own = described.get(memberId)
  const keys = Option.getOrUndefined(yield* Effect.serviceOption(PeerKeys))
  const isKnownByKey = own?.pin !== undefined || (keys?.told().size ?? 0) > 0
  if (own === undefined) {
    const address = given ?? listed
    if (memberId < state.members.nextMemberId) return { isRemoved: true } as const
    if (address === undefined) return yield* new PeerAddressUnknown()
    return { address, isKnownByKey, isEmpty: true, isRemoved: false } as const
  }
  const known = own.address && Endpoint.format(own.address)
  const asked = given && Endpoint.format(given)
  if (asked === undefined || asked === known)
    return { address: own.address, isKnownByKey, isEmpty: false, isRemoved: false } as const
  // A member with a pin is known by its key, wherever it is.
  if (described.size === 1 || own.pin !== undefined)
    return { address: given, isKnownByKey, isEmpty: false, isRemoved: false } as const
  return yield* new PeerAddressDiffers({ given: asked, known: known ?? "" })
})

/** Adds whom the entries that are not applied yet describe; the newest description counts. */
function describeFromLog(
  described: Map<MemberId, Member>,
  reader: RaftLogStore["Service"]["reader"],
  applied: LogIndex
): void {
  const last = reader.lastIndex()
  for (let from = applied + 1; from <= last; ) {
    const entries = reader.entries(from as LogIndex, (last + 1) as LogIndex, Limits.mebibyte)
    for (const { data, kind } of entries) {
      const change = kind === "membership" ? MembershipChange.decode(data) : undefined
      const members = change && MembersContext.decode(change.context)
      for (const member of members ?? []) described.set(member.id, member)
    }
    from += entries.length
  }
}

export const layer = (options: Options) => Layer.effect(PeerAddress, make(options))
