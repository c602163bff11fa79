import { describe, expect, it } from "vitest"
import * as Target from "../../../../src/domain/server/api/Target.ts"

describe("the target that a client connects to", () => {
  it("parses only if it is a host with a port, or a socket path that contains a slash", () => {
    for (const text of [
      "127.0.0.1:7070",
      "[::1]:1",
      "db.example:7070",
      "./SOCKET",
      "/data/SOCKET"
    ]) {
      expect(Target.format(Target.parse(text)!)).toBe(text)
    }
    for (const text of ["", "SOCKET", "127.0.0.1", "127.0.0.1:0", "::1:7070"]) {
      expect(Target.parse(text), text).toBeUndefined()
    }
  })
})
