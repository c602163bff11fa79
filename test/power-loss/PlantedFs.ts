/** Replaces `node:fs` for a planted bug: `fsync` does nothing. */
export * from "node:fs"

export const fsync = (_descriptor: number, done: (error: null) => void) => done(null)
