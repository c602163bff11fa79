/** Earlier releases do not support frames, so their nodes get calls one by one. No call is sent both ways. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import type * as KvFrame from "../../../src/domain/api/KvFrame.ts"
import { NotLeader, SpaceLow } from "../../../src/domain/engine/Errors.ts"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as Command from "../../../src/domain/kv/Command.ts"
import * as KvResult from "../../../src/domain/kv/Result.ts"
import * as RpcEndpoints from "../../../src/layers/client/Endpoints.ts"
import type { Rpc } from "../../../src/layers/wire/Connection.ts"
import * as FramedCalls from "../../../src/layers/wire/FramedCalls.ts"
import { start } from "../../support/Fibers.ts"
import { serve } from "../../support/StubNode.ts"

const bytes = (text: string) => Buffer.from(text)
const writeOf = (command: KvFrame.Write["command"]): KvFrame.Write => ({
  session: undefined,
  content: Command.encode(command),
  command
})
const writes = [
  writeOf({ _tag: "Put", key: bytes("a"), value: bytes("1") }),
  writeOf({ _tag: "Delete", key: bytes("full") }),
  writeOf({
    ...{ _tag: "Txn", compares: [], onFailure: [] },
    onSuccess: [{ _tag: "Delete", key: bytes("b") }]
  })
]
const full = new SpaceLow({ freeBytes: 1, freeBytesMin: 2 })

/** A node that records its requests and responds to frames with `framed`. */
const nodeWith = (framed: Effect.Effect<unknown, unknown>) => {
  const requests: Array<string> = []
  const called = <A>(tag: string, answer: Effect.Effect<A, unknown>) =>
    Effect.suspend(() => {
      requests.push(tag)
      return answer
    })
  const revision = 3 as Revision
  const node = {
    KvWriteAll: () => called("KvWriteAll", framed),
    KvPut: () => called("KvPut", Effect.succeed({ revision })),
    KvDelete: () => called("KvDelete", Effect.fail(full)),
    KvTxn: () => called("KvTxn", Effect.succeed({ succeeded: true, revision, results: [] }))
  }
  return { asked: requests, node: node as unknown as Rpc }
}

describe("calls that a client combines into one request", () => {
  it.effect(
    "are resent one by one if the node does not support combined requests, and later calls to that node are not combined",
    () =>
      Effect.gen(function* () {
        const { asked: requests, node } = nodeWith(Effect.die("Unknown request tag: KvWriteAll"))
        const answers = yield* FramedCalls.writeAll(node, writes)
        const revision = 3 as Revision
        expect(answers).toEqual([
          KvResult.encode({ _tag: "Written", revision }),
          full,
          KvResult.encode({ _tag: "TxnDone", succeeded: true, revision, results: [] })
        ])
        yield* FramedCalls.writeAll(node, writes.slice(0, 1))
        expect(requests).toEqual(["KvWriteAll", "KvPut", "KvDelete", "KvTxn", "KvPut"])
      })
  )

  it.effect(
    "are not resent one by one if the combined request fails with a defect or with NotLeader",
    () =>
      Effect.gen(function* () {
        for (const framed of [Effect.die("a bug"), Effect.fail(new NotLeader({ leader: 2 }))]) {
          const { asked: requests, node } = nodeWith(framed)
          expect((yield* Effect.exit(FramedCalls.writeAll(node, writes)))._tag).toBe("Failure")
          expect(requests).toEqual(["KvWriteAll"])
        }
      })
  )

  it.effect("all end if thousands wait behind a transaction when the connection is lost", () =>
    Effect.gen(function* () {
      const isLost = yield* Latch.make()
      const lost = { _tag: "RpcClientError" }
      const fail = () => Effect.andThen(isLost.await, Effect.fail(lost))
      const node = { KvWriteAll: fail, KvTxn: fail } as unknown as Rpc
      const txn = writeOf({
        ...{ _tag: "Txn", compares: [], onFailure: [{ _tag: "Get", key: bytes("a") }] },
        onSuccess: [{ _tag: "Delete", key: bytes("a") }]
      })
      const fibers = yield* Effect.forEach([txn, ...Array(5_000).fill(writes[0])], (write) =>
        start(Effect.flip(FramedCalls.writeAll(node, [write])))
      )
      yield* isLost.open
      expect(new Set(yield* Fiber.joinAll(fibers))).toEqual(new Set([lost]))
    })
  )

  it.live(
    "are resent one by one over a real socket too, if the node does not support combined requests",
    () =>
      Effect.gen(function* () {
        // The stub's store has no frames, so its node responds like an earlier release.
        const at = yield* serve({ beforeWrite: Effect.void })
        const way = yield* RpcEndpoints.make([at])
        yield* way.ask("never", (node) => node.KvPut({ key: bytes("k"), value: bytes("v") }))
        const [found, none] = yield* way.ask("always", (node) =>
          FramedCalls.getAll(node, [bytes("k"), bytes("none")], {})
        )
        expect(KvResult.decode(found as Uint8Array)).toMatchObject({
          success: { _tag: "Found", found: { revision: 1 } }
        })
        expect(none).toEqual(KvResult.encode({ _tag: "NotFound" }))
      })
  )
})
