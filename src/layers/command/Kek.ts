/**
 * `sealog kek generate`: creates a key-encryption key in a file or in a PKCS#11 token (SPEC §4).
 *
 * Only the file's owner can read the file. An existing file is never overwritten, because it may hold the
 * only key to a cluster's data.
 *
 * In memory, the new key has its own buffer, which is not part of the shared buffer pool of Node.js. The
 * key's buffer is zeroed after the file is written.
 * Proof: `test/e2e/Kek.test.ts`.
 */

import { randomFillSync } from "node:crypto"
import { open, unlink } from "node:fs/promises"
import { dirname } from "node:path"
import * as Command from "effect/cli/Command"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as ErrorCode from "../../domain/ErrorCode.ts"
import { keyBytes } from "../../domain/encryption/DataKey.ts"
import type { Pkcs11Key } from "../../domain/encryption/Pkcs11Uri.ts"
import * as Pkcs11Token from "../encryption/keys/Pkcs11Token.ts"
import * as LmdbFile from "../storage/LmdbFile.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

const ownerOnly = 0o600

class KekFileExists extends Data.TaggedError("KekFileExists")<{ readonly path: string }> {
  override get message() {
    return `${this.path} exists already, and a KEK file is never overwritten; choose another path`
  }
}

class KekFileFailure extends Data.TaggedError("KekFileFailure")<{
  readonly path: string
  readonly cause: unknown
}> {
  override get message() {
    return `the KEK file ${this.path} could not be written: ${String(this.cause)}`
  }
}

/**
 * Writes a new random key to `path`, and syncs it to disk. On failure, deletes the file. Deleting is safe,
 * because nothing has been encrypted with the key yet.
 */
const create = async (path: string) => {
  const file = await open(path, "wx", ownerOnly)
  const kek = Buffer.allocUnsafeSlow(keyBytes)
  try {
    await file.writeFile(randomFillSync(kek))
    await file.sync()
    await LmdbFile.sync(dirname(path))
  } catch (cause) {
    await unlink(path).catch(() => {})
    throw cause
  } finally {
    kek.fill(0)
    await file.close()
  }
}

class KekPlaceMissing extends Data.TaggedError("KekPlaceMissing") {
  override get message() {
    return "specify where to create the KEK: pass either --out with a file or --kek-pkcs11 with a token"
  }
}

const generate = Command.make(
  "generate",
  {
    out: Flags.given(Flags.newFile),
    kekPkcs11: Flags.kekPkcs11
  },
  Effect.fnUntraced(function* ({ kekPkcs11: key, out: path }) {
    if ((path === undefined) === (key === undefined)) return yield* new KekPlaceMissing()
    return yield* key === undefined ? generateInFile(path!) : generateInToken(key)
  })
).pipe(
  Command.withDescription("Create a KEK: 32 random bytes in a file, or a key in a PKCS#11 token")
)

const generateInToken = Effect.fnUntraced(function* (key: Pkcs11Key) {
  yield* Effect.mapError(Pkcs11Token.generate(key), Pkcs11Token.failure(key))
  yield* Output.answer({
    json: { token: key.token ?? null, object: key.object },
    text: `created the ${Pkcs11Token.sourceOf(key)}. This key cannot be copied, so add a recovery key to the cluster. Otherwise, losing the token means losing the data`
  })
})

const generateInFile = Effect.fnUntraced(function* (path: string) {
  yield* Effect.tryPromise({
    try: () => create(path),
    catch: (cause) =>
      ErrorCode.of(cause) === "EEXIST"
        ? new KekFileExists({ path })
        : new KekFileFailure({ path, cause })
  }).pipe(Effect.uninterruptible)
  yield* Output.answer({
    json: { out: path, bytes: keyBytes },
    text: `wrote a new KEK to ${path}; the data cannot be read without this key, so back it up separately from the data; keep it out of Git, and out of any folder that a web server publishes`
  })
})

export const command = Command.make("kek").pipe(
  Command.withDescription("Manage key-encryption keys"),
  Command.withSubcommands([generate])
)
