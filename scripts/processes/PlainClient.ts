/**
 * `RpcClientSocket` with writes, for tests, benchmarks and the demo. Each write is one request, and is never
 * resent if it may have been applied. So the caller sees the failures that `SealogClient` would hide.
 */
import * as Effect from "effect/Effect"
import type { SessionId } from "../../src/domain/replication/log/Request.ts"
import * as Command from "../../src/domain/store/kv/Command.ts"
import * as Txn from "../../src/domain/store/kv/Txn.ts"
import { unlessRefused } from "../../src/layers/base/calls/WriteMethods.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import type { TxnOptions, WriteOptions } from "../../src/services/store/KvStore.ts"

const bytesOf = (text: string | Uint8Array) =>
  typeof text === "string" ? new TextEncoder().encode(text) : text

export type Client = RpcClientSocket.Client & ReturnType<typeof writesBy>

export const connect = (...args: Parameters<typeof RpcClientSocket.connect>) =>
  Effect.map(RpcClientSocket.connect(...args), withWrites)

export const withWrites = (client: RpcClientSocket.Client): Client => ({
  ...client,
  ...writesBy(client)
})

const writesBy = ({ call }: RpcClientSocket.Client) => ({
  put: (keyText: string | Uint8Array, valueText: string | Uint8Array, write?: WriteOptions) => {
    const pair = { key: bytesOf(keyText), value: bytesOf(valueText) }
    return unlessRefused(Command.putRefusalOf(pair), () =>
      call("KvPut", { ...pair, ...sessionOf(write) })
    )
  },
  delete: (keyText: string | Uint8Array, write?: WriteOptions) => {
    const key = bytesOf(keyText)
    return unlessRefused(Txn.keyRefusalOf(key), () =>
      call("KvDelete", { key, ...sessionOf(write) })
    )
  },
  txn: ({ session, ...txn }: TxnOptions & WriteOptions) =>
    unlessRefused(Command.txnRefusalOf({ _tag: "Txn", ...txn }), () =>
      call("KvTxn", { ...txn, ...sessionOf({ session }) })
    ),
  openSession: (sessionId: SessionId) => call("KvOpenSession", { sessionId }),
  closeSession: (sessionId: SessionId) => call("KvCloseSession", { sessionId })
})

/**
 * Returns the `session` field of a request. Without a session the field is omitted, because the RPC schema
 * does not accept `undefined`.
 */
const sessionOf = ({ session }: WriteOptions = {}) => (session === undefined ? {} : { session })
