/**
 * Finds the KEK in a data directory, where it would travel with every copy of the data (SPEC §14).
 *
 * The search compares the content of files, so it does not matter by which path, link or command the node
 * has read the KEK. Proof: `test/layers/encryption/keys/KekInDirectory.test.ts`.
 */
import { lstat, readdir } from "node:fs/promises"
import { basename, dirname, join } from "node:path"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { KeyEncryptionKey, keyBytes } from "../../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import * as KekContent from "../../../domain/encryption/KekContent.ts"
import * as PrintableText from "../../../domain/PrintableText.ts"
import { databaseCacheName } from "../../../services/storage/DataDirectory.ts"
import * as SecretFile from "./SecretFile.ts"

/** A data directory can be a whole project. The search takes the upper folders first, and then stops. */
const entriesMax = 10_000

/** Fails if a file in `directory`, on the same file system, holds `kek`. */
export const refuse = Effect.fnUntraced(function* (
  kek: KeyEncryptionKey,
  directory: string,
  origin: Pick<KekUnavailable, "nodeName" | "source">
): Effect.fn.Return<void, KekUnavailable> {
  const root = basename(directory) === databaseCacheName ? dirname(directory) : directory
  for (const path of yield* Effect.promise(() => candidatesIn(root))) {
    if (!(yield* hasKek(path, kek))) continue
    return yield* new KekUnavailable({
      ...origin,
      reason: "tooOpen",
      detail: `the data directory holds the KEK, in ${PrintableText.quotedIfNeeded(path)}, so anyone with a copy of the directory could read the data`,
      advice: "move that file out of the data directory, and start the node again"
    })
  }
})

/**
 * Lists the files that have the size of a KEK. It follows no link and enters no other file system, as a copy
 * of a volume does not. The lock files have other sizes, which matters: closing one would drop its lock.
 */
async function candidatesIn(root: string): Promise<ReadonlyArray<string>> {
  const statOf = (path: string) => lstat(path).catch(() => undefined)
  const device = (await statOf(root))?.dev
  const paths = [root]
  const candidates: Array<string> = []
  for (const path of paths) {
    const stat = await statOf(path)
    if (stat === undefined || stat.dev !== device) continue
    if (stat.isFile() && stat.size >= keyBytes && stat.size <= KekContent.bytesMax)
      candidates.push(path)
    if (!stat.isDirectory() || paths.length >= entriesMax) continue
    const names = await readdir(path).catch(() => [])
    paths.push(...names.slice(0, entriesMax - paths.length).map((name) => join(path, name)))
  }
  return candidates
}

function hasKek(path: string, kek: KeyEncryptionKey): Effect.Effect<boolean> {
  const compare = (content: Buffer) =>
    Result.map(KekContent.decode(content), (bytes) =>
      new KeyEncryptionKey(bytes).material.equals(kek.material)
    )
  return Effect.orElseSucceed(
    SecretFile.read(path, KekContent.bytesMax, compare, { isPublic: true }),
    () => false
  )
}
