/**
 * Checks the names in the state file of an image, before any replay (SPEC §8). A sealed file must open with
 * the active key alone, have a row for every name and a name for every row, and show no name in its bytes.
 *
 * Proof: the planted bug `namesSplit`.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { StoredReader } from "../../src/domain/encryption/names/StoredRows.ts"
import type { SidecarState } from "../../src/domain/encryption/SidecarState.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as FormatVersion from "../../src/domain/storage/FormatVersion.ts"
import { groupId } from "../../src/layers/node/Node.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import * as WholeSealedFile from "../support/WholeSealedFile.ts"
import { keyPrefix } from "./Node.ts"
import { type Expected, keysOf } from "./RunHistory.ts"

/** `sweeping` is a sealed file that still carries an earlier key. */
export type Form = "plaintext" | "sealed" | "sweeping"

interface Image {
  readonly directory: string
  readonly sidecar: SidecarState
  /** The state at the image's applied index. */
  readonly expected: Expected
}

/** A snapshot has verified and removed the checksums of its rows, so the format must not announce them. */
function withoutChecksums({ get, range }: StoredReader): StoredReader {
  const version = FormatVersion.stateVersionOf({ hasChecksums: false, isSealed: true })
  return {
    range,
    get: (table, key, bytesMax) =>
      table === "meta" && Buffer.compare(key, FormatVersion.key) === 0
        ? FormatVersion.encode("state", groupId, version)
        : get(table, key, bytesMax)
  }
}

/** Returns the form of the file, or a sentence that says what is wrong. */
export const check = Effect.fnUntraced(function* ({ directory, expected, sidecar }: Image) {
  const store = yield* StateStore
  const { generation } = (yield* RaftLogStore).snapshotPointer()
  // A run raises the level before its first scrub, so every later generation is sealed.
  const mustBeSealed =
    expected.level >= Level.sealedNames &&
    expected.storageEnvelopeIndex !== 0 &&
    (generation > 0 || sidecar.storageEnvelopeRevision === 0)
  const isSealed = store.names() !== undefined
  if (isSealed !== mustBeSealed) {
    return Result.fail(`the names are ${isSealed ? "sealed" : "plaintext"} at ${expected.index}`)
  }
  const bytes = readFileSync(join(directory, "state", String(generation), "data.mdb"))
  // A plaintext file shows that the search works.
  if (bytes.includes(keyPrefix) ? isSealed : !isSealed && expected.values.size > 0) {
    return Result.fail(isSealed ? "a sealed file shows a name" : "a plaintext file shows no name")
  }
  if (!isSealed) return Result.succeed<Form>("plaintext")
  const stored = withoutChecksums((yield* store.snapshot).stored)
  const activeKey = keysOf(sidecar)(sidecar.active.storage)!
  return Result.map(
    WholeSealedFile.read({ groupId, stored, activeKey }),
    ({ isSweeping }): Form => (isSweeping ? "sweeping" : "sealed")
  )
}, Effect.scoped)
