/**
 * Builds a command that people copy into a shell. The shell receives each word unchanged, whatever it holds.
 *
 * Proof: `ShellCommand.test.ts`, `test/security/StrangersText.test.ts`.
 */
import * as PrintableText from "./PrintableText.ts"

/** Quotes one word, unless a shell reads it literally. */
export const word = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text)
    ? text
    : `'${PrintableText.inLine(text).replaceAll("'", String.raw`'\''`)}'`

export const of = (...words: ReadonlyArray<string>): string => words.map(word).join(" ")
