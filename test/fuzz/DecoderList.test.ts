/** Finds the decoders in the sources by pattern, and checks that each is on the fuzzer's list. */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import * as DecoderList from "./DecoderList.ts"

const root = join(import.meta.dirname, "../../src")

/**
 * Returns whether a module decodes external input. Such a module exports a reader, a decoder, or a function
 * that decodes, parses, opens, unwraps or checks bytes; or it reads fields with a `ByteReader`.
 */
const isDecoder = (text: string): boolean =>
  /^export (const|function\*?|class) (decode\w*|parse\w*|unwrap\w*|\w+(Reader|Decoder)\b)/m.test(
    text
  ) ||
  /^export (const|function) (open|check|read)\b[^=]*?\b(Uint8Array|Buffer|ByteReader)\b/m.test(
    text
  ) ||
  /\bnew ByteReader\(/.test(text)

const domain = readdirSync(join(root, "domain"), { recursive: true, encoding: "utf8" })
  .filter((name) => name.endsWith(".ts"))
  .map((name) => ({
    name: `domain/${name}`,
    text: readFileSync(join(root, "domain", name), "utf8")
  }))
const decoderModules = domain.filter(({ text }) => isDecoder(text)).map(({ name }) => name)
const listedModules = new Set(DecoderList.decoders.flatMap(({ modules }) => modules))

describe("the list of decoders to fuzz", () => {
  it("includes or explicitly exempts every module of src/domain that decodes input", () => {
    const isKnown = (name: string) => listedModules.has(name) || name in DecoderList.others
    expect(decoderModules.filter((name) => !isKnown(name))).toEqual([])
  })

  it("names only modules of src/domain that exist and contain a decoder", () => {
    const names = [...listedModules, ...Object.keys(DecoderList.others)]
    const exists = (name: string) => !name.startsWith("domain/") || decoderModules.includes(name)
    expect(names.filter((name) => !exists(name))).toEqual([])
  })

  it("has no two decoders with the same name", () => {
    const names = DecoderList.decoders.map(({ name }) => name)
    expect(new Set(names).size).toBe(names.length)
  })

  it.each([
    "export function decode(bytes: Uint8Array): Decoded<Thing> {",
    "export const decodeRow = (row: Row) =>",
    "export class ThingReader {",
    "export function parse(text: string): Thing | undefined {",
    "export function open(\n  options: OpenOptions,\n  sealed: Uint8Array\n): Thing {",
    "export function read(reader: ByteReader): Thing {",
    'const reader = new ByteReader("thing", bytes)'
  ])("is checked by a source scan that recognizes this code as a decoder: %s", (text) => {
    expect(isDecoder(text)).toBe(true)
  })
})
