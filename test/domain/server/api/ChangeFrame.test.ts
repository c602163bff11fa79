import * as Result from "effect/Result"
import { expect, it } from "vitest"
import type { Revision } from "../../../../src/domain/Ids.ts"
import * as ChangeFrame from "../../../../src/domain/server/api/ChangeFrame.ts"
import type { ChangeSet } from "../../../../src/domain/store/watch/Change.ts"
import { describeTotalDecoder, hex } from "../../base/bytes/Decoding.ts"

const revision = (value: number) => value as Revision
const key = Buffer.of(0x6b)
const sets: ReadonlyArray<ChangeSet> = [
  { revision: revision(7), changes: [] },
  {
    revision: revision(0x0102),
    changes: [
      { _tag: "Put", key, value: Buffer.of(0x76), createRevision: revision(5) },
      { _tag: "Delete", key }
    ]
  }
]
// Written by hand from SPEC §22.
const golden = hex(
  "01 0000000000000007 00000000 0000000000000102 00000002" +
    "01 0001 6b 0000000000000005 00000001 76  02 0001 6b"
)

it("a ChangeFrame, which carries changes to a watcher, encodes to the expected fixed bytes, and decodes from them", () => {
  expect(ChangeFrame.encode(sets)).toEqual(golden)
  expect(ChangeFrame.decode(golden)).toEqual(Result.succeed(sets))
})

describeTotalDecoder("frame of changes", {
  decode: ChangeFrame.decode,
  encode: ChangeFrame.encode,
  valid: [golden, ChangeFrame.encode([])],
  failures: ["Malformed"]
})
