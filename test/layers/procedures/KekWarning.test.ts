/** SPEC §14: the operator learns of a KEK source that only the first step could not read. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import { AccessDenied } from "../../../src/domain/grants/Errors.ts"
import { EncryptionAdmin, NodeName, runProcedure } from "../../../src/index.ts"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"
import * as UiEncryption from "../../../src/layers/http/UiEncryption.ts"
import * as EncryptEverything from "../../../src/layers/procedures/EncryptEverything.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { servedNode, serving } from "../../support/ServedNode.ts"

const warning = expect.stringContaining("the KEK source of n2 was not checked")
const refusal = new AccessDenied({ reason: "role" })

/** Serves a node that passes the early check, and whose first step reports n2 as unchecked. */
const serve = Effect.gen(function* () {
  const { node } = yield* servedNode
  const admin = Context.get(node, EncryptionAdmin)
  const enableStorageEnvelope = Effect.map(admin.enableStorageEnvelope, (outcome) => ({
    ...outcome,
    uncheckedKeks: [NodeName.make("n2")]
  }))
  const { address, endpoint } = yield* serving(
    Context.add(node, EncryptionAdmin, { ...admin, enableStorageEnvelope })
  )
  const client = yield* RpcClientSocket.connect(endpoint)
  return { address, client, failingClient: { ...client, cutoverDryRun: Effect.fail(refusal) } }
})

describe("if a KEK source becomes unreadable just before an encryption's first step", () => {
  it.live("`sealog encryption enable` prints a warning", () =>
    Effect.gen(function* () {
      const line = ["encryption", "enable", "--yes", "--endpoint", (yield* serve).address]
      expect(yield* CommandInProcess.run(line)).toMatchObject({ code: 0, stderr: warning })
    })
  )

  it.live.each([true, false])("the web page shows a warning (later steps succeed: %s)", (isClean) =>
    Effect.gen(function* () {
      const { client, failingClient } = yield* serve
      const { runs, start } = yield* UiEncryption.make(isClean ? client : failingClient)
      yield* start
      const states = yield* Stream.runCollect(
        Stream.takeUntil(runs, ({ result }) => result !== undefined)
      )
      expect(states.at(-1)).toMatchObject({ warnings: [warning], result: { isClean } })
    })
  )

  it.live("encryptEverything logs a warning, even if a later step fails", () =>
    Effect.gen(function* () {
      const { failingClient } = yield* serve
      const lines: Array<string> = []
      const logger = Logger.make(({ message }) => void lines.push(String(message)))
      const encrypt = runProcedure(EncryptEverything.makeForProgram(failingClient))
      expect(yield* Effect.provide(Effect.flip(encrypt), Logger.layer([logger]))).toBe(refusal)
      expect(lines).toEqual([warning])
    })
  )
})
