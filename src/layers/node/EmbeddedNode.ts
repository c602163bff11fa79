/**
 * The public types of a node that runs inside a program: its options, its services and its start failures.
 * `Sealog` exports them, and `NodeWithParts` uses the same types.
 */
import type * as Layer from "effect/Layer"
import type { ListenFailure } from "../../domain/api/Errors.ts"
import type {
  EnvelopeCutoverDivergence,
  KekMismatch,
  KekUnavailable,
  SealedStateNotEnabled,
  SidecarInconsistent,
  SidecarOfAnotherCommit
} from "../../domain/encryption/Errors.ts"
import type { NodeName } from "../../domain/Ids.ts"
import type { AdmissionRefused } from "../../domain/peer/Errors.ts"
import type { SettingRefused } from "../../domain/SettingRefused.ts"
import type {
  AppliedIndexOutsideLog,
  DataDirectoryFailure,
  DataDirectoryLocked,
  DirectoryOfAnotherCluster,
  DirectoryOfAnotherNode,
  DiskFullFailure,
  FileSystemNotDurable,
  FormatVersionUnknown
} from "../../domain/state/Errors.ts"
import type { ClusterAdmin } from "../../services/administration/ClusterAdmin.ts"
import type { Leadership } from "../../services/administration/Leadership.ts"
import type { Cutover } from "../../services/cutover/Cutover.ts"
import type { EncryptionAdmin } from "../../services/encryption/EncryptionAdmin.ts"
import type { EngineFailure } from "../../services/engine/EngineFailure.ts"
import type { Csprng } from "../../services/node/Csprng.ts"
import type { NodeSettingsInput } from "../../services/node/NodeConfig.ts"
import type { NodeStatus } from "../../services/node/NodeStatus.ts"
import type { KvStore } from "../../services/requests/KvStore.ts"
import type { Leases } from "../../services/requests/Leases.ts"
import type { Replica } from "../../services/requests/Replica.ts"
import type { Watch } from "../../services/requests/Watch.ts"
import type { MemoryDisk } from "../storage/MemoryDisk.ts"

/** What a node is to the program it is embedded in. */
export type Services = ClusterAdmin | Cutover | EncryptionAdmin | Leadership | NodeStatus | Replica

/** What a node with the key-value store is beside that. */
export type Store = KvStore | Leases | Watch

/** Why a node does not start: each guard of SPEC §17, typed, before anything is served. */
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

/** What every node needs. */
export interface Options {
  /** `NodeName.make("ledger-1")`; a data directory keeps the name it was created under. */
  readonly nodeName: NodeName
  /** Bounds and time-outs, `{ proposalTimeout: "2 seconds" }`; those not given have their default. */
  readonly settings?: NodeSettingsInput | undefined
  /**
   * A new cluster is encrypted before its first write, if the program provides a KEK; every later start needs
   * that KEK. Otherwise it begins in plaintext, until `EncryptionAdmin` and `Cutover` encrypt it.
   */
  readonly beginSealed?: boolean | undefined
}

/** A node on LMDB. */
export interface LmdbOptions extends Options {
  /** Created with mode 0700 if it is not there; locked while the layer lives. */
  readonly directory: string
}

/** A node in memory. */
export interface MemoryOptions extends Options {
  /** Outlives the layer: build another layer on it to open the node again. */
  readonly disk: MemoryDisk
  /** Where key ids, keys and identities come from; the operating system, if not given. */
  readonly csprng?: Layer.Layer<Csprng> | undefined
}
