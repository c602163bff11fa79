/**
 * Loads the KEK from a file that holds 32 raw bytes or their text encoding (SPEC §4).
 *
 * A file is rejected if it is world-readable, or writable by anyone but its owner. A group-readable file only
 * causes a log message, because systemd and Kubernetes pass secrets in such files, and because an ACL can
 * make a file look group-readable. No key bytes are left in a buffer.
 * Proof: `test/layers/encryption/keys/KekProvider.test.ts`.
 */

import { isAbsolute, normalize } from "node:path"
import * as Config from "effect/Config"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import { KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import * as KekContent from "../../../domain/encryption/KekContent.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import * as FileWatch from "../../base/runtime/FileWatch.ts"
import * as PathText from "../../base/runtime/PathText.ts"
import * as TelemetryLive from "../../base/telemetry/TelemetryLive.ts"
import * as SecretFile from "./SecretFile.ts"

const groupReads = 0o040
const pipeAdvice =
  "pass the path of a file. Instead of a pipe, pass the command that prints the KEK as the KEK command"

const decode = (content: Buffer, mode: number) =>
  Result.map(KekContent.decode(content), (bytes) => ({ value: new KeyEncryptionKey(bytes), mode }))

/**
 * Provides the KEK from the file at `path`. The file holds 32 bytes, either raw or encoded as text;
 * `sealog kek generate` creates such a file.
 *
 * Loading fails with `KekUnavailable` if every user can read the file, or if anyone but its owner can write
 * it.
 */
export const layer = ({
  path
}: {
  /** The file that holds the KEK. Keep it outside the data directory. */
  readonly path: string
}): Layer.Layer<KekProvider> => Layer.sync(KekProvider, () => providerOf(path))

function providerOf(path: string): KekProvider["Service"] {
  const source = `file ${PathText.of(path)}`
  const { currentPath, fullPath } = anchor(path)
  const read = (options?: { readonly isPublic: boolean }) =>
    Effect.suspend(() => SecretFile.read(currentPath(), KekContent.bytesMax, decode, options))
  const refusalOf = (problem: Effect.Error<ReturnType<typeof read>>): KekUnavailable =>
    new KekUnavailable({
      source,
      ...problem,
      ...(problem.detail === SecretFile.notAFile && { advice: pipeAdvice })
    })
  // A wrong mode must not hide a wrong KEK.
  const look = FileWatch.read({ path: fullPath, name: source }, read({ isPublic: true }))
  const peek = Effect.map(Effect.mapError(look, refusalOf), ({ mode, value: kek }) => {
    const problem = SecretFile.problemOfMode(mode)
    return { kek, refusal: problem && refusalOf(problem) }
  })
  const load = Effect.gen(function* () {
    const { mode, value: key } = yield* Effect.mapError(read(), refusalOf)
    if ((mode & groupReads) !== 0) {
      const event = {
        _tag: "KekReadableByGroup",
        file: path,
        mode: SecretFile.octal(mode)
      } as const
      yield* TelemetryLive.log(event)
    }
    return key
  })
  return { source, load, peek }
}

/**
 * Keeps the meaning of a relative path after `process.chdir`. Until then the path stays relative, because the
 * process may lack access to the parents of its working directory.
 */
function anchor(path: string): { readonly currentPath: () => string; readonly fullPath: string } {
  const workingDirectory = () => Result.getOrUndefined(Result.try(() => process.cwd()))
  const first = isAbsolute(String(path)) ? undefined : workingDirectory()
  const full = first === undefined ? String(path) : `${first}/${path}`
  return {
    currentPath: () => (first === undefined || first === workingDirectory() ? path : full),
    // After a link, `..` does not cancel the name before it.
    fullPath: full.includes("..") ? full : normalize(full)
  }
}

/** Like {@link layer}, but reads the path from the configuration: `{ path: Config.String("KEK_FILE") }`. */
export const layerConfig = (
  options: Config.Wrap<{
    /** The file that holds the KEK. Keep it outside the data directory. */
    readonly path: string
  }>
): Layer.Layer<KekProvider, Config.ConfigError> =>
  Layer.unwrap(Effect.map(Config.unwrap(options), layer))
