/** Sends frames by the direct path, and checks that they did not go through RPC. */
import { assert } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as KvFrame from "../../src/domain/server/api/KvFrame.ts"
import * as Command from "../../src/domain/store/kv/Command.ts"
import type { RpcConnection } from "../../src/layers/base/wire/Connection.ts"

export const putOf = (key: string, value: Uint8Array = Buffer.from("v")): KvFrame.Write => {
  const command = { _tag: "Put", key: Buffer.from(key), value } as const
  return { command, content: Command.encode(command), session: undefined }
}

/** Only a response through RPC carries the protocol. */
const answersOf = (response: {
  readonly answers: ReadonlyArray<KvFrame.Answer>
  readonly protocol?: number
}) => {
  assert.isUndefined(response.protocol, "the frame took the direct path")
  return response.answers
}

/** Obtains the node's protocol with an empty frame. `connection` must not have sent a frame yet. */
export const on = Effect.fnUntraced(function* ({ ask }: RpcConnection) {
  const { protocol } = yield* ask((rpc) => rpc.KvGetAll({ keys: [], stale: true }))
  assert.isDefined(protocol, "the first frame took RPC")
  return {
    write: (...writes: ReadonlyArray<KvFrame.Write>) =>
      Effect.map(
        ask((rpc) => rpc.KvWriteAll({ writes })),
        answersOf
      ),
    get: (...keys: ReadonlyArray<string>) =>
      Effect.map(
        ask((rpc) => rpc.KvGetAll({ keys: keys.map((key) => Buffer.from(key)), stale: false })),
        answersOf
      )
  }
})

/** Returns the tag of each failure, and `done` for each result. */
export const outcomesOf = (answers: ReadonlyArray<KvFrame.Answer>): ReadonlyArray<string> =>
  answers.map((answer) => (answer instanceof Uint8Array ? "done" : (answer?._tag ?? "skipped")))
