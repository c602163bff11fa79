/** Errors of peer connections, snapshot transfers and admission. */
import * as Schema from "effect/Schema"
import * as Replacement from "../Replacement.ts"

/** A refusal is sent as the position of its reason in this object, so the order must not change. */
const sentences = {
  protocolUnknown: "it speaks another version of the protocol; run releases that know each other",
  otherCluster: "it belongs to another cluster; check the address, or the data directory",
  otherGroup: "it belongs to another group",
  notThatMember: "it is not the member it was taken for; check the addresses of the members",
  notAMember: `it is no member, or none any more; stop it, or to have it back: ${Replacement.steps}`,
  otherName:
    "its member id belongs to a node of another name, whose data directory was copied; stop it, and give it an empty one if it is to join",
  otherIncarnation: `its data directory is not that of the member; ${Replacement.stepsOfMember}`,
  notReady: "the other node cannot keep its opening durably; look at that node's disk",
  diskRolledBack: `its disk is an older copy of itself, which must not vote; ${Replacement.stepsOfMember}`,
  tooManyStrangers:
    "the other node has heard as many nodes as it can that are no members as far as it knows; it is tried again, and taken in once that node has learnt of this member",
  otherKey: `its key is not that of the member: another node is at that address, or its file NODE-KEY was lost; put it back, or ${Replacement.stepsOfMember}`,
  otherAddress:
    "it is at another address than the members know; that is written down once nobody answers as this member at the old one",
  notVouched:
    "it says to be a member that came later than this node knows, and nobody whom this node knows has signed for its key; it is tried again, and heard once this node has learnt of it",
  notConfirmed:
    "it joined while the other node was away, and none of the members known there answers whether it is still a member; start one of those members, or, if this one was never removed, accept it on the node that refuses it: sealog member accept NAME --endpoint DATA-DIRECTORY/SOCKET"
} as const

export type PeerRefusedReason = keyof typeof sentences

/** This node or its peer refused a connection. `memberId` is 0 if the refused node is unknown. */
export class PeerRefused extends Schema.TaggedError<PeerRefused>()("PeerRefused", {
  reason: Schema.Literals(Object.keys(sentences) as ReadonlyArray<PeerRefusedReason>),
  peer: Schema.String,
  memberId: Schema.Int
}) {
  override get message() {
    return `node ${this.peer} (member ${this.memberId}) is refused: ${sentences[this.reason]}`
  }
}

/** This node already stores the maximum number of openings of non-members. */
export class PeerOpeningsFull extends Schema.TaggedError<PeerOpeningsFull>()("PeerOpeningsFull", {
  strangersMax: Schema.Int
}) {
  override get message() {
    return `the openings of ${this.strangersMax} nodes are kept that are no members; wait until this node has learnt who the members are`
  }
}

const transferSentences = {
  notAPeer: "it is no peer of this node",
  busy: "as many snapshots are under way as may be; it is tried again",
  unreachable: "no connection could be made",
  broken: "the connection broke",
  stalled: "nothing got through for too long",
  receiverFailed: "the receiver could not install it; look at that node's log"
} as const

export type TransferFailedReason = keyof typeof transferSentences

/** A snapshot was not transferred completely. Raft sends it again if it is still needed. */
export class SnapshotTransferFailure extends Schema.TaggedError<SnapshotTransferFailure>()(
  "SnapshotTransferFailure",
  {
    peer: Schema.Int,
    reason: Schema.Literals(Object.keys(transferSentences) as ReadonlyArray<TransferFailedReason>)
  }
) {
  override get message() {
    return `the snapshot between this node and member ${this.peer} failed: ${transferSentences[this.reason]}`
  }
}

/** A connection to a peer broke, or could not be established. */
export class PeerConnectionFailure extends Schema.TaggedError<PeerConnectionFailure>()(
  "PeerConnectionFailure",
  { address: Schema.String, operation: Schema.String, cause: Schema.Defect() }
) {
  override get message() {
    return `no connection with ${this.address} (${this.operation}): ${String(this.cause)}`
  }
}

/** The cluster refuses to admit this node. Retrying does not help. */
export class AdmissionRefused extends Schema.TaggedError<AdmissionRefused>()("AdmissionRefused", {
  /** The address of the refusing node, or the flag that caused the refusal. */
  by: Schema.String,
  reason: Schema.String
}) {
  override get message() {
    return `${this.by} does not admit this node: ${this.reason}`
  }
}

const listSentences = {
  tooMany: "at most 7 nodes found a cluster; found it with fewer and `member add` the others",
  portZero: "an address without a port cannot be dialled; name the port",
  nameTwice: "each node has a name of its own; mend the list",
  addressTwice: "each node has an address of its own; mend the list",
  ownNameMissing: "this node is not in the list; add it, on every node, or mend --name"
} as const

/** The --bootstrap list cannot found a cluster. */
export class BootstrapListRefused extends Schema.TaggedError<BootstrapListRefused>()(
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
    return `--bootstrap cannot be used (${this.subject}): ${listSentences[this.reason]}`
  }
}

/** A member whose log is still empty was started without its peer address. */
export class PeerAddressUnknown extends Schema.TaggedError<PeerAddressUnknown>()(
  "PeerAddressUnknown",
  {}
) {
  override get message() {
    return "this node has been admitted and has nothing of the log yet, so its own address is not known here; give it with --peer-listen"
  }
}

/** This member was started with a different address from the one that its peers know. */
export class PeerAddressDiffers extends Schema.TaggedError<PeerAddressDiffers>()(
  "PeerAddressDiffers",
  {
    given: Schema.String,
    /** Empty if the peers know no address. */
    known: Schema.String
  }
) {
  override get message() {
    return this.known === ""
      ? `--peer-listen ${this.given} cannot be used: the other members know this node without an address; start it without --peer-listen, or ${Replacement.stepsOfMember}`
      : `--peer-listen ${this.given} cannot be used: the other members know this node as ${this.known}; start it there, or ${Replacement.stepsOfMember}`
  }
}

/** A member that cannot authenticate its peers by key may listen only on loopback addresses. */
export class PeerListenRefused extends Schema.TaggedError<PeerListenRefused>()(
  "PeerListenRefused",
  { listen: Schema.String, reason: Schema.Literals(["noKeys", "keysLost"]) }
) {
  override get message() {
    const remedies = {
      noKeys:
        "the members of this cluster have no keys yet by which they would know each other; start this node with its old address, run `sealog upgrade finish`, then start it so again",
      keysLost: `this node has nothing of the log yet, and its file PEER-KEYS, by which it would know the others, is gone; put it back, or ${Replacement.stepsOfMember}`
    }
    return `--peer-listen ${this.listen} is reached from other machines: ${remedies[this.reason]}`
  }
}
