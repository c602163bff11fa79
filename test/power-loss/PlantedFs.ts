/** Replaces `node:fs` for a planted bug: `fsyncSync` does nothing. */
export * from "node:fs"

export const fsyncSync = () => {}
