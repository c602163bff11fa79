/** The scanner finds 8 characters of a secret in each encoding and at each offset, and nothing shorter. */
import { randomBytes } from "node:crypto"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { type Encoding, Scanner } from "../../scripts/processes/Scanner.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"

// In base64, `?` and `~` give the two digits in which the alphabets differ.
const secret = "qZkx???Wv~~~JmTb"
const scanner = new Scanner([secret])

const encoders: ReadonlyArray<readonly [string, Encoding, (text: string) => Buffer | string]> = [
  ["bytes", "bytes", (text) => text],
  ["hex", "hex", (text) => Buffer.from(text).toString("hex")],
  ["upper-case hex", "hex", (text) => Buffer.from(text).toString("hex").toUpperCase()],
  ["base64", "base64", (text) => Buffer.from(text).toString("base64")],
  ["base64url", "base64", (text) => Buffer.from(text).toString("base64url")],
  ["UTF-16LE", "UTF-16", (text) => Buffer.from(text, "utf16le")],
  ["UTF-16BE", "UTF-16", (text) => Buffer.from(text, "utf16le").swap16()]
]

describe("the scanner for leaked secrets", () => {
  it.each(encoders)(
    "finds any 8 consecutive characters of a secret, encoded as %s",
    (_, encoding, encode) => {
      for (let at = 0; at + 8 <= secret.length; at++) {
        for (const before of ["", "-", "--"]) {
          for (const after of ["", "-"]) {
            const content = encode(`${before}${secret.slice(at, at + 8)}${after}`)
            expect(scanner.search("text", content)).toEqual([{ secret, encoding, place: "text" }])
          }
        }
        expect(scanner.search("text", encode(`---${secret.slice(at, at + 7)}---`))).toEqual([])
      }
    }
  )

  it("refuses a secret that is too short to search for", () => {
    expect(() => new Scanner(["seven77"])).toThrow(/cannot search/)
  })

  it.live("searches nested files and their names, and refuses a directory without files", () =>
    Effect.gen(function* () {
      const directory = yield* TemporaryDirectory.make("scanner")
      mkdirSync(join(directory, "a", "b"), { recursive: true })
      expect(() => scanner.searchDirectory(directory)).toThrow(/has no files/)
      const noise = randomBytes(100_000)
      writeFileSync(join(directory, "noise"), noise)
      expect(scanner.searchDirectory(directory)).toEqual([])
      writeFileSync(join(directory, "a/b/data"), Buffer.concat([noise, Buffer.from(secret)]))
      const name = Buffer.from(secret).toString("hex")
      writeFileSync(join(directory, name), "")
      const places = scanner.searchDirectory(directory).map(({ place }) => place)
      expect(places.toSorted()).toEqual([name, "a/b/data"])
    })
  )
})
