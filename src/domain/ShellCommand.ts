/**
 * Builds a command that people copy into a shell. Special characters are quoted, so the shell takes them
 * literally.
 *
 * Proof: `ShellCommand.test.ts`, `test/security/StrangersText.test.ts`.
 */
import * as PrintableText from "./PrintableText.ts"

/** Quotes one word if it contains characters that are special to a shell. */
export const word = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text)
    ? text
    : `'${PrintableText.inLine(text).replaceAll("'", String.raw`'\''`)}'`

export const of = (...words: ReadonlyArray<string>): string => words.map(word).join(" ")

/** Appends the name of a client, a member or a slot. The parser would take a leading dash for a flag. */
export const withName = (command: string, name: string): string =>
  `${command} ${name.startsWith("-") ? "-- " : ""}${word(name)}`

/** Returns a flag with its value, which can begin with a dash. */
export const flag = (name: string, value: string): string =>
  `${name}${value.startsWith("-") ? "=" : " "}${word(value)}`
