import { describe, expect, it } from "@effect/vitest"
import * as SchemaBinary from "effect/encoding/SchemaBinary"
import * as Schema from "effect/Schema"
import { NodeStatus } from "../../../../src/domain/server/api/AdminApi.ts"

/** The fields that the last release always sends. */
const basic = Schema.Struct({
  nodeName: Schema.String,
  memberId: Schema.Int,
  incarnation: Schema.String,
  clusterId: Schema.String,
  bootCount: Schema.Int,
  role: Schema.Literals(["Follower", "PreCandidate", "Candidate", "Leader"]),
  term: Schema.Int,
  leader: Schema.optionalKey(Schema.Int),
  lastIndex: Schema.Int,
  commitIndex: Schema.Int,
  appliedIndex: Schema.Int,
  revision: Schema.Int,
  phase: Schema.Literals([0, 1, 2]),
  level: Schema.Int,
  softwareVersion: Schema.String,
  candidacyRenounced: Schema.optionalKey(
    Schema.Literals(["LocalEpochExhausted", "LocalEpochRollback", "WriterIdsExhausted"])
  )
})

const status = {
  nodeName: "n1",
  memberId: 1,
  incarnation: "a".repeat(32),
  clusterId: "b".repeat(32),
  bootCount: 3,
  role: "Follower",
  term: 4,
  lastIndex: 9,
  commitIndex: 9,
  appliedIndex: 8,
  revision: 5,
  phase: 2,
  level: 12,
  softwareVersion: "2.0.0"
} as const

/** Encodes a value as RPC does, and decodes it with another schema. */
const roundTrip = <A, B>(
  from: Schema.Codec<A, unknown>,
  to: Schema.Codec<B, unknown>,
  value: unknown
): B => {
  const bytes = Schema.encodeUnknownSync(SchemaBinary.toCodec(from))(value)
  return Schema.decodeUnknownSync(SchemaBinary.toCodec(to))(bytes)
}

describe("a node's status response", () => {
  it("is decoded if it lacks every optional field", () => {
    expect(roundTrip(basic, NodeStatus, status)).toEqual(status)
  })

  it("is decoded by a client that knows fewer fields, and ignores the others", () => {
    const halted = { error: "ApplyFailed", reason: "entry 9 cannot be applied" }
    expect(roundTrip(NodeStatus, basic, { ...status, halted })).toEqual(status)
    expect(roundTrip(NodeStatus, NodeStatus, { ...status, halted })).toEqual({ ...status, halted })
  })
})
