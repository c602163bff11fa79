/**
 * The ledger's state machine, which every replica runs.
 *
 * It is deterministic: its result depends only on the request and the store. A refusal is an ordinary result,
 * because every replica must compute it. The node halts only on bytes that no release of this program wrote.
 * The schemas define the whole format, which is JSON in UTF-8.
 *
 * Transfers are deduplicated by id. If a completed transfer is repeated, for example after a timeout, it
 * returns its first result and moves no money.
 */
import type * as Layer from "effect/Layer"
import * as Schema from "effect/Schema"
import {
  SchemaMachine,
  SchemaValues,
  type StateMachine,
  type ValueReader,
  type ValueStore
} from "../../src/index.ts"

/** An account with this name already exists. */
export class AccountExists extends Schema.TaggedError<AccountExists>()("AccountExists", {
  account: Schema.String
}) {
  override get message() {
    return `account ${this.account} exists already; open it under another name`
  }
}

/** There is no such account. */
export class AccountUnknown extends Schema.TaggedError<AccountUnknown>()("AccountUnknown", {
  account: Schema.String
}) {
  override get message() {
    return `there is no account ${this.account}; open it first`
  }
}

/** The account's balance is too low. No money was moved. */
export class InsufficientFunds extends Schema.TaggedError<InsufficientFunds>()(
  "InsufficientFunds",
  { account: Schema.String, balance: Schema.Int }
) {
  override get message() {
    return `account ${this.account} holds only ${this.balance}; move less`
  }
}

/** The upper bound keeps amounts far below the point where a JavaScript integer loses precision. */
const Amount = Schema.Int.check(Schema.isBetween({ minimum: 0, maximum: 1e12 }))
const Name = Schema.String.check(Schema.isPattern(/^[a-z0-9/-]{1,64}$/))

const Open = Schema.TaggedStruct("Open", { account: Name, balance: Amount })
const Transfer = Schema.TaggedStruct("Transfer", {
  id: Name,
  from: Name,
  to: Name,
  amount: Amount
})
export const Request = Schema.Union([Open, Transfer])

const Balance = Schema.TaggedStruct("Balance", { account: Name })
const Total = Schema.TaggedStruct("Total", {})
export const Query = Schema.Union([Balance, Total])

/** The result of a request or query. For a transfer, `balance` is the payer's new balance. */
export const Done = Schema.TaggedStruct("Done", { balance: Schema.Int })

const Refusal = Schema.Union([AccountExists, AccountUnknown, InsufficientFunds])
type Answer = typeof Done.Type | typeof Refusal.Type

/** The machine's requests, queries and results. The ledger service calls it through `machine.replica`. */
export const machine = SchemaMachine.make({
  name: "ledger",
  request: Request,
  result: Done,
  query: Query,
  answer: Done,
  refusal: Refusal
})

const balances = SchemaValues.make({ prefix: "account:", value: Schema.Int })
const transfers = SchemaValues.make({ prefix: "transfer:", value: Done })

const done = (balance: number): typeof Done.Type => ({ _tag: "Done", balance })

function open(store: ValueStore, { account, balance }: typeof Open.Type): Answer {
  if (balances.get(store, account) !== undefined) return new AccountExists({ account })
  balances.put(store, account, balance)
  return done(balance)
}

/** A request commits atomically: both balances and the transfer record are written, or none of them. */
function transfer(store: ValueStore, { amount, from, id, to }: typeof Transfer.Type): Answer {
  const firstResult = transfers.get(store, id)
  if (firstResult !== undefined) return firstResult
  const funds = balances.get(store, from)
  if (funds === undefined) return new AccountUnknown({ account: from })
  if (balances.get(store, to) === undefined) return new AccountUnknown({ account: to })
  if (funds < amount) return new InsufficientFunds({ account: from, balance: funds })
  balances.put(store, from, funds - amount)
  // Read after the write above, because the payer and the payee may be the same account.
  balances.put(store, to, balances.get(store, to)! + amount)
  const answer = done(funds - amount)
  transfers.put(store, id, answer)
  return answer
}

function answerTo(store: ValueReader, query: typeof Query.Type): Answer {
  if (query._tag === "Total") {
    let sum = 0
    for (const [, balance] of balances.entries(store)) sum += balance
    return done(sum)
  }
  const balance = balances.get(store, query.account)
  return balance === undefined ? new AccountUnknown({ account: query.account }) : done(balance)
}

/** Provides the state machine to any kind of node. */
export const layer: Layer.Layer<StateMachine> = machine.layer({
  apply: (request, store) =>
    request._tag === "Open" ? open(store, request) : transfer(store, request),
  read: (query, store) => answerTo(store, query)
})
