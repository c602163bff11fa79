/**
 * Decides which writes may still go to a disk that is filling up (SPEC §8).
 *
 * LMDB cannot be opened on a full disk, so the disk must never fill. There are three lines of defence:
 * 1. A user request is refused if all requests in flight together would leave less than `freeBytesMin`.
 *    A request that frees space, such as a delete, may go down to {@link freeingMarkOf}.
 * 2. An administrative command is refused if it would leave less than `freeBytesHalt`.
 * 3. If a commit to disk would leave less than `freeBytesHalt`, the node stops instead of committing.
 *
 * Space that is reserved for one request in flight is not available to other requests.
 * Proof: `test/domain/replication/engine/SpaceBudget.test.ts`.
 */
import type { NodeName } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import * as Limits from "../../Limits.ts"
import { DiskFullFailure } from "../../storage/Errors.ts"
import { SpaceLow } from "./Errors.ts"

export interface SpaceMarks {
  /** The free space that must remain after a user request. */
  readonly freeBytesMin: number
  /** The free space that must remain after any commit. */
  readonly freeBytesHalt: number
}

/**
 * Estimates the disk space that one user request needs.
 *
 * The estimate covers three writes: the request in the log, the request in the state, and the answer that a
 * session stores (`recordedBytes`). The estimate adds one partly used page for each write, and a fourth page
 * in case LMDB splits a page. LMDB's copy-on-write pages are not counted, because later commits free them.
 *
 * Real usage can be higher, and some entries reserve no space at all. The space between `freeBytesMin` and
 * `freeBytesHalt` absorbs that excess.
 */
export const costBytes = (requestBytes: number, recordedBytes = 0): number =>
  2 * requestBytes + recordedBytes + 4 * Limits.lmdbPageBytes

/**
 * Whether a node that was low on space has enough again. The node needs 10% more than `freeBytesMin`, so that
 * its status does not keep flipping while the free space hovers around the minimum.
 */
export const isAmple = (freeBytes: number, marks: Pick<SpaceMarks, "freeBytesMin">) =>
  freeBytes >= ampleBytesOf(marks)

export const ampleBytesOf = ({ freeBytesMin }: Pick<SpaceMarks, "freeBytesMin">): number =>
  1.1 * freeBytesMin

/** Whether `sealog compact` is the cure, if it returns `unusedBytes`. */
export const makesRoom = (
  unusedBytes: number,
  { freeBytes, freeBytesMin }: { readonly freeBytes: number; readonly freeBytesMin: number }
): boolean => isAmple(Math.min(freeBytes, freeBytesMin) + unusedBytes, { freeBytesMin })

/**
 * The maximum disk space needed for writes that are applied in memory but are not in the state file yet. The
 * reservations of these writes have already been released, so `freeBytesMin` must include room for them.
 */
const behindBytes = 2 * (Limits.stateWaitingBytesMax + Limits.stateRunBytesMax)

/** The free space that must remain after a request that frees space. It is at most `freeBytesMin`. */
export const freeingMarkOf = ({ freeBytesHalt }: Pick<SpaceMarks, "freeBytesHalt">): number =>
  freeBytesHalt + behindBytes + costBytes(Limits.entryDataBytesMax)

/** A mutable count of reserved disk space. A node creates a budget each time it opens its data directory. */
export class SpaceBudget {
  private readonly marks: SpaceMarks
  /**
   * Returns the free disk space. When space is plentiful, the value may be cached. When space is low, the
   * disk is measured again after each `release`, so that the value reflects the finished write.
   */
  private readonly freeBytes: () => number
  private readonly logBytes: () => number
  private reservedBytes = 0
  /** The node to name in errors. */
  private readonly owner: { readonly nodeName?: NodeName }

  constructor(marks: SpaceMarks, freeBytes: () => number, nodeName?: NodeName, logBytes = () => 0) {
    this.logBytes = logBytes
    assertRelated(marks)
    this.owner = nodeName === undefined ? {} : { nodeName }
    this.marks = marks
    this.freeBytes = freeBytes
  }

  /**
   * Reserves disk space for a user's request until {@link release} is called. If there is too little space,
   * returns `SpaceLow` and reserves nothing.
   */
  reserve(requestBytes: number, recordedBytes = 0, isFreeing = false): SpaceLow | undefined {
    const cost = costBytes(requestBytes, recordedBytes)
    const mark = isFreeing ? freeingMarkOf(this.marks) : this.marks.freeBytesMin
    const refusal = this.refusalOf(this.reservedBytes + cost, mark)
    if (refusal === undefined) this.reservedBytes += cost
    return refusal
  }

  isLow(): boolean {
    return this.freeBytes() - this.reservedBytes - costBytes(0) < this.marks.freeBytesMin
  }

  /** Frees the space reserved for a request, once the request has been written or abandoned. */
  release(requestBytes: number, recordedBytes = 0): void {
    this.reservedBytes -= costBytes(requestBytes, recordedBytes)
    invariant(this.reservedBytes >= 0, "released space was reserved earlier")
  }

  /** Returns an error if there is too little space for an administrative command. */
  refusal(): SpaceLow | undefined {
    return this.refusalOf(costBytes(Limits.entryDataBytesMax), this.marks.freeBytesHalt)
  }

  /** Returns an error if there is too little space for a commit of this size. */
  shortage(commitBytes: number): DiskFullFailure | undefined {
    const { freeBytesHalt } = this.marks
    const freeBytes = this.freeBytes()
    return freeBytes - commitBytes < freeBytesHalt
      ? new DiskFullFailure({ freeBytes, freeBytesHalt, ...this.owner })
      : undefined
  }

  private refusalOf(takenBytes: number, freeBytesMin: number): SpaceLow | undefined {
    const remainingBytes = this.freeBytes() - takenBytes
    if (remainingBytes >= freeBytesMin) return undefined
    const freeBytes = Math.max(0, remainingBytes)
    const logBytes = this.logBytes()
    const log = makesRoom(logBytes, { freeBytes, freeBytesMin }) && { logBytes }
    return new SpaceLow({ freeBytes, freeBytesMin, ...this.owner, ...log })
  }
}

function assertRelated({ freeBytesHalt, freeBytesMin }: SpaceMarks): void {
  invariant(freeBytesHalt >= Limits.freeBytesHaltMin, "freeBytesHalt leaves room to copy pages")
  invariant(
    freeBytesMin >= freeingMarkOf({ freeBytesHalt }),
    "at freeBytesMin, unsaved writes and one administrative command still fit"
  )
}

/** A state in memory has no disk, and reports nearly the largest integer as its free space. */
export const isInMemory = (freeBytes: number): boolean => freeBytes > Number.MAX_SAFE_INTEGER / 2
