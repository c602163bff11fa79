/**
 * Searches files and text for every window of 8 characters of some secrets, as bytes, hex, base64 and UTF-16.
 *
 * The scanner imports nothing of Sealog and knows no file format, so it cannot share a bug with the product.
 * Proof: `Scanner.test.ts`.
 */
import { randomInt } from "node:crypto"
import { readdirSync, readFileSync } from "node:fs"
import { join, relative } from "node:path"

const windowLength = 8
const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

/** Returns 16 random letters. A window of them is too unlikely to occur in a ciphertext by chance. */
export const randomWord = (): string =>
  Array.from({ length: 16 }, () => letters[randomInt(letters.length)]).join("")

export type Encoding = "bytes" | "hex" | "base64" | "UTF-16"

export interface Finding {
  readonly secret: string
  readonly encoding: Encoding
  /** The path of a file within the directory, or the label of a text. */
  readonly place: string
}

interface Pattern extends Omit<Finding, "place"> {
  readonly bytes: Buffer
}

/** Returns the 10 base64 digits that depend on the window alone, if `offset` bytes of a group precede it. */
function base64Of(window: Buffer, offset: number, alphabet: "base64" | "base64url"): string {
  const from = Math.ceil((8 * offset) / 6)
  return Buffer.concat([Buffer.alloc(offset), window])
    .toString(alphabet)
    .slice(from, from + 10)
}

function formsOf(window: string): ReadonlyArray<readonly [Encoding, string]> {
  const bytes = Buffer.from(window, "latin1")
  const hex = bytes.toString("hex")
  return [
    ["bytes", window],
    ["hex", hex],
    ["hex", hex.toUpperCase()],
    ...[0, 1, 2].flatMap((offset) => [
      ["base64", base64Of(bytes, offset, "base64")] as const,
      ["base64", base64Of(bytes, offset, "base64url")] as const
    ]),
    // Without the outer zero, this matches both byte orders.
    ["UTF-16", [...window].join("\0")]
  ]
}

/** Hashes the 8 bytes at `at`. No pattern is shorter. */
const hashAt = (bytes: Buffer, at: number): number =>
  (bytes.readInt32LE(at) ^ Math.imul(bytes.readInt32LE(at + 4), 0x9e3779b1)) >> 2

export class Scanner {
  private readonly patternsByHash = new Map<number, Array<Pattern>>()

  /** Each secret must have at least 8 characters, all of them ASCII. */
  constructor(secrets: Iterable<string>) {
    for (const secret of secrets) {
      if (!/^[ -~]{8,}$/.test(secret)) throw new Error(`cannot search for "${secret}"`)
      for (let at = 0; at + windowLength <= secret.length; at++) {
        for (const [encoding, form] of formsOf(secret.slice(at, at + windowLength))) {
          const bytes = Buffer.from(form, "latin1")
          const hash = hashAt(bytes, 0)
          const others = this.patternsByHash.get(hash) ?? []
          this.patternsByHash.set(hash, [...others, { secret, encoding, bytes }])
        }
      }
    }
  }

  /** Returns one finding for each secret and encoding that occurs in the content. */
  search(place: string, content: Buffer | string): ReadonlyArray<Finding> {
    const bytes = typeof content === "string" ? Buffer.from(content) : content
    const findings = new Map<string, Finding>()
    for (let at = 0; at + windowLength <= bytes.length; at++) {
      const patterns = this.patternsByHash.get(hashAt(bytes, at))
      if (patterns === undefined) continue
      for (const { bytes: pattern, encoding, secret } of patterns) {
        if (pattern.equals(bytes.subarray(at, at + pattern.length))) {
          findings.set(`${encoding} ${secret}`, { secret, encoding, place })
        }
      }
    }
    return [...findings.values()]
  }

  /** Searches every path below the directory, and the content of every file. Throws if there is no file. */
  searchDirectory(directory: string): ReadonlyArray<Finding> {
    for (let attempt = 1; ; attempt++) {
      try {
        return this.searchOnce(directory)
      } catch (error) {
        // A running node has renamed a file. Its content must be searched under the new name.
        if ((error as NodeJS.ErrnoException).code !== "ENOENT" || attempt === 10) throw error
      }
    }
  }

  private searchOnce(directory: string): ReadonlyArray<Finding> {
    const entries = readdirSync(directory, { recursive: true, withFileTypes: true })
    if (!entries.some((entry) => entry.isFile())) throw new Error(`${directory} has no files`)
    return entries.flatMap((entry) => {
      const path = join(entry.parentPath, entry.name)
      const place = relative(directory, path)
      const inContent = entry.isFile() ? this.search(place, readFileSync(path)) : []
      return [...this.search(place, place), ...inContent]
    })
  }
}
