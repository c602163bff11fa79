/**
 * Names a path in an error, without quoting a secret that was passed instead of the path.
 *
 * Programs pass the content of a file by mistake, and shells pass `$KEK` instead of `$KEK_FILE`. A short
 * password looks like any file name, and is quoted. Proof: `test/layers/base/runtime/PathText.test.ts`.
 */
import { existsSync } from "node:fs"
import * as ErrorCode from "../../../domain/ErrorCode.ts"

/** Returns the path, or a description if no such file exists and the path looks like content. */
export function of(path: string): string {
  // A program without type checking can pass the bytes of a file.
  const text = String(path)
  const isContent = ArrayBuffer.isView(path) || looksLikeContent(text)
  return isContent && !existsSync(path) ? description : text
}

/** Stands for the path in a message. */
export const description = "<not shown: this looks like content, not like a name or a path>"

/** Replaces an error of Node for a path that is not shown, because that error quotes the path. */
export function causeOf(error: unknown): Error {
  const code = ErrorCode.of(error)
  const reason = "it cannot be opened; pass the path of the file, not its content"
  return Object.assign(new Error(code === undefined ? reason : `${code}: ${reason}`), { code })
}

/** Line breaks, binary data, `NAME=value`, JSON, YAML, PEM, and a URL with a password. */
const syntax = /[\p{Cc}\uFFFD=]|":|: |-----BEGIN|:\/\/[^/]*@/u
/** A line of a token file: a name, and then a token. */
const tokenLine = /^[^\s/]+\s+\S{22}/
/** A recovery key, a PIN, a UUID, or a key in hexadecimal. */
const digits = /^(?:[\d\s-]{4,}|[\da-f\s-]{32,})$/i
const base64 = /^[\w+/-]{22,}$/
/** A KEK in standard base64 without padding. It can have slashes, like a path. */
const kek = /^[a-z\d+/]{43}$/i
/** A word of a path, such as `secrets`, `Users` or `KEK`. Random text mixes the cases within a word. */
const word = /^(?:[A-Z]?[a-z\d]{0,20}|[A-Z\d]{1,21})$/
/** The longest name of a file on common file systems. */
const nameLengthMax = 255

function looksLikeContent(text: string): boolean {
  if (syntax.test(text) || text.split("/").some(({ length }) => length > nameLengthMax)) return true
  const trimmed = text.replace(/^[\s"']+|[\s"']+$/g, "")
  if (trimmed.includes("/") && trimmed.split(/[/_-]/).every((part) => word.test(part))) return false
  if ([tokenLine, digits, kek].some((form) => form.test(trimmed))) return true
  if (!trimmed.includes("/") && /[a-z\d]{22}/i.test(trimmed)) return true
  // In random base64, two characters in five are capitals. A path has few, and a variable has only those.
  const capitalCount = trimmed.match(/[A-Z]/g)?.length ?? 0
  const isMixed =
    /[a-z]/.test(trimmed) && capitalCount >= (trimmed.includes("/") ? trimmed.length / 5 : 3)
  return base64.test(trimmed) && isMixed
}
