/**
 * Derives the first seed from the Git commit, so each commit tests different seeds, and does so repeatably.
 *
 * Outside a repository, for example in a package, the first seed is 1.
 */
import { spawnSync } from "node:child_process"

export const firstSeed = (): number => {
  const { stdout } = spawnSync("git", ["rev-parse", "HEAD"], {
    cwd: import.meta.dirname,
    encoding: "utf8"
  })
  return 1 + Number.parseInt(/^[0-9a-f]{7}/.exec(stdout ?? "")?.[0] ?? "0", 16)
}
