/** Under jsdom's `Uint8Array`, the error of a node or a client names the cause and the remedy. */
import { runInNewContext } from "node:vm"
import { expect, it, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { connect } from "../../../../src/client.ts"
import { quietNode } from "../../../support/QuietNode.ts"
import { servedNode } from "../../../support/ServedNode.ts"

async function expectRefusal(call: () => Promise<unknown>): Promise<void> {
  vi.stubGlobal("Uint8Array", runInNewContext("Uint8Array"))
  await expect(call().finally(vi.unstubAllGlobals)).rejects.toThrow(/jsdom.*environment `node`/)
}

it("a node refuses to start under a foreign Uint8Array", () =>
  expectRefusal(() => Effect.runPromise(Effect.scoped(Layer.build(quietNode())))))

it.live("a client refuses calls with keys under a foreign Uint8Array", () =>
  Effect.flatMap(servedNode, ({ address }) =>
    Effect.promise(async () => {
      await using client = await connect({ endpoints: [address] })
      await expectRefusal(() => client.put("a", "1"))
      await expectRefusal(() => client.range())
      await expectRefusal(() => client.subscribe())
      expect(await client.count()).toBe(0)
    })
  )
)
