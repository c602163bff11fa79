/** Copies a data directory. Skips the sockets that a killed node leaves behind. */
import { cpSync, lstatSync } from "node:fs"

export const copied = (from: string, to: string): void =>
  cpSync(from, to, { recursive: true, filter: (path) => !lstatSync(path).isSocket() })
