/** The client of `kv range` and `kv export` asks for packed pages. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Revision } from "../../../src/domain/Ids.ts"
import type { PayloadOf, SuccessOf } from "../../../src/domain/server/api/Operations.ts"
import * as PackedPage from "../../../src/domain/server/api/PackedPage.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import type * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"

const revision = 7 as Revision
const [key, value] = [Buffer.of(1), Buffer.of(2)]
const page = {
  revision,
  entries: [{ key, value, revision, createRevision: revision, lease: null }]
}
const packed = PackedPage.pack(page, true)

function rangeFrom(node: (payload: PayloadOf<"KvRange">) => SuccessOf<"KvRange">) {
  const rpc = { KvRange: (payload: PayloadOf<"KvRange">) => Effect.succeed(node(payload)) }
  const sender = {
    ask: (_: string, send: (client: typeof rpc) => Effect.Effect<unknown>) =>
      Effect.suspend(() => send(rpc))
  }
  const client = RpcClientSocket.clientOf(sender as unknown as Endpoints.Sender)
  return client.range({ span: Span.all, limit: 1, withExpiry: true })
}

it.effect("the command line's client asks for a packed page, and reads both forms", () =>
  Effect.gen(function* () {
    for (const answer of [packed, page]) {
      const received = yield* rangeFrom(({ acceptsPacked }) => {
        expect(acceptsPacked).toBe(true)
        return answer
      })
      expect(received).toEqual(page)
    }
  })
)

it.effect("a malformed packed page fails, and is never taken for an empty page", () =>
  Effect.gen(function* () {
    const failure = yield* Effect.flip(rangeFrom(() => ({ ...packed, packed: Uint8Array.of(0) })))
    expect(failure._tag).toBe("RequestDied")
  })
)
