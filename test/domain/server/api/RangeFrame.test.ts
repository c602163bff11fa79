/** SPEC §9: the bytes of a range and of its page on the direct path. */
import { expect, it, vi } from "@effect/vitest"
import * as Result from "effect/Result"
import type { LeaseId, Revision } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import * as DirectMessage from "../../../../src/domain/server/api/DirectMessage.ts"
import { FrameCollector } from "../../../../src/domain/server/api/FrameCollector.ts"
import * as RangeFrame from "../../../../src/domain/server/api/RangeFrame.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"

const revision = 7 as Revision
const query = { span: Span.all, limit: 1, stale: false }
const entryOf = (length: number, at: number) => ({
  key: Buffer.from(`key ${at}`),
  value: Buffer.alloc(length, `value ${at}`),
  revision,
  createRevision: 2 as Revision
})
const pageOf = (...lengths: ReadonlyArray<number>) => ({ revision, entries: lengths.map(entryOf) })

/** Decodes the stream as a client does, if it arrives in chunks of this size. */
function received(stream: Buffer, chunkBytes: number = stream.length) {
  const [collector, splitter] = [new FrameCollector(), new DirectMessage.Splitter()]
  const parts: Array<DirectMessage.Part> = []
  for (let from = 0; from < stream.length; from += chunkBytes) {
    for (const frames of collector.addUnjoined(stream.subarray(from, from + chunkBytes)))
      parts.push(...splitter.split(frames))
  }
  return parts.map(({ bytes, isDirect, rest }) =>
    isDirect ? Result.getOrThrow(DirectMessage.decode(bytes, rest)) : bytes
  )
}

const encodePage = (page: RangeFrame.Page) => DirectMessage.encode({ _tag: "Page", id: 1, page })
const pageIn = (stream: Buffer, chunkBytes?: number) =>
  (received(stream, chunkBytes)[0] as { readonly page: RangeFrame.Page }).page

it("a range and a page encode to fixed bytes", () => {
  const range = DirectMessage.encode({ _tag: "Range", id: 1, query: { ...query, viewId: "v" } })
  expect(range.toString("hex")).toBe("000e0a00000001" + "400001010000000176")
  expect(encodePage(pageOf(1)).toString("hex")).toBe(
    "00300b00000001" +
      "00000021" +
      "00" +
      "0000000000000007" +
      "0001" +
      "0005" +
      "00000001" +
      "0000000000000007" +
      "0000000000000002" +
      "6b65792030" +
      "76"
  )
})

it.each<Partial<RangeFrame.Query>>([
  { stale: true, limit: Limits.rangeEntriesMax },
  { withExpiry: true, continuation: Buffer.alloc(0) },
  { keysOnly: true, continuation: Buffer.alloc(Limits.keyBytesMax) },
  { reverse: true, viewId: "" },
  { acceptsOverdue: true, viewId: "é".repeat(32) },
  { span: { _tag: "Between", from: Buffer.of(1), until: undefined } },
  { span: { _tag: "Between", from: Buffer.of(1), until: Buffer.of(2) } }
])("a range keeps its options (%#)", (options) => {
  const span = { _tag: "Prefix", prefix: Buffer.of(9) } as const
  const message = { _tag: "Range", id: 1, query: { ...query, span, ...options } } as const
  expect(RangeFrame.canHold(message.query)).toBe(true)
  expect(received(DirectMessage.encode(message))).toEqual([message])
})

it.each<object>([
  { skipsDamaged: true },
  { limit: 0 },
  { limit: 1.5 },
  { limit: Limits.rangeEntriesMax + 1 },
  { continuation: Buffer.alloc(Limits.keyBytesMax + 1) },
  { continuation: "text" },
  { viewId: "é".repeat(33) },
  { viewId: 7 },
  { span: { _tag: "Prefix", prefix: "text" } },
  { span: { _tag: "Between", from: Buffer.of(1), until: "text" } }
])("a range that the form cannot hold is left to RPC (%#)", (options) =>
  expect(RangeFrame.canHold({ ...query, ...options })).toBe(false)
)

it.each([1, 2, 9, 100, 1_000, 100_000])(
  "pages keep their content and their place among other messages, in chunks of %i bytes",
  (chunkBytes) => {
    const lifetimes = [
      { lease: null },
      { lease: "a".repeat(32) as LeaseId },
      { lease: null, expiresAt: 9 }
    ]
    const pages: ReadonlyArray<RangeFrame.Page> = [
      pageOf(),
      { ...pageOf(0, 64, 65, 1, 300), continuation: Buffer.of(1), isReversed: true },
      {
        revision,
        entries: lifetimes.map((each, at) => ({ ...entryOf(9, at), ...each }))
      }
    ]
    // This RPC message looks like a page after its length.
    const rpc = Buffer.of(7, 6, 11, 0, 0, 0, 1, 0)
    const stream = Buffer.concat(pages.flatMap((page) => [encodePage(page), rpc]))
    expect(received(stream, chunkBytes)).toEqual(
      pages.flatMap((page) => [{ _tag: "Page", id: 1, page: { ...page, isOwn: true } }, rpc])
    )
  }
)

it("a page's chunks are not joined, and a value's buffer holds at most 64 KiB of other values", () => {
  const sent = pageOf(...Array(200).fill(1_000), 8, 2 * Limits.valueBytesMax, 100)
  const stream = encodePage(sent)
  const concat = vi.spyOn(Buffer, "concat")
  const { entries } = pageIn(stream, 65_536)
  expect(concat).not.toHaveBeenCalled()
  concat.mockRestore()
  stream.fill(0)
  expect(entries.every(({ value }, at) => sent.entries[at]!.value.equals(value))).toBe(true)
  const buffers = new Set(entries.map(({ value }) => value.buffer))
  expect([...buffers].map(({ byteLength }) => byteLength)).toEqual([
    65_000,
    65_000,
    65_000,
    5_000,
    8,
    2 * Limits.valueBytesMax,
    100
  ])
  expect(entries.every(({ key }) => key.buffer.byteLength === key.length)).toBe(true)
})

it("a page that is cut short or has a byte too many is refused", () => {
  const [{ bytes }] = new DirectMessage.Splitter().split(encodePage(pageOf(3, 70))) as [
    DirectMessage.Part
  ]
  for (let length = 0; length < bytes.length; length++)
    expect(Result.isFailure(DirectMessage.decode(bytes.subarray(0, length)))).toBe(true)
  expect(Result.isFailure(DirectMessage.decode(bytes, [Buffer.of(0)]))).toBe(true)
})
