/**
 * The failures of the state environment and the data directory.
 *
 * Proof: `test/layers/node/joining/StartUpGuards.test.ts`, `test/layers/storage/Permissions.test.ts`.
 */
import * as Schema from "effect/Schema"
import { adviceOnWrite } from "../base/bytes/Errors.ts"
import * as CacheAdvice from "../CacheAdvice.ts"
import * as ErrorCode from "../ErrorCode.ts"
import * as Explanation from "../Explanation.ts"
import { NodeName } from "../Ids.ts"
import * as ReadableError from "../ReadableError.ts"

/** A commit or flush of the state environment failed; the node stops and replays from the log. */
export class StateWriteFailure extends ReadableError.WithSchema<StateWriteFailure>()(
  "StateWriteFailure",
  { operation: Schema.String, cause: Schema.Defect() }
) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const { cause, operation } = this
    const { advice, finding } = Explanation.isOfferedBy(cause)
      ? { ...cause.explanation, finding: `${cause.name}: ${cause.explanation.finding}` }
      : { finding: String(cause), advice: [] }
    return {
      finding: `the state could not be written (${operation}): ${finding}`,
      advice: [...advice, ...adviceOnWrite(cause)]
    }
  }
}

/** The data directory is already in use by another process, or by another Effect layer in this process. */
export class DataDirectoryLocked extends ReadableError.WithSchema<DataDirectoryLocked>()(
  "DataDirectoryLocked",
  { directory: Schema.String, isSameProcess: Schema.optionalKey(Schema.Boolean) }
) {
  override get message() {
    if (this.isSameProcess === true) {
      return `data directory ${this.directory} is in use by another node of this program; start that node once and share it, or choose another directory. If a dev server reloads your modules, keep the node on globalThis`
    }
    return `data directory ${this.directory} is in use by another process; stop that process first, or choose another directory`
  }
}

const adviceOnOwner = (directory: string): string =>
  `check the owner and the mode of that path and of its parents. Run the command as the owner, or give all files to the node's user with "chown -R NODE_USER ${directory}", after creating it if it is missing`

/** The data directory cannot be opened or used. */
export class DataDirectoryFailure extends ReadableError.WithSchema<DataDirectoryFailure>()(
  "DataDirectoryFailure",
  { directory: Schema.String, operation: Schema.String, cause: Schema.Defect() }
) {
  override get message() {
    const advice = ErrorCode.isDenial(this.cause) ? `; ${adviceOnOwner(this.directory)}` : ""
    return `data directory ${this.directory} cannot be used (${this.operation}): ${String(this.cause)}${advice}`
  }
}

/**
 * A commit would leave too little free space. The node stops, because LMDB must never fill the disk
 * (SPEC §8).
 */
export class DiskFullFailure extends ReadableError.WithSchema<DiskFullFailure>()(
  "DiskFullFailure",
  {
    freeBytes: Schema.Int,
    freeBytesHalt: Schema.Int,
    nodeName: Schema.optionalKey(NodeName)
  }
) {
  override get message() {
    const nodeSuffix = this.nodeName === undefined ? "" : ` of node ${this.nodeName}`
    return `only ${this.freeBytes} bytes are free on the disk of the data directory${nodeSuffix}, and the next write would leave less than the minimum of ${this.freeBytesHalt} bytes; free some space and start the node again`
  }
}

/** The file system under the data directory cannot make a commit durable (SPEC §17). */
export class FileSystemNotDurable extends ReadableError.WithSchema<FileSystemNotDurable>()(
  "FileSystemNotDurable",
  { directory: Schema.String, operation: Schema.String, cause: Schema.Defect() }
) {
  override get message() {
    if (ErrorCode.isDenial(this.cause))
      return `this user cannot write to ${this.directory}: ${String(this.cause)}; ${adviceOnOwner(this.directory)}`
    return `the file system of ${this.directory} cannot make a commit durable (${this.operation}): ${String(this.cause)}; put the data directory on a local disk that supports fsync`
  }
}

/** The data directory was created under another node name (SPEC §3). */
export class DirectoryOfAnotherNode extends ReadableError.WithSchema<DirectoryOfAnotherNode>()(
  "DirectoryOfAnotherNode",
  { expected: Schema.String, found: Schema.String }
) {
  override get message() {
    return `the data directory belongs to node ${this.found}, not to ${this.expected}; start the node with the name ${this.found}, or choose another directory`
  }
}

/** A member that starts on an older copy has forgotten its votes and the entries that it acknowledged. */
const mixedCopiesAdvice: string =
  "mount the right disks, or replace this node if the cluster has other members; only a node without other members may get both folders back from one copy"

/** The state and the log in the data directory belong to different clusters (SPEC §3, §17). */
export class DirectoryOfAnotherCluster extends ReadableError.WithSchema<DirectoryOfAnotherCluster>()(
  "DirectoryOfAnotherCluster",
  { expected: Schema.String, found: Schema.String }
) {
  override get message() {
    return `the state in the data directory belongs to cluster ${this.found}, but the log belongs to cluster ${this.expected}; ${mixedCopiesAdvice}`
  }
}

/** The state's applied index is outside the range of the log in the same data directory (SPEC §17). */
export class AppliedIndexOutsideLog extends ReadableError.WithSchema<AppliedIndexOutsideLog>()(
  "AppliedIndexOutsideLog",
  { appliedIndex: Schema.Int, firstIndex: Schema.Int, lastIndex: Schema.Int }
) {
  /** The finding and the advice that make up the message. */
  get explanation(): Explanation.Explanation {
    const finding = `the folders \`state\` and \`log\` come from different copies of the data directory: the state is at entry ${this.appliedIndex}, but the log holds entries ${this.firstIndex} to ${this.lastIndex}`
    return { finding, advice: [mixedCopiesAdvice] }
  }
}

/** An offline command was run on a directory in which no node has started, or that it cannot read. */
export class NoNodeInDirectory extends ReadableError.WithSchema<NoNodeInDirectory>()(
  "NoNodeInDirectory",
  {
    directory: Schema.String,
    /** True if a permission hides the directory's content, so it may well hold a node's data. */
    isDenied: Schema.optionalKey(Schema.Boolean),
    /** True if the directory looks like the cache of a log in a database. */
    isCache: Schema.optionalKey(Schema.Boolean)
  }
) {
  override get message() {
    if (this.isDenied === true)
      return `permission denied: this user cannot read ${this.directory}; ${adviceOnOwner(this.directory)}`
    const absence = `${this.directory} does not contain a node's data; use the directory that you passed to \`serve --data-dir\``
    if (this.isCache !== true) return absence
    return `${absence}. With --database, that directory is only a cache: work on a backup from \`snapshot save\` instead. ${CacheAdvice.rescue}`
  }
}

/**
 * The state is still empty. Either the node never joined a cluster, or the node stopped before it saved the
 * state.
 */
export class EncryptionStateMissing extends ReadableError.WithSchema<EncryptionStateMissing>()(
  "EncryptionStateMissing",
  { directory: Schema.String }
) {
  override get message() {
    return `the node in ${this.directory} has no encryption state yet: either it has not joined a cluster, or it stopped before it saved any state; check the output of \`sealog serve\``
  }
}

/**
 * A special format version. A Raft log on disk gets this version after its entries have moved to a SQL
 * database (SPEC §25). The version prevents a node from starting with that obsolete log.
 */
export const movedFormat = 0xffff

/** The log or the state on disk has a format version that this release does not know (SPEC §17). */
export class FormatVersionUnknown extends ReadableError.WithSchema<FormatVersionUnknown>()(
  "FormatVersionUnknown",
  { environment: Schema.Literals(["log", "state"]), found: Schema.Int, known: Schema.Int }
) {
  override get message() {
    if (this.found === movedFormat) {
      return "the log of this directory was moved to a database; configure the node to use that database instead of this directory"
    }
    return `the ${this.environment} on disk has format version ${this.found}, but this release supports only versions up to ${this.known}; run the release that wrote the ${this.environment}`
  }
}
