/**
 * What released versions have stored, unpacked for a test: `COMMIT.tar.gz` holds data directories that the
 * release at that commit wrote, each with an export beside it of all that must be read back.
 *
 *     lone/phase0, phase1, phase2   one node each, of that phase of encryption
 *     cluster/n1, n2, n3            three members in phase 2, that know each other at `clusterPorts`
 *     kek                           the key of all of them
 *
 * Those from `c31954d` on are of clusters whose upgrade was finished; from `21ae330` on those with keys
 * have a client, `app`, that has access, and those of `50f7301` another key by which that knows them. Those
 * of `61d87ea` have no client, and their state was sealed anew. Of `a474a5d` the KEK was replaced, and
 * there is a recovery key. Those of `ff00b70` have the session of a client that was killed, those of
 * `b194a20` entries in pieces, those of `e19fb37` a history of changes and a lease with two keys. Those of
 * `cb64c79` are as that release stores them by default, at level 1. Those of `bd3df9e` are at level 10: keys
 * of nodes are sealed, `lone/phase2` and the cluster were encrypted from their first entry on, and the
 * cluster has recorded by which key its client `app` knows it.
 *
 * `e7b9fa7.snapshot` is the file that this release has saved of `lone/phase2` of `50f7301`.
 */
import { execFileSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Effect from "effect/Effect"

/** Every release that has stored another format, and the newest of each. */
export const releases = [
  "e4d73ba",
  "c31954d",
  "21ae330",
  "50f7301",
  "61d87ea",
  "a474a5d",
  "ff00b70",
  "b194a20",
  "e19fb37",
  "cb64c79",
  "bd3df9e"
] as const

/** Removed when the scope closes. */
export const unpacked = (release: (typeof releases)[number]) =>
  Effect.acquireRelease(
    Effect.sync(() => {
      const directory = mkdtempSync(join(tmpdir(), "sealog-release-"))
      const archive = join(import.meta.dirname, `${release}.tar.gz`)
      execFileSync("tar", ["--extract", "--gzip", "--file", archive, "--directory", directory])
      return directory
    }),
    (directory) => Effect.sync(() => rmSync(directory, { recursive: true, force: true }))
  )

/** Key to value, both in base64, of an export; read by hand, since our reader could err as a store does. */
export function exported(directory: string, name: string): ReadonlyMap<string, string> {
  const [, ...lines] = readFileSync(join(directory, `${name}.jsonl`), "utf8")
    .trimEnd()
    .split("\n")
  const end = JSON.parse(lines.pop()!) as { readonly count: number }
  const pairs = lines.map((line) => {
    const { key, value } = JSON.parse(line) as { readonly key: string; readonly value: string }
    return [key, value] as const
  })
  if (pairs.length !== end.count) throw new Error(`${name}.jsonl is not whole`)
  return new Map(pairs)
}
