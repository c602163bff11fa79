/** The messages of the direct path, and the stream in which they share a connection with RPC (SPEC §9). */

import type { Revision } from "../../../src/domain/Ids.ts"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import * as DirectMessage from "../../../src/domain/server/api/DirectMessage.ts"
import { FrameCollector } from "../../../src/domain/server/api/FrameCollector.ts"
import * as Command from "../../../src/domain/store/kv/Command.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import { type Decoder, piecesOf } from "../Decoder.ts"
import { codec } from "./Codec.ts"

const key = Buffer.from("k")
const command = { _tag: "Put", key, value: Buffer.alloc(130) } as const
const write = { command, content: Command.encode(command), session: undefined }
const revision = 2 as Revision
const entry = { key, value: command.value, revision, createRevision: revision }

const messages: ReadonlyArray<DirectMessage.DirectMessage> = [
  { _tag: "Writes", id: 1, writes: [write] },
  { _tag: "Gets", id: 2, keys: [key, key], stale: false },
  { _tag: "Gets", id: 2, keys: [key], stale: true, withExpiry: true },
  { _tag: "Cancellation", id: 2 },
  { _tag: "Answers", id: 1, answers: [key, undefined] },
  { _tag: "Refusal", id: 1, failure: new NotLeader({ leader: 2 }) },
  { _tag: "Defect", id: 1, cause: "a bug" },
  { _tag: "Changes", ids: [1, 2], frame: Buffer.of(1) },
  { _tag: "Acknowledgement", ids: [2] },
  { _tag: "Range", id: 3, query: { span: Span.all, limit: 1, stale: false } },
  {
    _tag: "Range",
    id: 3,
    query: { span: Span.only(key), limit: 9, stale: true, continuation: key, viewId: "v" }
  },
  { _tag: "Page", id: 3, page: { revision, entries: [entry], continuation: key } },
  { _tag: "Page", id: 3, page: { revision, entries: [{ ...entry, lease: null, expiresAt: 1 }] } }
]
const encoded = messages.map(DirectMessage.encode)

/**
 * Returns the parts of a stream as text. Adjacent RPC messages are joined, because chunks may divide them.
 */
function partsOf(chunks: ReadonlyArray<Uint8Array>): Array<string> {
  const [collector, splitter] = [new FrameCollector(), new DirectMessage.Splitter()]
  const texts = [""]
  for (const { bytes, isDirect } of chunks.flatMap((chunk) =>
    splitter.split(collector.add(chunk))
  )) {
    const text = bytes.length === 0 ? "" : Buffer.from(bytes).toString("hex")
    if (isDirect) texts.push(text, "")
    else texts[texts.length - 1] += text
  }
  return texts
}

export const decoders: ReadonlyArray<Decoder> = [
  codec({
    name: "direct-message",
    modules: [
      "domain/server/api/DirectMessage.ts",
      "domain/server/api/RangeFrame.ts",
      "domain/base/bytes/PieceReader.ts"
    ],
    seeds: encoded.map((bytes) => new DirectMessage.Splitter().split(bytes)[0]!.bytes),
    refusals: ["Malformed"],
    // A failure has several JSON encodings.
    decode: (bytes) => DirectMessage.decode(bytes)
  }),
  {
    name: "direct-stream",
    modules: ["domain/server/api/DirectMessage.ts"],
    seeds: [Buffer.concat(encoded.flatMap((bytes) => [bytes, Buffer.of(2, 0x21, 0)]))],
    extremes: () => [Buffer.alloc(20_000), Buffer.alloc(20_000, 0x80)],
    refusals: [],
    run: (bytes, random) => {
      const whole = partsOf([bytes])
      return whole.join() === partsOf(piecesOf(bytes, random)).join()
        ? { _tag: "Accepted", kind: `${Math.min(whole.length, 16)}`, spelling: undefined }
        : { _tag: "Contradiction", says: "the parts depend on how the bytes arrive" }
    }
  }
]
