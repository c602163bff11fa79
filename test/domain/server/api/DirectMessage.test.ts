/** SPEC §9: the bytes of the direct path, and how they are told from RPC messages. */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as RpcSerialization from "effect/rpc/RpcSerialization"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as DirectMessage from "../../../../src/domain/server/api/DirectMessage.ts"
import { FrameCollector } from "../../../../src/domain/server/api/FrameCollector.ts"
import { putOf } from "../../../support/DirectFrames.ts"

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex")

const messages: ReadonlyArray<DirectMessage.DirectMessage> = [
  { _tag: "Writes", id: 1, writes: [putOf("k", Buffer.alloc(20_000, 0))] },
  { _tag: "Gets", id: DirectMessage.idMax, keys: [Buffer.from("k")], stale: true },
  { _tag: "Cancellation", id: 0 },
  { _tag: "Answers", id: 2, answers: [Buffer.of(1), undefined] },
  { _tag: "Refusal", id: 3, failure: new NotLeader({ leader: 2 }) },
  { _tag: "Defect", id: 4, cause: "é" },
  { _tag: "Changes", ids: [1, 2], frame: Buffer.of(9) },
  { _tag: "Acknowledgement", ids: [2] },
  { _tag: "Writes", id: 5, writes: [putOf("k", Buffer.of(1))], withExpiry: true }
]

describe("a direct message, which carries puts and gets beside RPC on the same connection,", () => {
  it("encodes to the expected fixed bytes", () => {
    expect(hex(DirectMessage.encode(messages[1]!))).toBe("000c02ffffffff0101000100016b")
    expect(hex(DirectMessage.encode(messages[2]!))).toBe("00050300000000")
    expect(hex(DirectMessage.encode(messages[5]!))).toBe("00070600000004c3a9")
    expect(hex(DirectMessage.encode(messages[6]!))).toBe("000e0700000002000000010000000209")
    expect(hex(DirectMessage.encode(messages[7]!))).toBe("0009080000000100000002")
  })

  it.each([1, 2, 7, 4_096, 100_000])(
    "stays in order with the RPC messages if the stream arrives in %i-byte chunks",
    (size) => {
      // This RPC message holds zeros, and its first byte is that of a direct message.
      const rpc = Buffer.of(3, 1, 0, 0)
      const stream = Buffer.concat(messages.flatMap((each) => [DirectMessage.encode(each), rpc]))
      const [collector, splitter] = [new FrameCollector(), new DirectMessage.Splitter()]
      const parts: Array<DirectMessage.Part> = []
      for (let from = 0; from < stream.length; from += size) {
        parts.push(...splitter.split(collector.add(stream.subarray(from, from + size))))
      }
      expect(parts.map(({ isDirect }) => isDirect)).toEqual(messages.flatMap(() => [true, false]))
      const again = parts.map(({ bytes, isDirect }) =>
        isDirect ? DirectMessage.encode(Result.getOrThrow(DirectMessage.decode(bytes))) : bytes
      )
      expect(Buffer.concat(again).equals(stream)).toBe(true)
    }
  )

  it("is copied out of the large network chunk in which it arrived, so that the chunk can be freed", () => {
    const chunk = Buffer.concat([
      DirectMessage.encode(messages[1]!),
      DirectMessage.encode(messages[0]!)
    ])
    const [small] = new DirectMessage.Splitter().split(chunk)
    expect(small!.bytes.buffer.byteLength).toBe(small!.bytes.length)
  })

  it("is passed to the RPC parser, with all later bytes, if it is too large", () => {
    const splitter = new DirectMessage.Splitter()
    expect(splitter.split(Buffer.of(0))).toEqual([])
    for (const bytes of [
      Buffer.of(0xff, 0xff, 0xff, 0x7f, 1),
      DirectMessage.encode(messages[2]!)
    ]) {
      expect(splitter.split(bytes)).toEqual([{ isDirect: false, bytes }])
    }
  })

  it.each([
    "",
    "0000000001",
    "6300000001",
    "0700000000",
    "07ffffffff",
    "080000000200000001",
    "030000000100",
    "020000000104010000",
    "0500000001010000"
  ])("fails to decode from malformed bytes: '%s'", (text) =>
    expect(Result.isFailure(DirectMessage.decode(Buffer.from(text, "hex")))).toBe(true)
  )

  it.effect(
    "cannot be mistaken for RPC, because the RPC parser refuses the empty frame that begins it",
    () =>
      Effect.gen(function* () {
        const parser = (yield* RpcSerialization.RpcSerialization).makeUnsafe()
        expect(() => parser.decode(Buffer.of(0))).toThrow(/nonzero frame length/)
      }).pipe(Effect.provide(RpcSerialization.layerSchemaBinary()))
  )
})
