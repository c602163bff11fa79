/**
 * The input of a command or a procedure: a file, a pipe (`/dev/stdin`, `<(…)`), stdin, or a program's stream.
 *
 * Proof: `test/e2e/KvTransfer.test.ts`, `test/e2e/KvBytes.test.ts`.
 */
import { closeSync, constants, openSync } from "node:fs"
import { isatty } from "node:tty"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import { type PlatformError, systemError } from "effect/PlatformError"
import * as Stdio from "effect/Stdio"
import * as Stream from "effect/Stream"
import * as OptionArguments from "../base/calls/OptionArguments.ts"
import * as PathText from "../base/runtime/PathText.ts"
import type { Report } from "./Procedure.ts"
import * as ProgressMeter from "./ProgressMeter.ts"
import * as TerminalLine from "./TerminalLine.ts"

export interface Input<E = Error> {
  /** What the input is called in messages. */
  readonly name: string
  readonly bytes: Stream.Stream<Uint8Array, E>
  /** True if the input can be read twice. A pipe is empty the second time. */
  readonly isRepeatable: boolean
  /** The size of the input. It is known only for a regular file. */
  readonly sizeBytes?: number | undefined
  /** True if the input comes through a terminal, which changes binary data and cuts long lines. */
  readonly isTerminal?: boolean
}

/** The input that a program passes to a procedure: a file path, or a stream that is read once. */
export type Source = string | Stream.Stream<Uint8Array, Error>

/** How much of the input the current step has read. In the first event of each step, `readBytes` is 0. */
export type Read = {
  readonly _tag: "Read"
  /** The number of bytes read so far. */
  readonly readBytes: number
  /** The size of the input, or `undefined` if the size is not known. */
  readonly totalBytes: number | undefined
}

const withMeter = <E>(bytes: Stream.Stream<Uint8Array, E>, total?: number) =>
  Stream.unwrap(
    Effect.map(ProgressMeter.count({ unit: "bytes", total }), ({ add }) =>
      Stream.tap(bytes, ({ length }) => Effect.sync(() => add(length)))
    )
  )

const wholeLinesOf = (
  bytes: Stream.Stream<Uint8Array, PlatformError>
): Stream.Stream<Uint8Array, PlatformError> =>
  TerminalLine.requireWhole(bytes, (cause) =>
    systemError({ _tag: "InvalidData", module: "Terminal", method: "read", cause })
  )

/**
 * Whether the path means stdin. `/dev/stdin` is not opened as a file, because opening it fails if stdin is a
 * socket.
 */
export const meansStdin = (path: string): boolean => path === "-" || path === "/dev/stdin"

/** Opens the input of a command. A dash, or no path, means stdin. */
export const open: (
  path: string | undefined
) => Effect.Effect<Input<PlatformError>, PlatformError, FileSystem.FileSystem | Stdio.Stdio> =
  Effect.fnUntraced(function* (path: string | undefined) {
    if (path !== undefined && !meansStdin(path)) return yield* openFile(path)
    const { stdin, stdinIsTerminal } = yield* Stdio.Stdio
    const isTerminal = yield* stdinIsTerminal
    const bytes = withMeter(isTerminal ? wholeLinesOf(stdin) : stdin)
    return { name: "stdin", bytes, isRepeatable: false, isTerminal }
  })

/** Opens a path or a stream that was passed to the library API. Unlike in `open`, `-` does not mean stdin. */
export const openSource = (source: Source): Effect.Effect<Input, PlatformError> => {
  if (typeof source === "string") return Effect.provide(openFile(source), NodeFileSystem.layer)
  if (Stream.isStream(source))
    return Effect.succeed({ name: "the stream", bytes: source, isRepeatable: false })
  const type = OptionArguments.typeOf(source)
  return Effect.die(OptionArguments.refusal(`\`from\` must be a path or a Stream, not ${type}`))
}

/** The cause of a refusal to pass binary data through a terminal. */
export const terminalRefusal = (): Error =>
  new Error(
    "it is a terminal, which changes binary data; use a file or a pipe. With `docker exec`, `kubectl exec` or `ssh`, drop -t"
  )

const withoutContent = (path: string, error: PlatformError): PlatformError => {
  if (PathText.of(path) === path) return error
  const { _tag, cause, method, module } = error.reason
  const kind = _tag === "BadArgument" ? "Unknown" : _tag
  return systemError({ _tag: kind, module, method, cause: PathText.causeOf(cause) })
}

/** A terminal has many paths, such as `/dev/tty`, `/dev/fd/0` and `/dev/pts/3`. */
function isTerminalAt(device: string): boolean {
  try {
    const descriptor = openSync(
      device,
      constants.O_RDONLY | constants.O_NOCTTY | constants.O_NONBLOCK
    )
    const isTerminal = isatty(descriptor)
    closeSync(descriptor)
    return isTerminal
  } catch {
    // The read reports why the device cannot be opened.
    return false
  }
}

const openFile = Effect.fnUntraced(function* (path: string) {
  const fileSystem = yield* FileSystem.FileSystem
  const { size, type } = yield* Effect.mapError(fileSystem.stat(path), (error) =>
    withoutContent(path, error)
  )
  const isRepeatable = type === "File"
  const sizeBytes = isRepeatable ? Number(size) : undefined
  const isTerminal = type === "CharacterDevice" && isTerminalAt(path)
  const bytes = fileSystem.stream(path)
  return {
    name: path,
    bytes: withMeter(isTerminal ? wholeLinesOf(bytes) : bytes, sizeBytes),
    isRepeatable,
    isTerminal,
    sizeBytes
  }
})

/** Wraps the input so that it reports a `Read` event for each chunk. */
export const reporting = (input: Input, report: Report<Read>): Input => ({
  ...input,
  bytes: Stream.suspend(() => {
    let readBytes = 0
    const add = (count: number) => {
      readBytes += count
      return report({ _tag: "Read", readBytes, totalBytes: input.sizeBytes })
    }
    const pieces = Stream.filter(input.bytes, ({ length }) => length > 0)
    return Stream.unwrap(
      Effect.as(
        add(0),
        Stream.tap(pieces, ({ length }) => add(length))
      )
    )
  })
})

/** Reads the whole input. Returns `undefined` as soon as it exceeds `bytesMax`. */
export const readAll = Effect.fnUntraced(function* (
  { bytes }: Input<PlatformError>,
  bytesMax: number
) {
  let count = 0
  const isTooLarge = ({ length }: Uint8Array): boolean => {
    count += length
    return count > bytesMax
  }
  const pieces = yield* Stream.runCollect(Stream.takeUntil(bytes, isTooLarge))
  return count > bytesMax ? undefined : Buffer.concat(pieces)
})
