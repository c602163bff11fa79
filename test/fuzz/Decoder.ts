/**
 * The interface between the fuzzer and a decoder: a verdict for any bytes, and the canonical encoding of an
 * accepted value. Anything that `run` throws counts as a crash, so it must catch the errors it declares.
 */
import type { SeededNumbers } from "../support/SeededNumbers.ts"

export type Verdict =
  | {
      readonly _tag: "Accepted"
      /** Classifies the value. Inputs that produce a new kind join the corpus. */
      readonly kind: string
      /** The value, encoded again; `undefined` if the format has no canonical encoding. */
      readonly spelling: Uint8Array | undefined
    }
  | { readonly _tag: "Refused"; readonly refusal: string; readonly reached: string }
  /** The decoder is inconsistent: for example, its verdict depends on how the bytes are split. */
  | { readonly _tag: "Contradiction"; readonly says: string }

export interface Decoder {
  readonly name: string
  /** The modules under `src/` whose decoders this runs. */
  readonly modules: ReadonlyArray<string>
  /** Valid inputs, before {@link seal}. Each must be accepted. */
  readonly seeds: ReadonlyArray<Uint8Array>
  /** Large or crafted inputs, before {@link seal}. They run once, unmutated, and may have any verdict. */
  readonly extremes?: () => ReadonlyArray<Uint8Array>
  /** Adds valid checksums, so that mutations reach the code behind the checksum test. */
  readonly seal?: (body: Uint8Array) => Uint8Array
  /** The tags of the errors that the decoder may return. */
  readonly refusals: ReadonlyArray<string>
  readonly run: (bytes: Uint8Array, random: SeededNumbers) => Verdict
}

/** Turns a failure into a verdict that holds its tag and how far the decoder got. */
export function refused(failure: unknown): Verdict {
  const { _tag, line, offset, reason }: Record<string, unknown> = Object(failure)
  const reached = `${reason}@${offset ?? line ?? ""}`
  return { _tag: "Refused", refusal: String(_tag ?? failure), reached }
}

/** The verdict of a parser that rejects its input by returning `undefined`. */
export const unsaid: Verdict = { _tag: "Refused", refusal: "undefined", reached: "" }

/** Splits the bytes into pieces of random size, as small as one byte. */
export function piecesOf(bytes: Uint8Array, random: SeededNumbers): ReadonlyArray<Uint8Array> {
  const pieces: Array<Uint8Array> = []
  const largest = [1, 7, 64, 4096, 65536][random.below(5)]!
  // Limits the number of pieces to 4096, however long the input is.
  const smallest = Math.ceil(bytes.length / 4096)
  for (let from = 0; from < bytes.length; ) {
    const size = Math.max(smallest, random.below(largest + 1))
    pieces.push(bytes.subarray(from, from + size))
    from += size
  }
  return pieces
}
