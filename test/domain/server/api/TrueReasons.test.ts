/** Three errors travel under a reason that 2.0.0 knows. This release also understands their true reasons. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as SchemaBinary from "effect/encoding/SchemaBinary"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import { DekNeeded, DekPlace } from "../../../../src/domain/encryption/Errors.ts"
import { AccessDenied } from "../../../../src/domain/membership/grants/Errors.ts"
import { AuditedMember } from "../../../../src/domain/server/api/AuditApi.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as RetireDek from "../../../../src/layers/procedures/RetireDek.ts"
import { inTime } from "../../../support/FrontedCluster.ts"

type Codec = Schema.Codec<unknown, unknown>

/** Encodes a value as RPC does, and decodes it with another schema. */
const between = (from: Codec, to: Codec, value: unknown): unknown =>
  Schema.decodeUnknownSync(SchemaBinary.toCodec(to))(
    Schema.encodeUnknownSync(SchemaBinary.toCodec(from))(value)
  )

/** A schema that has only the reasons of 2.0.0. */
const released = (reasons: string) => Schema.Struct({ reason: Schema.Literals(reasons.split(" ")) })

it.each([
  {
    added: "TooManyProposals",
    current: Schema.Struct({ reason: AuditedMember.fields.unanswered.schema.fields.reason }),
    known: "ConnectionLost EndpointUnknown EndpointUnreachable NodeStopped OtherNode RequestDied"
  },
  {
    added: "names",
    current: DekPlace,
    known: "active clients entries values results unanswered unconfirmed"
  },
  {
    added: "reserved",
    current: Schema.Struct({ reason: AccessDenied.fields.reason }),
    known: "notProven unknown role prefix lease members noStore operator"
  }
])("the reason $added decodes, and changes no reason of 2.0.0", ({ added, current, known }) => {
  expect(between(current, current, { reason: added })).toEqual({ reason: added })
  expect(() => between(current, released(known), { reason: added })).toThrow()
  for (const reason of known.split(" ")) {
    expect(between(current, released(known), { reason })).toEqual({ reason })
    expect(between(released(known), current, { reason })).toEqual({ reason })
  }
})

it.each(["noStore", "reserved"] as const)("a frame's refusal %s names the prefix", (reason) => {
  const frame = KvFrame.encodeAnswers([new AccessDenied({ reason, missing: "count" })])
  expect(Result.getOrThrow(KvFrame.decodeAnswers(frame))).toMatchObject([
    { reason, message: expect.stringContaining('keys that begin with "count" are read-only') }
  ])
})

it.effect.each([{ reason: "values", detail: "names" }, { reason: "names" }] as const)(
  "a retirement waits for the names, and runs no rewrite, after the reason $reason",
  (place) =>
    Effect.gen(function* () {
      const refusal = new DekNeeded({ keyId: 7, places: [{ nodeName: "n1", ...place }] })
      expect(refusal.message).toContain("n1 is still re-encrypting key names")
      const answers = [Effect.fail(refusal), Effect.succeed("retired")]
      const request = Effect.suspend((): Effect.Effect<string, DekNeeded> => answers.shift()!)
      const client = { deadlineMillis: 60_000 } as never
      expect(yield* inTime(RetireDek.onceFree(client, request, () => Effect.void))).toBe("retired")
    })
)
