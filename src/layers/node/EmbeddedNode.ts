/**
 * The public types of a node that runs inside a program: its options, its services and its start failures.
 * `Sealog` exports them, and `NodeWithParts` uses the same types.
 */
import type * as Layer from "effect/Layer"
import type {
  EnvelopeCutoverDivergence,
  KekMismatch,
  KekUnavailable,
  SealedStateNotEnabled,
  SidecarInconsistent,
  SidecarOfAnotherCommit
} from "../../domain/encryption/Errors.ts"
import type { NodeName } from "../../domain/Ids.ts"
import type { AdmissionRefused } from "../../domain/replication/peer/Errors.ts"
import type { SettingRefused } from "../../domain/SettingRefused.ts"
import type { ListenFailure } from "../../domain/server/api/Errors.ts"
import type {
  AppliedIndexOutsideLog,
  DataDirectoryFailure,
  DataDirectoryLocked,
  DirectoryOfAnotherCluster,
  DirectoryOfAnotherNode,
  DiskFullFailure,
  FileSystemNotDurable,
  FormatVersionUnknown
} from "../../domain/storage/Errors.ts"
import type { Cutover } from "../../services/encryption/Cutover.ts"
import type { EncryptionAdmin } from "../../services/encryption/EncryptionAdmin.ts"
import type { ClusterAdmin } from "../../services/membership/ClusterAdmin.ts"
import type { Leadership } from "../../services/membership/Leadership.ts"
import type { Csprng } from "../../services/node/Csprng.ts"
import type { NodeSettingsInput } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import type { EngineFailure } from "../../services/replication/EngineFailure.ts"
import type { KvStore } from "../../services/store/KvStore.ts"
import type { Leases } from "../../services/store/Leases.ts"
import type { Replica } from "../../services/store/Replica.ts"
import type { Watch } from "../../services/store/Watch.ts"
import type { MemoryDisk } from "../storage/MemoryDisk.ts"
import type { Replacements } from "./NodeParts.ts"

/** The services that a node provides to the program that embeds it. */
export type Services = ClusterAdmin | Cutover | EncryptionAdmin | Leadership | NodeStatus | Replica

/** The additional services of a node with the key-value store. */
export type Store = KvStore | Leases | Watch

/**
 * Why a node does not start. The layer fails with one of these errors before it serves anything (SPEC §17).
 */
export type StartFailure =
  | EngineFailure
  | AdmissionRefused
  | AppliedIndexOutsideLog
  | DataDirectoryFailure
  | DataDirectoryLocked
  | DirectoryOfAnotherCluster
  | DirectoryOfAnotherNode
  | DiskFullFailure
  | EnvelopeCutoverDivergence
  | FileSystemNotDurable
  | FormatVersionUnknown
  | KekMismatch
  | KekUnavailable
  | ListenFailure
  | SealedStateNotEnabled
  | SettingRefused
  | SidecarInconsistent
  | SidecarOfAnotherCommit

/** The options of every node. */
export interface Options {
  /**
   * The name of this node, such as `NodeName.make("ledger-1")`. A data directory keeps the name that it was
   * created with.
   */
  readonly nodeName: NodeName
  /** Limits and time-outs, such as `{ proposalTimeout: "2 seconds" }`. Omitted settings use the default. */
  readonly settings?: NodeSettingsInput | undefined
  /**
   * With a KEK, a new cluster is encrypted before its first write, and then needs that KEK at every start.
   * Pass `false` to stay in plaintext until you run `NodeProcedures.encryptEverything`. With `true`, a single
   * node also encrypts an existing store before it serves, and a node without a KEK does not start. A single
   * node that has a KEK and a plaintext store fails with `SettingRefused` until you pass one of the two.
   */
  readonly beginSealed?: boolean | undefined
  /** Replaces the node's keystore, barrier, sidecar or wrap flag. The services are in `sealog/extend`. */
  readonly parts?: Replacements | undefined
  /**
   * The log level of routine events, such as a start, an election or a stop. The default is `"Debug"`, which
   * Effect's logger hides. With `"Info"`, the node logs the same lines as `sealog serve`.
   */
  readonly routineLogLevel?: "Debug" | "Info" | undefined
}

/** The additional option of a node that runs your state machine beside the key-value store. */
export interface MachineOptions {
  /**
   * The key prefixes that are reserved for your state machine, such as `["account/"]`. The key-value store
   * can read and watch these keys, but refuses to write them. Keys outside these prefixes can be written by
   * both your machine and the store. Give every member the same list.
   */
  readonly machinePrefixes: ReadonlyArray<string>
}

/** The options of a node that stores its data in a directory, with LMDB. */
export interface LmdbOptions extends Options {
  /** The data directory. It is created with mode 0700 if missing, and locked while the layer is open. */
  readonly directory: string
}

/** The options of a node that stores its data in memory, for tests. */
export interface MemoryOptions extends Options {
  /**
   * The in-memory disk. It outlives the layer, so you can reopen the node by building another layer on it.
   */
  readonly disk: MemoryDisk
  /** The source of randomness for key ids, keys and identities. The default is the operating system. */
  readonly csprng?: Layer.Layer<Csprng> | undefined
}
