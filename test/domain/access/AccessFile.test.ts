/** SPEC §21: a client's access file is read correctly, however an editor has saved it. */
import { inspect } from "node:util"
import { describe, expect, it } from "vitest"
import * as AccessFile from "../../../src/domain/access/AccessFile.ts"
import type { Pin } from "../../../src/domain/Ids.ts"
import * as JoinSecret from "../../../src/domain/peer/JoinSecret.ts"
import * as NodeKey from "../../../src/domain/peer/NodeKey.ts"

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
})
