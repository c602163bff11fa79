/**
 * Errors of peer connections, snapshot transfers and admission.
 *
 * Proof: `test/domain/replication/peer/Handshake.test.ts`, `test/layers/node/joining/PeerAddress.test.ts`.
 */

import * as Schema from "effect/Schema"
import * as Compatibility from "../../Compatibility.ts"
import * as ReadableError from "../../ReadableError.ts"
import * as ReplaceMemberAdvice from "../../ReplaceMemberAdvice.ts"

/** The message for each refusal reason. Do not reorder the keys: a reason is sent as its position here. */
const sentences = {
  protocolUnknown: `it uses a different protocol version; if ${Compatibility.tooOld}, ${Compatibility.advice}`,
  otherCluster: "it belongs to another cluster; check the address, or the data directory",
  otherGroup: "it belongs to another Raft group; check the address, or the data directory",
  notThatMember:
    "it is not the member that was expected at this address; check the addresses of the members",
  notAMember: `it is not a member, or was removed. If you no longer need the node, stop it. To add it again, check that the cluster accepts writes without it, then ${ReplaceMemberAdvice.steps}`,
  otherName:
    "it uses the member id of a node with a different name, so its data directory must be a copy. Stop the refused node. To add it to the cluster, start it on an empty data directory",
  otherIncarnation: `its data directory has been replaced since the member joined. Replace the member: ${ReplaceMemberAdvice.stepsOfMember}`,
  notReady:
    "the refusing node could not save this peer's boot count; check the disk of the refusing node",
  diskRolledBack: `its disk was rolled back to an older copy, or a clone of it has run, so it must not vote. Stop any clone. If half of the voters or more are refused, keep every data directory, and see \`sealog recover\`. Only if the other members still accept writes, replace the member: ${ReplaceMemberAdvice.stepsOfMember}`,
  tooManyStrangers:
    "the refusing node does not know this peer yet, and has no room for more unknown peers. The nodes will keep trying to connect until the refusing node has the current member list",
  otherKey: `its key does not match the key on record for this member. Either another node is at that address, or the member has lost its NODE-KEY file. Restore the file, or replace the member: ${ReplaceMemberAdvice.stepsOfMember}`,
  otherAddress:
    "its address differs from the address on record for this member. If the node has moved, the leader will record the new address once the old address stops answering",
  notVouched:
    "it claims to have joined the cluster recently, but no member known to the refusing node has vouched for its key. The nodes will keep trying to connect until the refusing node learns of the new member",
  notConfirmed:
    "it joined while the refusing node was offline, and no known member has confirmed its membership. To get that confirmation, start a member that the refusing node already knows. Or, if you are sure that the new member was never removed, run this on the refusing node: sealog member accept NAME --endpoint DATA-DIRECTORY/SOCKET"
} as const

export type PeerRefusedReason = keyof typeof sentences

/** This node or its peer refused a connection. `memberId` is 0 if the refused node is unknown. */
export class PeerRefused extends ReadableError.WithSchema<PeerRefused>()("PeerRefused", {
  reason: Schema.Literals(Object.keys(sentences) as ReadonlyArray<PeerRefusedReason>),
  peer: Schema.String,
  memberId: Schema.Int
}) {
  override get message() {
    return `node ${this.peer} (member ${this.memberId}) is refused: ${sentences[this.reason]}`
  }
}

/** This node tracks a limited number of peers that are not in its member list, and has reached that limit. */
export class PeerOpeningsFull extends ReadableError.WithSchema<PeerOpeningsFull>()(
  "PeerOpeningsFull",
  {
    strangersMax: Schema.Int
  }
) {
  override get message() {
    return `this node has reached its limit of ${this.strangersMax} unknown nodes (peers that are not in its member list); wait until this node has received the current member list`
  }
}

const transferSentences = {
  notAPeer: "that member is not a peer of this node",
  busy: "too many snapshot transfers are in progress; the transfer will be retried",
  unreachable: "no connection could be made",
  broken: "the connection broke",
  stalled: "no data arrived for too long",
  receiverFailed: "the receiver could not install the snapshot; check the receiver's log"
} as const

export type TransferFailedReason = keyof typeof transferSentences

/** A snapshot was not transferred completely. Raft sends it again if it is still needed. */
export class SnapshotTransferFailure extends ReadableError.WithSchema<SnapshotTransferFailure>()(
  "SnapshotTransferFailure",
  {
    peer: Schema.Int,
    reason: Schema.Literals(Object.keys(transferSentences) as ReadonlyArray<TransferFailedReason>)
  }
) {
  override get message() {
    return `the snapshot transfer between this node and member ${this.peer} failed: ${transferSentences[this.reason]}`
  }
}

/** A connection to a peer broke, or could not be established. */
export class PeerConnectionFailure extends ReadableError.WithSchema<PeerConnectionFailure>()(
  "PeerConnectionFailure",
  { address: Schema.String, operation: Schema.String, cause: Schema.Defect() }
) {
  override get message() {
    return `no connection with ${this.address} (${this.operation}): ${String(this.cause)}`
  }
}

/** The cluster refuses to admit this node. Retrying does not help. */
export class AdmissionRefused extends ReadableError.WithSchema<AdmissionRefused>()(
  "AdmissionRefused",
  {
    /**
     * The address of the refusing node, or the command-line flag (such as `--join`) that caused the refusal.
     */
    by: Schema.String,
    reason: Schema.String
  }
) {
  override get message() {
    return `${this.by} does not admit this node: ${this.reason}`
  }
}

const listSentences = {
  tooMany:
    "a new cluster can start with at most 7 nodes; list fewer nodes, and add the others later with `sealog member invite`",
  portZero: "other nodes cannot connect to an address without a port; specify the port",
  nameTwice: "each node needs a unique name; fix the list",
  addressTwice: "each node needs a unique address; fix the list",
  ownNameMissing:
    "this node is not in the list; add it to the list on every node, or fix this node's name"
} as const

/** The bootstrap list is invalid, so no cluster can be created from it. */
export class BootstrapListRefused extends ReadableError.WithSchema<BootstrapListRefused>()(
  "BootstrapListRefused",
  {
    reason: Schema.Literals(
      Object.keys(listSentences) as ReadonlyArray<keyof typeof listSentences>
    ),
    /** The offending name, address or count. */
    subject: Schema.String
  }
) {
  override get message() {
    return `the bootstrap list cannot be used (${this.subject}): ${listSentences[this.reason]}`
  }
}

/**
 * This node does not know its own peer address. It was started without `--peer-listen`, and cannot look up
 * the address because its Raft log is still empty.
 */
export class PeerAddressUnknown extends ReadableError.WithSchema<PeerAddressUnknown>()(
  "PeerAddressUnknown",
  {}
) {
  override get message() {
    return "this node has been admitted but its log is still empty, so it does not know its own address; pass the address with --peer-listen"
  }
}

/** This member was started with a different peer address from the one that the cluster has recorded. */
export class PeerAddressDiffers extends ReadableError.WithSchema<PeerAddressDiffers>()(
  "PeerAddressDiffers",
  {
    given: Schema.String,
    /** The address that the other members have recorded for this node, or "" if they have none. */
    known: Schema.String
  }
) {
  override get message() {
    return this.known === ""
      ? `--peer-listen ${this.given} cannot be used: the other members have no peer address on record for this node. Start it without --peer-listen, or replace the member: ${ReplaceMemberAdvice.stepsOfMember}`
      : `--peer-listen ${this.given} cannot be used: the other members know this node as ${this.known}. Start it with that address, or replace the member: ${ReplaceMemberAdvice.stepsOfMember}`
  }
}

/**
 * The node cannot listen on an address that other machines can reach, because it has no keys with which to
 * authenticate its peers.
 */
export class PeerListenRefused extends ReadableError.WithSchema<PeerListenRefused>()(
  "PeerListenRefused",
  { listen: Schema.String, reason: Schema.Literals(["noKeys", "keysLost"]) }
) {
  override get message() {
    const remedies = {
      noKeys:
        "the members of this cluster cannot authenticate each other, because they have no node keys. Start this node with its old address, run `sealog upgrade finish`, then restart it with the new address",
      keysLost: `this node cannot authenticate the other members, because its log is still empty and its PEER-KEYS file is missing. Restore the file, or replace the member: ${ReplaceMemberAdvice.stepsOfMember}`
    }
    return `--peer-listen ${this.listen} is reachable from other machines, but this node cannot use such an address safely yet: ${remedies[this.reason]}`
  }
}
