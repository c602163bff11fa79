/** SPEC §21: a client's access file is read correctly, however an editor has saved it. */
import { inspect } from "node:util"
import { describe, expect, it } from "vitest"
import type { Pin } from "../../../../src/domain/Ids.ts"
import * as AccessFile from "../../../../src/domain/membership/access/AccessFile.ts"
import * as JoinSecret from "../../../../src/domain/replication/peer/JoinSecret.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"

const { key, text: secret } = JoinSecret.make(Buffer.alloc(32, 3))
const fingerprint = "ab".repeat(32) as Pin
const content = {
  name: "app",
  endpoints: ["10.0.0.1:7070", "[::1]:7070"],
  fingerprint,
  secret
} as const
const text = AccessFile.format(content)

describe("an access file", () => {
  it("is parsed in UTF-8 and UTF-16, with either line ending", () => {
    const variants = [
      Buffer.from(text),
      Buffer.from(`\u{feff}${text}`),
      Buffer.from(text.replaceAll("\n", "\r\n")),
      Buffer.from(`\u{feff}${text}`, "utf16le"),
      Buffer.from(`\u{feff}${text}`, "utf16le").swap16(),
      Buffer.from(text.trim())
    ]
    for (const bytes of variants) {
      const file = AccessFile.parse(bytes)
      expect(file?.endpoints).toEqual([
        { host: "10.0.0.1", port: 7070 },
        { host: "::1", port: 7070 }
      ])
      expect(file?.fingerprint).toBe(fingerprint)
      expect(NodeKey.pinOf(file!.key)).toBe(NodeKey.pinOf(key))
      expect(inspect(file, { depth: 9 })).not.toContain(secret.slice(0, 8))
    }
  })

  it("is refused if it is truncated, has an invalid field, or has a changed secret", () => {
    const broken = [
      text.slice(0, -4),
      text.replace(secret, secret.replace(/^./, "_")),
      text.replace('"version": 1', '"version": 2'),
      text.replace("10.0.0.1:7070", "10.0.0.1"),
      AccessFile.format({ ...content, fingerprint: "ab" as Pin }),
      ""
    ]
    for (const one of broken) expect(AccessFile.parse(Buffer.from(one)), one).toBeUndefined()
  })

  it.each([
    ["endpoints", ["http://a:1"]],
    ["endpoints", ["a:1,b:1"]],
    ["endpoints", [secret]],
    ["endpoints", "a:1"],
    ["endpoints", []],
    ["endpoints", undefined],
    ["waitSeconds", "30"],
    ["waitSeconds", -1],
    ["fingerprint", secret]
  ])("names a slip in %s, and never the secret (%#)", (field, value) => {
    const bytes = Buffer.from(AccessFile.format({ ...content, [field]: value }))
    expect(AccessFile.parse(bytes)).toBeUndefined()
    expect(AccessFile.slipIn(bytes)).toContain(`\`${field}\` must be`)
    expect(AccessFile.slipIn(bytes)).not.toContain(secret)
  })

  it("blames no field for a path or a truncated file, but shows the form after a lost quote", () => {
    for (const other of ["./app.access", text.slice(0, -4), "{}"])
      expect(AccessFile.slipIn(Buffer.from(other))).toBeUndefined()
    expect(AccessFile.slipIn(Buffer.from(text.replace('"10.', "10.")))).toMatch(/JSON.*HOST:PORT/)
  })

  it("names UTF-16 without a byte-order mark as the slip", () => {
    expect(AccessFile.slipIn(Buffer.from(text, "utf16le"))).toContain("byte-order mark")
  })

  it("has a wait of at most five minutes, and only at its own addresses", () => {
    const file = AccessFile.parse(Buffer.from(AccessFile.format({ ...content, waitSeconds: 1e9 })))!
    expect(AccessFile.waitMillisAt(file, file.endpoints)).toBe(300_000)
    expect(AccessFile.waitMillisAt(file, [{ host: "::1", port: 7070 }])).toBe(300_000)
    for (const other of [{ host: "::1", port: 1 }, { path: "./SOCKET" }])
      expect(AccessFile.waitMillisAt(file, [...file.endpoints, other])).toBe(0)
    expect(AccessFile.waitMillisAt(AccessFile.parse(Buffer.from(text)), file.endpoints)).toBe(0)
  })
})
