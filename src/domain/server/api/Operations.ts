/**
 * The table of API operations (SPEC §9, §21). Each row describes one operation: which role it requires, where
 * it runs, what it waits for, and whether it may be retried. The row also lists the resources that the
 * operation uses, which count towards the client's limits.
 *
 * This one table drives authorization, limits, forwarding and retries, so the same rules apply no matter how
 * a request reaches a node. An operation without a row does not compile. Proof: `AccessPolicy.test.ts`,
 * `test/security/WaysIn.test.ts`.
 */
import type * as Rpc from "effect/rpc/Rpc"
import type * as RpcGroup from "effect/rpc/RpcGroup"
import * as Limits from "../../Limits.ts"
import type { Role } from "../../membership/grants/Access.ts"
import * as Span from "../../store/kv/Span.ts"
import * as Txn from "../../store/kv/Txn.ts"
import type { Load } from "../shares/Quotas.ts"
import type { SealogApi } from "./SealogApi.ts"

type Rpcs = RpcGroup.Rpcs<typeof SealogApi>
/** The name of an operation. */
export type Tag = Rpcs["_tag"]
export type RpcOf<T extends Tag> = Extract<Rpcs, { readonly _tag: T }>
export type PayloadOf<T extends Tag> = Rpc.Payload<RpcOf<T>>
export type SuccessOf<T extends Tag> = Rpc.Success<RpcOf<T>>
/** The failures of an operation, including those that end a stream of responses. */
export type FailureOf<T extends Tag> = Rpc.ErrorExit<RpcOf<T>>
/** The arguments of a call. An operation without a payload takes none. */
export type Arguments<T extends Tag> = PayloadOf<T> extends void ? [] : [payload: PayloadOf<T>]

/**
 * Whether a client may retry a request that got no response:
 * - `always`: a retry changes nothing.
 * - `untilKnown`: a retry is safe. If the first attempt succeeded, the answer to the retry is "already done".
 * - `ifNotProposed`: a retry is allowed only if the request certainly did not reach the Raft log.
 * - `never`: the caller decides.
 */
export type Repeat = "always" | "untilKnown" | "ifNotProposed" | "never"

export interface Operation<in Payload = never> {
  /**
   * The required role. There are two special values. `call` means that the request bundles several calls (a
   * `KvFrame`), and each call is authorized separately. `operator` means that the request must arrive on the
   * Unix socket in the node's data directory.
   */
  readonly role: Role | "call" | "operator"
  /** Returns the keys that the operation reads or writes. Each span must lie within one prefix. */
  readonly keys?: (payload: Payload) => ReadonlyArray<Span.Span>
  /** Returns those of `keys` that the operation may write. Default: all, unless the role is `read`. */
  readonly writtenKeys?: (payload: Payload) => ReadonlyArray<Span.Span>
  /** The operation names no key, but can reveal or delete any. The access log records each such request. */
  readonly canReachAnyKey?: true
  /** Only members send this operation to each other. The client libraries do not offer it. */
  readonly isBetweenMembers?: true
  /**
   * If true, the node's diagnostic log shows who sent each request. Set this flag on operations that change
   * members, encryption keys, access or the leader.
   */
  readonly isReported?: true
  /** If true, `ClusterOperations` first warns of a member that would not survive its restart. */
  readonly isIrreversible?: true
  /** Where the operation runs. `member` means that it runs on the member named in the request. */
  readonly runs: "here" | "leader" | "member"
  /**
   * If the request cannot succeed right now, the node can wait instead of returning an error. It waits for:
   * - `election`: the end of an election.
   * - `cutover`: the end of a cutover or of an election.
   * - `leader`: the end of an election. The node also retries if it lost the leader during the request.
   * - `outcome`: a definite outcome. The node retries for as long as the outcome is unknown.
   */
  readonly waitsFor: "nothing" | "election" | "leader" | "cutover" | "outcome"
  /**
   * Selects the time-out for the leader's answer when a member forwards this request. The durations are in
   * `layers/server/forwarding/Routes`. With `write`, one deadline limits all waits of the request
   * (`WriteDeadline`).
   */
  readonly takes?: "write" | "proposal" | "change" | "admission" | "cutover" | "survey" | "audit"
  readonly repeat: Repeat
  /**
   * The resources, such as bytes of memory, that the request occupies until its response is sent. They count
   * towards the client's limits. A request that occupies nothing is never rejected because of load.
   */
  readonly holds: Load | ((payload: Payload) => Load)
}

const nothing = {} as const
const request = { requests: 1 } as const

/** The row for requests that ask for a status. The receiving node answers them at once. */
const status = {
  role: "metrics",
  runs: "here",
  waitsFor: "nothing",
  repeat: "always",
  holds: nothing
} as const
/**
 * The row for queries that take some work, such as asking other members. These queries count towards the
 * client's limits.
 */
const question = { ...status, holds: request } as const
const adminQuestion = { ...question, role: "admin" } as const

const read = { ...question, role: "read", waitsFor: "cutover" } as const
const write = {
  role: "write",
  runs: "leader",
  waitsFor: "cutover",
  takes: "write",
  repeat: "ifNotProposed",
  holds: request
} as const
const lease = { ...write, waitsFor: "outcome", repeat: "always" } as const
/**
 * The row for requests from a program that embeds a node. Only members may send these requests. Every node
 * applies them, so a single invalid request would halt every node.
 */
const replica = { ...write, role: "admin", isBetweenMembers: true } as const

const administration = {
  ...write,
  role: "admin",
  isReported: true,
  waitsFor: "leader",
  takes: "change",
  repeat: "untilKnown"
} as const
const irreversible = { ...administration, isIrreversible: true } as const
/**
 * The row for membership changes. A change is not retried after the leader is lost, because the change may
 * already have been applied.
 */
const membership = {
  ...administration,
  waitsFor: "election",
  repeat: "ifNotProposed"
} as const
const ofOneNode = {
  role: "admin",
  isReported: true,
  runs: "here",
  waitsFor: "nothing",
  repeat: "ifNotProposed",
  holds: request
} as const

interface Keyed {
  readonly key: Uint8Array
}

const keyOf = ({ key }: Keyed) => [Span.only(key)]
const spanOf = ({ span }: { readonly span: Span.Span }) => [span]

/** The approximate memory cost of a write, in addition to its keys and values. */
const overheadBytes = Limits.kibibyte
const transaction = {
  ...write,
  keys: ({ compares, onFailure, onSuccess }: Omit<Txn.Txn, "_tag">) =>
    [...compares, ...onSuccess, ...onFailure].flatMap(keyOf),
  writtenKeys: ({ onFailure, onSuccess }: Omit<Txn.Txn, "_tag">) =>
    [...onSuccess, ...onFailure].filter(({ _tag }) => _tag !== "Get").flatMap(keyOf),
  holds: (txn: Omit<Txn.Txn, "_tag">) => ({
    requests: 1,
    bytes: Txn.bytesOf({ _tag: "Txn", ...txn }) + overheadBytes
  })
} as const

export const operations = {
  // Keys and values.
  KvGet: { ...read, keys: keyOf },
  KvRange: { ...read, keys: spanOf },
  KvPut: {
    ...write,
    keys: keyOf,
    holds: ({ key, value }) => ({ requests: 1, bytes: key.length + value.length + overheadBytes })
  },
  KvDelete: { ...write, keys: keyOf },
  KvTxn: transaction,
  KvTxnExpiring: transaction,
  KvRaiseRevision: { ...administration, waitsFor: "outcome", takes: "proposal" },
  KvOpenSession: write,
  KvCloseSession: write,
  KvWriteAll: {
    ...write,
    role: "call",
    repeat: "never",
    holds: ({ writes }) => ({
      requests: writes.length,
      bytes: writes.reduce((bytes, { content }) => bytes + content.length + overheadBytes, 0)
    })
  },
  KvGetAll: {
    ...read,
    role: "call",
    repeat: "never",
    holds: ({ keys }) => ({ requests: keys.length })
  },

  // Watches and leases.
  Watch: { ...read, keys: spanOf, repeat: "never", holds: { watches: 1 } },
  WatchKeep: {
    ...write,
    role: "read",
    waitsFor: "leader",
    takes: "proposal",
    repeat: "untilKnown"
  },
  WatchLimit: { ...administration, takes: "proposal" },
  LeaseGrant: lease,
  LeaseKeepAlive: lease,
  LeaseList: { ...lease, takes: "proposal" },
  LeaseRevoke: { ...lease, canReachAnyKey: true },

  // The state of nodes.
  AdminStatus: status,
  CutoverProgress: status,
  EncryptionStatus: status,
  MemberList: status,
  EncryptionSurvey: question,
  StatusSurvey: question,
  CatchUp: question,
  NodeReport: adminQuestion,
  MemberAudit: { ...question, holds: { audits: 1 } },
  ClusterAudit: { ...question, holds: { audits: 1 } },

  // Damage.
  ClusterCheck: { ...adminQuestion, holds: { audits: 1 } },
  CheckHealth: { ...adminQuestion, isBetweenMembers: true },
  CheckScan: { ...adminQuestion, isBetweenMembers: true },
  CheckPage: { ...adminQuestion, isBetweenMembers: true, canReachAnyKey: true },
  CheckVerdict: { ...adminQuestion, isBetweenMembers: true },

  // Encryption.
  EncryptionPreflight: adminQuestion,
  EnableStorageEnvelope: irreversible,
  EnableRaftEnvelope: { ...irreversible, waitsFor: "election", takes: "cutover" },
  CutoverDryRun: { ...adminQuestion, runs: "leader", waitsFor: "election", takes: "cutover" },
  RotateDek: { ...administration, waitsFor: "outcome", takes: "proposal" },
  // Do not retry if the request might be in the Raft log. If the first attempt succeeded, the retry would
  // fail with "no such key".
  RetireDek: {
    ...irreversible,
    waitsFor: "nothing",
    takes: "audit",
    repeat: "ifNotProposed",
    holds: { audits: 1 }
  },
  RotationBegin: { ...administration, takes: "proposal" },
  RotationFinish: { ...irreversible, takes: "audit", holds: { audits: 1 } },
  Rewrite: adminQuestion,
  RewriteByCopy: irreversible,
  SlotAdd: administration,
  SlotsRemove: administration,
  ScrubReadiness: adminQuestion,
  EncryptionRoom: { ...adminQuestion, runs: "member" },
  ScrubPlan: { ...adminQuestion, runs: "leader", takes: "survey" },
  ScrubMember: { ...ofOneNode, isIrreversible: true, runs: "member", repeat: "untilKnown" },

  // The purge. A repeated `PurgeBegin` begins another purge, which covers the first.
  PurgeBegin: { ...administration, takes: "proposal" },
  PurgeStatus: { ...adminQuestion, runs: "leader", waitsFor: "leader", takes: "proposal" },
  PurgeFinish: { ...administration, takes: "proposal" },

  // Backups.
  SnapshotSave: {
    ...question,
    role: "backup",
    canReachAnyKey: true,
    waitsFor: "election",
    repeat: "never",
    holds: { snapshots: 1 }
  },
  SnapshotProve: { ...adminQuestion, isReported: true },

  // Members.
  MemberAdd: { ...membership, takes: "admission" },
  MemberInvite: ofOneNode,
  MemberPromote: membership,
  MemberRemove: membership,
  LeaderTransfer: membership,
  UpgradeFinish: irreversible,
  UpgradeToNewest: irreversible,
  /** This request makes a node trust another member, so only that node's operator may send it. */
  MemberAccept: { ...ofOneNode, role: "operator" },
  MemberClock: { ...adminQuestion, isBetweenMembers: true },
  MemberExpire: { ...adminQuestion, isBetweenMembers: true },
  MemberRoom: { ...adminQuestion, isBetweenMembers: true },
  MemberStanding: { ...adminQuestion, isBetweenMembers: true },

  // Access.
  AccessList: adminQuestion,
  AccessAdd: { ...administration, takes: "proposal" },
  AccessAddSeveral: { ...administration, takes: "proposal" },
  AccessChange: { ...administration, takes: "proposal" },
  AccessRemove: { ...administration, takes: "proposal" },
  /** This request turns access control off, so only the operator of a node may send it. */
  AccessOpen: { ...administration, role: "operator", takes: "proposal" },
  AccessRenewKey: { ...administration, takes: "proposal" },
  AccessSeen: {
    ...write,
    role: "admin",
    isBetweenMembers: true,
    waitsFor: "nothing",
    takes: "proposal"
  },
  AccessUsers: { ...adminQuestion, isBetweenMembers: true },

  ReplicaRead: { ...read, role: "admin", isBetweenMembers: true },
  ReplicaPropose: replica,
  ReplicaProposeOnce: replica,
  ReplicaOpenSession: replica,
  ReplicaCloseSession: replica
} as const satisfies { readonly [T in Tag]: Operation<PayloadOf<T>> }

type Operations = typeof operations

/** The operations that the client libraries offer. */
export type ClientTag = {
  [T in Tag]: Operations[T] extends { readonly isBetweenMembers: true } ? never : T
}[Tag]

/** The tags of the operations that the client libraries offer. */
export const clientTags = (Object.keys(operations) as ReadonlyArray<Tag>).filter(
  (tag): tag is ClientTag => !("isBetweenMembers" in operations[tag])
)

/** Returns `undefined` if no operation has this name. */
export const find = (tag: string): Operation | undefined =>
  Object.hasOwn(operations, tag) ? (operations[tag as Tag] as Operation) : undefined

/** The only request that arrives over HTTP instead of RPC. */
export const metrics = "GET /metrics"

/** Returns the role that the table requires. A request that is unknown to this release requires `admin`. */
export const roleOf = (tag: string): Operation["role"] =>
  tag === metrics ? "metrics" : (find(tag)?.role ?? "admin")

/**
 * Returns the required role, as `roleOf` does. A client cannot have the special roles `call` and `operator`,
 * so this function returns `admin` in their place.
 */
export function clientRoleOf(tag: string): Role {
  const role = roleOf(tag)
  return role === "call" || role === "operator" ? "admin" : role
}

export const isReported = (tag: string): boolean => {
  const operation = find(tag)
  return operation === undefined || operation.isReported === true
}

/**
 * Returns the retry rule of a request. If the request is a write in a session, the rule is `never`, because
 * the session does its own retries. A rotation is safe to repeat only if it names the key to replace.
 */
export const repeatOf = <T extends Tag>(tag: T, payload: PayloadOf<T>): Repeat => {
  const { replaces, session } = (payload ?? {}) as Readonly<Record<string, unknown>>
  if (session !== undefined) return "never"
  if (tag === "RotateDek" && replaces === undefined) return "ifNotProposed"
  const isRead =
    tag === "KvTxn" && Txn.isReadOnly({ _tag: "Txn", ...(payload as PayloadOf<"KvTxn">) })
  return isRead ? "always" : operations[tag].repeat
}

/** Returns the resources that the request occupies until its response is sent (see `holds`). */
export const loadOf = (tag: string, payload: unknown): Load => {
  const holds = find(tag)?.holds ?? request
  return typeof holds === "function" ? holds(payload as never) : holds
}
