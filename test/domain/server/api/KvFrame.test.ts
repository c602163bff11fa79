import { describe, expect, it } from "@effect/vitest"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { LeaseId, Revision } from "../../../../src/domain/Ids.ts"
import { AccessDenied } from "../../../../src/domain/membership/grants/Errors.ts"
import { NotLeader, ProposalTimedOut } from "../../../../src/domain/replication/engine/Errors.ts"
import type { SessionId } from "../../../../src/domain/replication/log/Request.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as Command from "../../../../src/domain/store/kv/Command.ts"
import * as KvResult from "../../../../src/domain/store/kv/Result.ts"
import * as Encoders from "../../../support/Encoders.ts"
import { describeTotalDecoder, failureOf, hex } from "../../base/bytes/Decoding.ts"

const sessionId = "ab".repeat(16) as SessionId
const [key, value] = [Buffer.from("k"), Buffer.from("v")]
const writeOf = (
  command: KvFrame.Write["command"],
  session?: KvFrame.Write["session"]
): KvFrame.Write => ({ session, content: Command.encode(command), command })
const put = writeOf({ _tag: "Put", key, value }, { sessionId, sequence: 3 })
const deletion = writeOf({ _tag: "Delete", key })
const txnOf = (...onSuccess: ReadonlyArray<Command.Put | Command.Delete | Command.Get>) =>
  writeOf({ _tag: "Txn", compares: [], onSuccess, onFailure: [] })
const written = KvResult.encode({ _tag: "Written", revision: 9 as Revision })

// Written by hand from the layout in KvFrame.ts.
const twoWrites = hex(`01 0002
  0000001e 01 ${"ab".repeat(16)} 0000000000000003 01 0001 6b 76
  00000003 00 02 6b`)
const twoKeys = hex("01 0002 0001 6b 0002 6b76")

describe("a KvFrame, which carries many key-value calls or their responses,", () => {
  it("encodes sample writes, gets and responses to the expected fixed bytes", () => {
    expect(KvFrame.encodeWrites([put, deletion])).toEqual(twoWrites)
    expect(Result.getOrThrow(KvFrame.decodeWrites(twoWrites))).toEqual([put, deletion])
    const keys = [key, Buffer.from("kv")]
    expect(KvFrame.encodeKeys(keys)).toEqual(twoKeys)
    expect(Result.getOrThrow(KvFrame.decodeKeys(twoKeys))).toEqual(keys)
    expect(KvFrame.encodeAnswers([written, undefined])).toEqual(
      hex("01 0002 00 00000009 01 0000000000000009 02 00000000")
    )
  })

  it("keeps each error response with its fields through encoding and decoding", () => {
    const answers = [
      written,
      new NotLeader({ leader: undefined }),
      new AccessDenied({ reason: "prefix", name: "app", missing: "a/" }),
      new ProposalTimedOut({ timeoutMillis: 5 }),
      undefined
    ]
    const read = Result.getOrThrow(KvFrame.decodeAnswers(KvFrame.encodeAnswers(answers)))
    expect(read).toEqual(answers)
    expect(read[2]).toBeInstanceOf(AccessDenied)
  })

  it("decodes an unknown failure of a later release as RequestDied", () => {
    const later = Buffer.from('{"_tag":"NotYetThoughtOf"}')
    const bytes = Buffer.concat([hex("01 0001 01"), Buffer.of(0, 0, 0, later.length), later])
    const [answer] = Result.getOrThrow(KvFrame.decodeAnswers(bytes))
    expect(answer).toMatchObject({ _tag: "RequestDied" })
  })

  it("fails to decode as writes if it holds a read-only request, or more gets than its response could hold", () => {
    const get: Command.Get = { _tag: "Get", key }
    const withGet = { ...txnOf(get, { _tag: "Put", key: value, value }), session: undefined }
    const decode = (length: number) =>
      KvFrame.decodeWrites(KvFrame.encodeWrites(Array.from({ length }, () => withGet)))._tag
    expect([decode(4), decode(5)]).toEqual(["Success", "Failure"])
    const refused = [txnOf(get), txnOf()]
    for (const { command, content } of refused) {
      expect(KvFrame.isSmall(command)).toBe(false)
      const bytes = KvFrame.encodeWrites([{ session: undefined, command, content }])
      expect(failureOf(KvFrame.decodeWrites(bytes))).toMatchObject({ reason: "outOfRange" })
    }
    const range = Command.encode({
      ...{ _tag: "Range", span: { _tag: "Prefix", prefix: key } },
      ...{ limit: 1, continuation: undefined }
    })
    const smuggled = KvFrame.encodeWrites([{ ...put, content: range }])
    expect(Result.isFailure(KvFrame.decodeWrites(smuggled))).toBe(true)
  })

  it("fails to decode if it exceeds the maximum number of calls or of bytes", () => {
    const keys = Array.from({ length: KvFrame.countMax }, () => key)
    expect(Result.isSuccess(KvFrame.decodeKeys(KvFrame.encodeKeys(keys)))).toBe(true)
    expect(() => KvFrame.encodeKeys([...keys, key])).toThrow(/at most countMax calls/)
    const tooMany = Buffer.concat([hex("01 0401"), Buffer.alloc(3 * 1025, hex("0001 6b"))])
    expect(failureOf(KvFrame.decodeKeys(tooMany))).toMatchObject({ reason: "outOfRange" })

    const large = writeOf({ _tag: "Put", key, value: Buffer.alloc(1024 * 1024) })
    const frameOf = (count: number) =>
      KvFrame.decodeWrites(KvFrame.encodeWrites(Array.from({ length: count }, () => large)))
    expect(Result.isSuccess(frameOf(3))).toBe(true)
    expect(failureOf(frameOf(4))).toMatchObject({ reason: "outOfRange" })
  })

  it("accepts a result as a write's response only if it is for the same command type, and not too large for that write", () => {
    const results: Readonly<Record<string, Uint8Array>> = {
      Put: written,
      Delete: KvResult.encode({ _tag: "Deleted", revision: 9 as Revision, deleted: true }),
      Txn: KvResult.encode({
        ...{ _tag: "TxnDone", succeeded: true, revision: 9 as Revision },
        results: Array.from({ length: 128 }, () => ({
          ...{ _tag: "Deleted", revision: 9 as Revision, deleted: false }
        }))
      })
    }
    for (const { command } of [put, deletion, txnOf({ _tag: "Delete", key })]) {
      for (const [tag, result] of Object.entries(results)) {
        expect(KvFrame.isAnswerTo(command, result)).toBe(tag === command._tag)
      }
    }
    const found = {
      value: Buffer.alloc(4096),
      revision: 1 as Revision,
      createRevision: 1 as Revision
    }
    const large = KvResult.encode({
      ...{ _tag: "TxnDone", succeeded: true, revision: 9 as Revision },
      results: [{ _tag: "Found", found }]
    })
    expect(KvFrame.isAnswerTo(txnOf({ _tag: "Delete", key }).command, large)).toBe(false)
  })

  it.prop(
    "keeps any list of puts unchanged and in order through encoding and decoding",
    {
      puts: Schema.Array(
        Schema.Struct({
          key: Schema.NonEmptyString.check(Schema.isMaxLength(100)),
          value: Schema.String,
          sequence: Schema.Int.check(Schema.isBetween({ minimum: 0, maximum: 99 }))
        })
      )
    },
    ({ puts }) => {
      const writes = puts.map((each) =>
        writeOf(
          { _tag: "Put", key: Buffer.from(each.key), value: Buffer.from(each.value) },
          each.sequence === 0 ? undefined : { sessionId, sequence: each.sequence }
        )
      )
      const read = Result.getOrThrow(KvFrame.decodeWrites(KvFrame.encodeWrites(writes)))
      expect(read).toEqual(writes)
    },
    { arbitrary: { seed: 1 } }
  )
})

describeTotalDecoder("frame of writes", {
  decode: KvFrame.decodeWrites,
  encode: KvFrame.encodeWrites,
  valid: [twoWrites, KvFrame.encodeWrites([])],
  failures: ["Malformed"],
  isDelimited: true
})

describeTotalDecoder("frame of keys", {
  decode: KvFrame.decodeKeys,
  encode: KvFrame.encodeKeys,
  valid: [twoKeys, KvFrame.encodeKeys([])],
  failures: ["Malformed"],
  isDelimited: true
})

describeTotalDecoder("frame of answers", {
  decode: KvFrame.decodeAnswers,
  valid: [KvFrame.encodeAnswers([written, undefined, new NotLeader({ leader: 2 })])],
  failures: ["Malformed"],
  isDelimited: true
})

describe("the lifetime of a key (its expiry or lease)", () => {
  it("is kept when a KvFrame of writes is encoded and decoded, both as a time to live and as a deadline", () => {
    const command: KvFrame.Write["command"] = {
      _tag: "Txn",
      compares: [],
      onSuccess: [{ _tag: "ExpiringPut", key, value, expiry: { ttlMillis: 4_096 } }],
      onFailure: [{ _tag: "ExpiringPut", key, value, expiry: { expiresAt: 4_096 } }]
    }
    const writes = [{ session: undefined, command, content: KvFrame.contentOf(command) }]
    const frame = KvFrame.encodeWrites(writes)
    const branch = "0105000000000000100000016b0000000176"
    expect(frame.toString("hex")).toBe(`01000100000027000500${branch}${branch}0100`)
    expect(KvFrame.decodeWrites(frame)).toMatchObject({ success: writes })
    expect(KvFrame.decodeWrites(frame.subarray(0, -1))._tag).toBe("Failure")
  })

  it.each([
    ["", {}],
    ["0000", { lease: null }],
    [`0001${"ab".repeat(16)}`, { lease: "ab".repeat(16) as LeaseId }],
    ["00020000000000001000", { lease: null, expiresAt: 4_096 }]
  ])(
    "is encoded in a get's response as a prefix before the result, and decoded again: hex prefix '%s'",
    (prefix, lifetime) => {
      const stored = { value, revision: 2 as Revision, createRevision: 1 as Revision }
      const bytes = Encoders.encodeFound({ ...stored, ...lifetime })
      expect(bytes).toEqual(
        Buffer.concat([
          Buffer.from(prefix, "hex"),
          KvResult.encode({ _tag: "Found", found: stored })
        ])
      )
      expect(Result.getOrThrow(KvFrame.decodeFound(bytes))).toEqual({ ...stored, ...lifetime })
    }
  )
})
