/** SPEC §21: authorization is checked again before each attempt and when the response is ready. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../../../scripts/processes/PlainClient.ts"
import { type Access, none } from "../../../../src/domain/membership/grants/Access.ts"
import { LeaderNotReady } from "../../../../src/domain/replication/engine/Errors.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import { serve } from "../../../support/StubNode.ts"

/** Access under which plaintext requests are no longer allowed. */
const closed: Access = new Map([
  [
    "app",
    {
      name: "app",
      role: "admin",
      prefix: new Uint8Array(),
      pin: NodeKey.pinOf(NodeKey.ofSeed(Buffer.alloc(32, 1)))
    }
  ]
])

describe("if a caller loses its access while its request is in progress, the node", () => {
  it.live("withholds the result of the caller's read", () =>
    Effect.gen(function* () {
      let access = none
      const beforeRead = Effect.sync(() => {
        access = closed
      })
      const at = yield* serve({ beforeWrite: Effect.void, beforeRead, access: () => access })
      const client = yield* PlainClient.connect(at)
      yield* client.put("k", "v")
      const refusal = yield* Effect.flip(client.get("k"))
      expect(refusal).toMatchObject({ _tag: "AccessDenied", reason: "notProven" })
    })
  )

  it.live("fails the caller's waiting write with AccessDenied instead of retrying it", () =>
    Effect.gen(function* () {
      let access = none
      let attempts = 0
      const beforeWrite = Effect.suspend(() => {
        attempts += 1
        access = closed
        return attempts === 1 ? Effect.fail(new LeaderNotReady({ awaits: "noop" })) : Effect.void
      })
      const at = yield* serve({ beforeWrite, access: () => access })
      const client = yield* PlainClient.connect(at)
      const refusal = yield* Effect.flip(client.put("k", "v"))
      expect(refusal).toMatchObject({ _tag: "AccessDenied", reason: "notProven" })
      expect(attempts).toBe(1)
    })
  )
})
