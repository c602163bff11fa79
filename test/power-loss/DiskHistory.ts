/**
 * The disk model from which power-loss images are built: every change that a process made to one directory,
 * and when that change became durable.
 *
 * The model guarantees less than any single file system does:
 * - A write is durable once an fsync or fdatasync of the file *returns* that *began* after the write
 *   returned. With O_SYNC or O_DSYNC, it is durable when it returns. The same holds for the file length that
 *   it sets. Until then, any part of the write may be on disk.
 * - The creation or removal of a name is durable once an fsync of its directory returns that began after the
 *   change. Syncing a file does not make its name durable.
 * - A file that is cut to any shorter length is empty on disk as soon as that call begins.
 * - Everything that exists when the trace begins is durable.
 * - A rename within a directory is atomic. A rename between directories is two changes, one in each.
 *
 * Proof: `test/power-loss/DiskModel.test.ts`.
 */
/** The times of a change, as moments of the trace. */
export interface Timed {
  readonly beganAt: number
  readonly returnedAt: number
  /** `Infinity` if it never became durable. */
  readonly durableAt: number
}

/** The bytes written by one call. */
export interface Write extends Timed {
  readonly offset: number
  readonly bytes: Buffer
}

/** A call that extended a file without writing bytes. */
export interface Growth extends Timed {
  readonly size: number
}

export interface File {
  readonly _tag: "File"
  /** Ordered by `beganAt`. */
  readonly writes: ReadonlyArray<Write>
  readonly growths: ReadonlyArray<Growth>
  /** When a call first began to cut the file, or `Infinity`. */
  readonly emptiedAt: number
  /** The file is written through a shared mapping (LMDB's lock file), so the trace lacks its content. */
  readonly isMapped: boolean
}

export interface Directory {
  readonly _tag: "Directory"
  /** In time order. */
  readonly namings: ReadonlyArray<Naming>
}

export type Node = File | Directory

/** An atomic change of one or more names in a directory. */
export interface Naming extends Timed {
  /** `undefined` if the name was removed. */
  readonly meanings: ReadonlyArray<{ readonly name: string; readonly node: Node | undefined }>
}

/** A line that the process wrote to its marks file. */
export interface Mark {
  readonly line: string
  readonly beganAt: number
}

export interface DiskHistory {
  /** The parent of the data directory. It holds only the names that the process created. */
  readonly parent: Directory
  readonly marks: ReadonlyArray<Mark>
  /** The calls that make changes durable: syncs, and writes through a synchronous descriptor. */
  readonly syncs: ReadonlyArray<Pick<Timed, "beganAt" | "returnedAt">>
  /** The moments just after each change, sync or mark began or returned, in ascending order. */
  readonly moments: ReadonlyArray<number>
}

/** Returns every file that ever had a name in the directory or its subdirectories. */
export const filesIn = ({ namings }: Directory): ReadonlyArray<File> => {
  const nodes = new Set(namings.flatMap(({ meanings }) => meanings.map(({ node }) => node)))
  return [...nodes].flatMap((node) => {
    if (node === undefined) return []
    return node._tag === "File" ? [node] : filesIn(node)
  })
}
