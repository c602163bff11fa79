/**
 * Detects a line that a terminal has cut. Linux keeps the first 4,095 bytes of a typed or pasted line, and
 * silently drops the rest. A line of exactly that length looks the same, so it counts as cut.
 *
 * Proof: `test/e2e/TerminalLine.test.ts`.
 */
import * as Stream from "effect/Stream"

const bytesMax = 4_095

/** `piece` must consist of whole lines, as each read from a terminal does. */
export const hasCut = (piece: Uint8Array): boolean =>
  Buffer.from(piece)
    .toString("latin1")
    .split("\n")
    .some(({ length }) => length >= bytesMax)

export const refusal = (): Error =>
  new Error(
    `it is a terminal, which cuts a line after ${bytesMax} bytes; use a file or a pipe. With \`docker exec\`, \`kubectl exec\` or \`ssh\`, drop -t`
  )

/**
 * Emits nothing from a cut line on, and fails at the end of the input. If it failed at once, the shell would
 * run the rest of a paste as commands.
 */
export const requireWhole = <E>(
  bytes: Stream.Stream<Uint8Array, E>,
  toFailure: (cause: Error) => E
): Stream.Stream<Uint8Array, E> =>
  Stream.suspend(() => {
    let isCut = false
    const isKept = (piece: Uint8Array): boolean => {
      isCut ||= hasCut(piece)
      return !isCut
    }
    const end = Stream.suspend(() => (isCut ? Stream.fail(toFailure(refusal())) : Stream.empty))
    return Stream.concat(Stream.filter(bytes, isKept), end)
  })
