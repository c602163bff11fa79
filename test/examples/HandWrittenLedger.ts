/**
 * The ledger of the embedded example with a hand-written encoding (JSON in UTF-8), like a program that does
 * not use `SchemaMachine`. `LedgerBytes.test.ts` checks that the directories it writes stay readable.
 */
import * as Layer from "effect/Layer"
import { StateMachine, type ValueReader, type ValueStore } from "../../src/index.ts"

interface Open {
  readonly _tag: "Open"
  readonly account: string
  readonly balance: number
}
interface Transfer {
  readonly _tag: "Transfer"
  readonly id: string
  readonly from: string
  readonly to: string
  readonly amount: number
}
type Request = Open | Transfer

export const encode = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value))
const decode = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString())

const accountKey = (account: string) => Buffer.from(`account:${account}`)
const balanceOf = (store: ValueReader, account: string): number | undefined => {
  const entry = store.get(accountKey(account))
  return entry === undefined ? undefined : decode(entry.value)
}

function answerTo(store: ValueStore, request: Request): unknown {
  if (request._tag === "Open") {
    const { account, balance } = request
    if (balanceOf(store, account) !== undefined) return { _tag: "AccountExists", account }
    store.put(accountKey(account), encode(balance))
    return { _tag: "Done", balance }
  }
  const { amount, from, id, to } = request
  const before = store.get(Buffer.from(`transfer:${id}`))
  if (before !== undefined) return decode(before.value)
  const held = balanceOf(store, from)
  if (held === undefined) return { _tag: "AccountUnknown", account: from }
  if (balanceOf(store, to) === undefined) return { _tag: "AccountUnknown", account: to }
  if (held < amount) return { _tag: "InsufficientFunds", account: from, balance: held }
  store.put(accountKey(from), encode(held - amount))
  store.put(accountKey(to), encode(balanceOf(store, to)! + amount))
  const answer = { _tag: "Done", balance: held - amount }
  store.put(Buffer.from(`transfer:${id}`), encode(answer))
  return answer
}

export const layer: Layer.Layer<StateMachine> = Layer.succeed(StateMachine, {
  apply: (bytes, store) => encode(answerTo(store, decode(bytes))),
  read: (query, store) => {
    const { account } = decode(query)
    return encode({ _tag: "Done", balance: balanceOf(store, account) })
  }
})
