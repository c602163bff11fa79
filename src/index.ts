/**
 * Sealog for those who embed it: everything a program may import, and nothing else is public.
 *
 * Bring a {@link StateMachine} and a {@link KekProvider}, compose `Sealog.layer`, and build your own
 * service on {@link Replica}; `Sealog.layerMemory` is the same node for your tests. Or take
 * `Sealog.layerKv` and use {@link KvStore}. A worked example is `examples/embedded`.
 * Proof: `test/examples/`, `test/package/Package.test.ts`.
 */

// ── The node ─────────────────────────────────────────────────────────────────────────────────────

/** A member of a cluster: the same layers, with others like it on other machines, or in memory. */
export * as Member from "./layers/node/Member.ts"
/** Members of one process, for tests: cut one off, read its disk, let it come back. */
export { MemoryCluster } from "./layers/node/MemoryCluster.ts"
/** The bounds and time-outs a node has unless it is told otherwise. */
export { defaults as defaultSettings } from "./layers/node/NodeConfigLive.ts"
/** What every node provides, and why one does not start. Declarations of a project use these names. */
export type {
  Services as NodeServices,
  StartFailure as NodeStartFailure,
  Store as NodeStore
} from "./layers/node/Sealog.ts"
/**
 * `layer`, `layerKv` and their memory twins; what they need, provide and fail with. `launch` runs an
 * application until its node halts.
 */
export * as Sealog from "./layers/node/Sealog.ts"
/** Runs work of yours on a node; ends with it once it has halted. */
export { untilHalted } from "./layers/node/UntilHalted.ts"
/** The disk of a node in memory: crash it, fault it, open it again. */
export { type JournalRecord, MemoryDisk } from "./layers/storage/MemoryDisk.ts"
export type { NodeDurations, NodeSettings, NodeSettingsInput } from "./services/node/NodeConfig.ts"

// ── What you call ────────────────────────────────────────────────────────────────────────────────

/** Who this node is, its role, and how far it is. */
export type { NodeStatus as NodeStatusAnswer } from "./domain/api/AdminApi.ts"
/** Why a node cannot take part in encryption. */
export type { CapabilityReason } from "./domain/capability/Reason.ts"
export type { CutoverState } from "./domain/cutover/CutoverMachine.ts"
export type { CutoverTimings } from "./domain/cutover/CutoverTimings.ts"
export type { Halt } from "./domain/engine/Halt.ts"
export type { Unready } from "./domain/engine/Readiness.ts"
/** The key-value store, of the layers with `Kv` in their name, and what is asked of it. */
export type { KeyResult as KvKeyResult, TxnDone as KvTxnDone } from "./domain/kv/Result.ts"
export type { Span as KvSpan } from "./domain/kv/Span.ts"
export type { Compare as KvCompare, Operation as KvOperation } from "./domain/kv/Txn.ts"
export type { Change as KvChange, ChangeSet as KvChangeSet } from "./domain/watch/Change.ts"
/** `layer` of {@link Locks}, and `elections`. */
export * as SealogLocks from "./layers/locks/LocksLive.ts"
/** Values under a prefix of {@link KvStore}, by their schema. */
export * as KvValues from "./layers/program/KvValues.ts"
/** Effect's `KeyValueStore`, and with it `Persistence` and `PersistedCache`, on {@link KvStore}. */
export * as SealogKeyValueStore from "./layers/program/SealogKeyValueStore.ts"
/** `subscribe`: a watch that is in place when the call returns. */
export * as SealogWatch from "./layers/program/SealogWatch.ts"
/** Members, and who leads: adding, removing, handing over. */
export {
  type AddRequest as MemberAddRequest,
  ClusterAdmin,
  type MemberChanged,
  type MemberStatus
} from "./services/administration/ClusterAdmin.ts"
/** Who leads, now and from here on. */
export { type Leader, Leadership } from "./services/administration/Leadership.ts"
/** Everything that is stored, under the active key. */
export type { RewriteBegun } from "./services/cleanup/Resealing.ts"
/** Phase 1 → 2, live, at one exact index of the log. */
export {
  Cutover,
  type CutoverDone,
  type CutoverFailure,
  type CutoverRehearsal
} from "./services/cutover/Cutover.ts"
/** One node, as a rehearsal of the cutover has found it. */
export type { Surveyed } from "./services/encryption/CapabilityGate.ts"
/** Phase 0 → 1, the rotation of DEKs, and the status of encryption. */
export {
  type DekRotated,
  EncryptionAdmin,
  type EncryptionStatus,
  type RotateFailure,
  type RotateRequest,
  type SlotAdded,
  type SlotsRemoved,
  type StorageEnvelopeEnabled
} from "./services/encryption/EncryptionAdmin.ts"
/** One leader among many processes, known to all. */
export { Elections, type Leading } from "./services/locks/Elections.ts"
/** One at a time, over as many processes as there are. */
export { type Held, type LockFailure, Locks } from "./services/locks/Locks.ts"
export { NodeStatus } from "./services/node/NodeStatus.ts"
/** What they answer, by name. */
export type {
  KeyStatus,
  KvDeleted,
  KvPut,
  KvTxn,
  LastCutover
} from "./services/requests/Answers.ts"
export {
  type KvReadFailure,
  KvStore,
  type KvWriteFailure,
  type PutOptions as KvPutOptions,
  type RangeOptions as KvRangeOptions,
  type RangePage as KvRangePage,
  type ReadOptions as KvReadOptions,
  type Room as KvRoom,
  type TxnOptions as KvTxnOptions,
  type WriteOptions as KvWriteOptions
} from "./services/requests/KvStore.ts"
/** Keys that go with whoever has put them. */
export { type LeaseStatus, Leases } from "./services/requests/Leases.ts"
/** Proposes requests to your state machine, and reads it. */
export {
  Replica,
  type ReplicaReadFailure,
  type ReplicaWriteFailure
} from "./services/requests/Replica.ts"
/** What is changed in {@link KvStore}, as it is. */
export { Watch, type WatchFailure, type WatchOptions } from "./services/requests/Watch.ts"

// ── Procedures ───────────────────────────────────────────────────────────────────────────────────

export {
  SnapshotCorrupted,
  SnapshotInconsistent,
  SnapshotVersionUnknown
} from "./domain/snapshot/Errors.ts"
export type { Head as SnapshotHead } from "./domain/snapshot/SnapshotFile.ts"
/** A procedure is a stream of progress events that ends with the result. `sealog/client` has the others. */
export {
  type Done as ProcedureDone,
  type Procedure,
  run as runProcedure
} from "./layers/operations/Procedure.ts"
export {
  SnapshotFileUnreadable,
  SnapshotKeyMissing,
  SnapshotNotAuthenticated
} from "./layers/operations/SnapshotReading.ts"
export {
  DirectoryInUse,
  type Event as RestoreEvent,
  type Failure as RestoreFailure,
  type ProgramOptions as RestoreOptions,
  type Restored as RestoreResult,
  restoreSnapshot
} from "./layers/operations/SnapshotRestore.ts"

// ── What you bring ───────────────────────────────────────────────────────────────────────────────

export { KeyEncryptionKey, type KeyPurpose } from "./domain/encryption/DataKey.ts"
/** A KEK by its public half, `KeyEncryptionKey.slotKey`: all that the cluster is to know of it. */
export type { KeySlot } from "./domain/encryption/KeySlot.ts"
/** The replicated store as a state machine sees it: plain values, with revisions. */
export type {
  KeyedValue,
  KeyRevisions,
  RangePage,
  RangeQuery,
  StoredValue,
  ValueReader,
  ValueStore
} from "./domain/machine/ValueStore.ts"
/** What a command prints, as the tool of a key service does. */
export * as KekProviderCommand from "./layers/encryption/KekProviderCommand.ts"
/** An environment variable in base64 or hexadecimal, for tests and CI. */
export * as KekProviderEnvironment from "./layers/encryption/KekProviderEnvironment.ts"
/** A file of 32 bytes, or their text, that is closed to others. */
export * as KekProviderFile from "./layers/encryption/KekProviderFile.ts"
/** 32 bytes in memory, for tests. */
export * as KekProviderMemory from "./layers/encryption/KekProviderMemory.ts"
/** No key: plaintext only. */
export * as KekProviderNone from "./layers/encryption/KekProviderNone.ts"
/** A key in a PKCS#11 token, which never leaves it. */
export * as KekProviderPkcs11 from "./layers/encryption/KekProviderPkcs11.ts"
/** A schema whose values can be kept as bytes. */
export type { StorableSchema } from "./layers/program/SchemaBytes.ts"
/** Requests, results and stored values by their schemas, so that a state machine has no byte code. */
export * as SchemaMachine from "./layers/program/SchemaMachine.ts"
export * as SchemaValues from "./layers/program/SchemaValues.ts"
/** Where the key-encryption key comes from; write one for your KMS with these two. */
export { KekProvider } from "./services/encryption/KekProvider.ts"
/** Random bytes; swapped to make a test repeat itself exactly. */
export { Csprng } from "./services/node/Csprng.ts"
/** What requests mean: your own code, on every replica alike. */
export { StateMachine } from "./services/requests/StateMachine.ts"

// ── Identifiers ──────────────────────────────────────────────────────────────────────────────────

/** A schema each: `NodeName.make("ledger-1")`. Numbers of 64 bits are exact numbers. */
export {
  ClusterId,
  GroupId,
  Incarnation,
  KeyId,
  LeaseId,
  LocalEpoch,
  LogIndex,
  MemberId,
  NodeName,
  Revision,
  Term,
  WriterId
} from "./domain/Ids.ts"
/** Names a client session and its writes: 32 hex digits that you draw, and a counter. */
export { SessionId, type SessionSequence } from "./domain/log/Request.ts"

// ── Why it did not work: rejections, after which you can act ─────────────────────────────────────

/** Families of them: what is open, what may be repeated. `Effect.catchIf(Failure.isOpen, …)`. */
export * as Failure from "./domain/api/Failure.ts"
export { CapabilityCheckFailed, SlotNeeded } from "./domain/capability/Errors.ts"
/** Of the encryption administration, and of keys. */
export {
  CutoverInFlight,
  CutoverOutcomeUnknown,
  DekUnknown,
  DrainTimedOut,
  EncryptionNotBootstrapped,
  KekMismatch,
  KekUnavailable,
  RaftDekChanged,
  RotationOutcomeUnknown,
  StorageEnvelopeNotEnabled,
  TooManyDeks
} from "./domain/encryption/Errors.ts"
export { SlotRefused } from "./domain/encryption/SlotErrors.ts"
/** Of proposals and reads. `ProposalTimedOut`, `NodeStopped` and `LeaderLost` leave the outcome open. */
export {
  LeaderLost,
  LeaderNotReady,
  MembershipOutcomeUnknown,
  NodeStopped,
  NotLeader,
  ProposalSuperseded,
  ProposalTimedOut,
  SpaceLow,
  TooManyProposals
} from "./domain/engine/Errors.ts"
/** Of sessions, by which a repeated write is applied once. */
export type { SessionRefusal } from "./domain/engine/Outcome.ts"
/** By a member, of what a program's request may not do: the reason says which. */
export { AccessDenied } from "./domain/grants/Errors.ts"
/** Of what is asked of the store; nothing was proposed. */
export {
  KeyEmpty,
  type KeyRefusal,
  KeyRepeated,
  KeyTooLarge,
  type PutRefusal,
  RangeLimitOutOfRange,
  type RangeRefusal,
  RequestTooLarge,
  RevisionOutOfRange,
  TooManyOperations,
  TxnReadTooLarge,
  type TxnRefusal,
  ValueCorrupted,
  ValueTooLarge
} from "./domain/kv/Errors.ts"
/** Of leases; nothing was changed. */
export {
  LeaseFull,
  LeaseTimeOutOfRange,
  LeaseUnknown,
  LockLost,
  TooManyLeases
} from "./domain/lease/Errors.ts"
/** Of changes of the members. */
export {
  LastVoter,
  LeadershipTransferFailed,
  LearnerLagging,
  MemberAddressTaken,
  MemberNameTaken,
  MembershipChangeInProgress,
  MemberUnknown,
  NodeAtAnotherAddress,
  NodeNotIntroduced,
  NotALearner,
  NotAVoter,
  PeerNotEncryptionCapable,
  PeerNotRegistered,
  QuorumWouldBeLost
} from "./domain/members/Errors.ts"
export {
  SequenceForgotten,
  SequenceOutOfRange,
  SessionUnknown,
  TooManySessions
} from "./domain/session/Errors.ts"
/** Of watching. */
export { Compacted, HistoryBytesOutOfRange, UpgradeUnfinished } from "./domain/watch/Errors.ts"
export type { ProposeRejection, ReadRejection } from "./services/engine/RaftEngine.ts"
export type { ProposeFailure } from "./services/requests/Coordinator.ts"

// ── Why it stopped or did not start ──────────────────────────────────────────────────────────────

export { ListenFailure, ListenRefused } from "./domain/api/Errors.ts"
export { ApplyFailed, type ApplyFailure } from "./domain/apply/Errors.ts"
/** For your own decoders: thrown by a state machine it halts the node, typed, at that entry. */
export { Malformed, RecordCorrupted } from "./domain/bytes/Errors.ts"
export { SharedLogFenced } from "./domain/database-log/Errors.ts"
export {
  EncryptionApplyFailed,
  EnvelopeCutoverDivergence,
  RaftUnwrapFailed,
  SealedStateNotEnabled,
  SidecarInconsistent,
  SidecarOfAnotherCommit
} from "./domain/encryption/Errors.ts"
export { LogCorrupted, LogWriteFailure } from "./domain/log/Errors.ts"
export {
  AdmissionRefused,
  BootstrapListRefused,
  PeerAddressDiffers,
  PeerAddressUnknown,
  PeerListenRefused
} from "./domain/peer/Errors.ts"
export { SettingRefused } from "./domain/SettingRefused.ts"
export {
  AppliedIndexOutsideLog,
  DataDirectoryFailure,
  DataDirectoryLocked,
  DirectoryOfAnotherCluster,
  DirectoryOfAnotherNode,
  DiskFullFailure,
  FileSystemNotDurable,
  FormatVersionUnknown,
  StateWriteFailure
} from "./domain/state/Errors.ts"
/** Of the ways into a cluster. */
export {
  BootstrapMissing,
  BootstrapSecretMissing,
  InvitationMissing,
  JoinOfItself,
  PeerAddressLocal,
  PeerAdvertiseMissing,
  PeerListenMissing,
  PeerListenNotListed,
  TwoWaysIntoCluster
} from "./layers/admission/WayIn.ts"
export { CertificateUnusable } from "./layers/encryption/CertificateFile.ts"
export { type HaltReason, NodeBug, NodeHalted } from "./layers/node/NodeHalted.ts"
export { OptionInvalid } from "./layers/node/OptionInvalid.ts"
/** Everything that halts a node; what `Replica.stopped` fails with. */
export type { EngineFailure } from "./services/engine/EngineFailure.ts"
