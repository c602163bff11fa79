/**
 * Keeps a filler file in the data directory, which an operator can delete when the disk is full (SPEC §8).
 *
 * Deleting the file frees enough space for the node to start, serve reads and shut down cleanly. The node
 * creates the file in the background if there is enough space, and never deletes it. Creating the file never
 * delays or fails a start-up, a write or a shutdown.
 * Proof: `test/layers/storage/Ballast.test.ts`, `test/e2e/FullDisk.test.ts`.
 */
import { open } from "node:fs/promises"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Limits from "../../domain/Limits.ts"
import { Csprng } from "../../services/node/Csprng.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import * as Periodic from "../base/runtime/Periodic.ts"

export const fileName = "BALLAST"

export interface Options {
  readonly directory: string
  /** The size of the file. If it is 0, no file is created. */
  readonly bytes: number
}

export const layer = (
  options: Options
): Layer.Layer<never, never, Csprng | FreeSpace | NodeConfig> =>
  Layer.effectDiscard(Periodic.fork("ballast", fill(options)))

const chunkBytes = Limits.mebibyte

/** Fills the file with random bytes, because zeros would take no space on a compressing file system. */
const fill = Effect.fnUntraced(
  function* ({ bytes, directory }: Options) {
    if (bytes === 0) return
    const chunk = (yield* Csprng).bytes(chunkBytes)
    const space = yield* FreeSpace
    const { freeBytesMin } = yield* NodeConfig
    yield* Effect.acquireUseRelease(
      Effect.tryPromise(() => open(join(directory, fileName), "a", 0o600)),
      (file) =>
        Effect.gen(function* () {
          const { size } = yield* Effect.tryPromise(() => file.stat())
          for (let rest = bytes - size; rest > 0; rest -= chunkBytes) {
            const part = chunk.subarray(0, Math.min(rest, chunkBytes))
            if (space.freeBytes() - part.length < freeBytesMin) return
            yield* Effect.tryPromise(() => file.appendFile(part))
          }
          yield* Effect.tryPromise(() => file.sync())
        }),
      (file) => Effect.promise(() => file.close())
    )
  },
  Effect.catch((error) => Effect.logWarning("the ballast file could not be created", error.cause))
)
