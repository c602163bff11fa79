/** The audit at a node of a release that has none. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { RequestDied } from "../../../src/domain/api/Errors.ts"
import * as EncryptionAudit from "../../../src/layers/procedures/EncryptionAudit.ts"
import type { Client } from "../../../src/layers/procedures/ProcedureClient.ts"

it.effect(
  "an encryption audit fails and says that the node runs an earlier release if the node does not support the audit request",
  () =>
    Effect.gen(function* () {
      const died = new RequestDied({ endpoint: "n1:7070", cause: "Unknown request tag" })
      const client = { clusterAudit: Effect.fail(died) } as unknown as Client
      const { message } = yield* Effect.flip(EncryptionAudit.run(client))
      expect(message).toMatch(/^the node at n1:7070 runs an earlier release/)
    })
)

it.effect("an encryption audit keeps any other failure of the request", () =>
  Effect.gen(function* () {
    const died = new RequestDied({ endpoint: "n1:7070", cause: "a bug" })
    const client = { clusterAudit: Effect.fail(died) } as unknown as Client
    expect(yield* Effect.flip(EncryptionAudit.run(client))).toBe(died)
  })
)
