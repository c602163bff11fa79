/**
 * Tracks the free space on the data directory's disk, and decides which writes may use it (SPEC §8).
 *
 * LMDB must never fill the disk, because an LMDB database cannot be opened on a full disk. Requests are
 * therefore refused long before the disk is full, and every commit checks the free space first.
 *
 * To save system calls, a measurement is cached for one turn of the event loop, or longer while plenty of
 * space is free. The methods are plain functions, because every request calls them.
 * Proof: `test/layers/storage/FreeSpace.test.ts`, `test/e2e/FullDisk.test.ts`.
 */
import * as Context from "effect/Context"
import type { SpaceLow } from "../../domain/replication/engine/Errors.ts"
import type { DiskFullFailure } from "../../domain/storage/Errors.ts"

export class FreeSpace extends Context.Service<
  FreeSpace,
  {
    /** Returns how many bytes this process may still write, or 0 if the free space cannot be measured. */
    readonly freeBytes: () => number
    /** Returns whether `reserve` would refuse even the smallest request that does not free space. */
    readonly isLow: () => boolean
    /** Returns the size of the log file and of all state files. A node in memory has no files. */
    readonly fileBytes?: () => number
    /**
     * Reserves space for a user request. `recordedBytes` is the maximum size of the result that is kept in
     * the request's session, for answering a retry. Call `release` exactly once afterwards, with the same
     * sizes. If space is low, returns `SpaceLow` and reserves nothing. A lower limit applies with
     * `isFreeing`, which marks a request that an operator needs in order to free space.
     */
    readonly reserve: (
      requestBytes: number,
      recordedBytes?: number,
      isFreeing?: boolean
    ) => SpaceLow | undefined
    readonly release: (requestBytes: number, recordedBytes?: number) => void
    /**
     * Returns `SpaceLow` if there is no room for an encryption command. The free-space limit is lower for
     * these commands than for user requests, so the commands can still run when user requests are refused.
     */
    readonly refusal: () => SpaceLow | undefined
    /** Returns a failure if the disk is too full for a commit of this size. Call it before every commit. */
    readonly shortage: (commitBytes: number) => DiskFullFailure | undefined
  }
>()("sealog/FreeSpace") {}
