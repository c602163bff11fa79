/** SPEC §16: `kv restore` and `snapshot read` open the backup of every release that has left one. */
import { chmodSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import { succeed } from "../support/ProcessSealog.ts"
import { servedNode } from "../support/ServedNode.ts"
import { exported, releases, unpacked } from "./StoredDirectories.ts"

type Entry = { keyBase64: string; valueBase64: string; expiresAt?: number; lease?: string }

const entriesIn = (output: string): ReadonlyArray<Entry> =>
  output
    .trimEnd()
    .split("\n")
    .flatMap((line) => JSON.parse(line).entries)
    .map(({ expiresAt, keyBase64, lease, valueBase64 }) => ({
      keyBase64,
      valueBase64,
      expiresAt,
      lease
    }))

const backups = [
  { release: "50f7301", name: "lone-phase2", file: join(import.meta.dirname, "e7b9fa7.snapshot") },
  ...releases
    .slice(releases.indexOf("0986e36"))
    .map((release) => ({ release, name: "cluster", file: undefined }))
] as const

it.live.each(backups)("the backup of $name in $release is read and restored", (backup) =>
  Effect.gen(function* () {
    const directory = yield* unpacked(backup.release)
    const kek = join(directory, "kek")
    chmodSync(kek, 0o600)
    const file = [backup.file ?? join(directory, "cluster.snapshot"), "--kek-file", kek]
    const saved = entriesIn(yield* succeed("snapshot", "read", ...file, "--json"))
    const nowMillis = yield* Clock.currentTimeMillis
    const lasting = saved.filter(
      ({ expiresAt = Infinity, lease }) => lease === undefined && expiresAt > nowMillis
    )
    expect(lasting.length).toBeGreaterThan(0)
    expect(new Map(saved.map(({ keyBase64, valueBase64 }) => [keyBase64, valueBase64]))).toEqual(
      exported(directory, backup.name)
    )
    const at = ["--endpoint", (yield* servedNode).address]
    yield* succeed("upgrade", "finish", ...at)
    yield* succeed("kv", "restore", ...file, "--all", "--other-cluster", ...at)
    expect(entriesIn(yield* succeed("kv", "range", "--all", "--json", ...at))).toEqual(lasting)
  })
)
