/**
 * SPEC §21: after a member with stolen keys is removed, those keys can no longer be used to impersonate the
 * cluster.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import {
  assertRefused,
  fresh,
  json,
  sealog,
  succeed,
  temporaryDirectory
} from "../support/ProcessSealog.ts"

interface Removed {
  readonly id?: number
  readonly fingerprint: string
  readonly clients: ReadonlyArray<string>
}

it.live(
  "`member remove --compromised` rotates both data keys and the cluster's fingerprint, and existing access files keep working",
  () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(3)
      const { kekFile } = yield* fresh
      const { nodes } = yield* ProcessCluster.founded(all, () => ["--kek-file", kekFile])
      const socket = ["--endpoint", join(all[0]!.directory, "SOCKET")]
      const out = join(yield* temporaryDirectory, "app")
      yield* succeed("access", "add", "app", "--role", "write", "--out", out, ...socket)
      yield* succeed("encryption", "slot", "add", "safe", "--recovery", ...socket)
      const before = json(yield* sealog("encryption", "status", "--json", ...socket))

      const remove = ["member", "remove", "n3", "--compromised", "--json", ...socket]
      assertRefused(
        yield* sealog(...remove.with(2, "N3")),
        /the members are n1, n2, n3.*\(MemberUnknown\)/
      )
      const removal = yield* sealog(...remove)
      const removed = json(removal) as Removed
      expect(removal.stderr).toContain(`backups: --fingerprint ${removed.fingerprint.slice(0, 32)}`)
      expect(removed).toMatchObject({ id: 3, clients: ["app"] })
      const after = json(yield* sealog("encryption", "status", "--json", ...socket))
      // The command replaces both keys. The leader may have replaced one or both just before.
      expect(keysOf(after) - keysOf(before)).toBeOneOf([2, 3, 4])
      expect(activeIdsOf(after)).toHaveLength(2)
      expect(activeIdsOf(after).filter((id) => activeIdsOf(before).includes(id))).toEqual([])

      // The client's access file works with the old fingerprint and with the new one, but not with any other.
      const file = JSON.parse(readFileSync(out, "utf8")) as { readonly fingerprint: string }
      expect(file.fingerprint).not.toBe(removed.fingerprint)
      const [first] = all
      yield* succeed("kv", "put", "a", "1", "--access", out, "--endpoint", first!.listen)
      yield* nodes[0]!.said(/event=ClientKnowsOldKey client=app/)
      writeFileSync(out, JSON.stringify({ ...file, fingerprint: removed.fingerprint }))
      yield* succeed("kv", "put", "a", "2", "--access", out, "--endpoint", first!.listen)
      writeFileSync(out, JSON.stringify({ ...file, fingerprint: "0".repeat(64) }))
      const put = ["kv", "put", "a", "3", "--access", out, "--endpoint", first!.listen]
      assertRefused(
        yield* sealog(...put),
        /does not have the fingerprint in this access file.*EndpointUnreachable/
      )

      // A repeat fails too, and names the commands that finish an interrupted removal.
      const again = yield* sealog(...remove)
      assertRefused(again, /\(MemberUnknown\)/)
      for (const [, line] of again.stderr.matchAll(/`sealog ([^`]+)`/g)) {
        yield* succeed(...line!.split(" "), ...socket)
      }
      const finished = json(yield* sealog("encryption", "status", "--json", ...socket))
      expect(keysOf(finished)).toBe(keysOf(after) + 2)
    })
)

interface Status {
  readonly keys: ReadonlyArray<{ readonly id: number; readonly isActive: boolean }>
}

const keysOf = (status: unknown): number => (status as Status).keys.length

const activeIdsOf = (status: unknown): ReadonlyArray<number> =>
  (status as Status).keys.filter(({ isActive }) => isActive).map(({ id }) => id)
