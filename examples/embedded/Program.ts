/**
 * Several clients transfer money. The program depends only on services, so it runs unchanged on LMDB
 * (`main.ts`) and in memory (`test/examples/Embedded.test.ts`).
 */
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as Random from "effect/Random"
import { NodeStatus, Sealog } from "../../src/index.ts"
import { Ledger } from "./Ledger.ts"

const accounts = ["ada", "blaise", "carl", "dorothy", "emmy", "felix", "grace", "henri"]
const openingBalance = 1000
const clientCount = 4
const transfersPerClient = 100
const amountMax = 400

/** Counts transfers. `done` includes the refused transfers. */
interface Progress {
  done: number
  refused: number
}

/** Returns the number of accounts opened. On later runs that is zero, because the accounts persist. */
const openAccounts = Effect.gen(function* () {
  const ledger = yield* Ledger
  const results = yield* Effect.forEach(
    accounts,
    (account) => Effect.result(ledger.open({ account, balance: openingBalance })),
    { concurrency: "unbounded" }
  )
  let opened = 0
  for (const result of results) {
    if (result._tag === "Success") opened += 1
    else if (result.failure._tag !== "AccountExists") return yield* Effect.fail(result.failure)
  }
  return opened
})

/** Runs one client. `name` includes the boot count, so transfer ids stay unique across restarts. */
const client = Effect.fnUntraced(function* (name: string, progress: Progress) {
  const ledger = yield* Ledger
  for (let number = 1; number <= transfersPerClient; number++) {
    const [from, to] = yield* Random.shuffle(accounts)
    const amount = yield* Random.nextIntBetween(1, amountMax)
    const transfer = ledger.transfer({ id: `${name}/${number}`, from: from!, to: to!, amount })
    yield* Effect.catchTag(transfer, "InsufficientFunds", () =>
      Effect.sync(() => {
        progress.refused += 1
      })
    )
    progress.done += 1
  }
})

const work = Effect.gen(function* () {
  const ledger = yield* Ledger
  const status = yield* NodeStatus
  const opened = yield* openAccounts
  const { bootCount, nodeName, phase } = status.read()
  const before = yield* ledger.total
  yield* Console.log(
    `node ${nodeName}, opened ${bootCount} times, phase ${phase}: ` +
      `${opened} accounts opened, ${accounts.length - opened} found, ${before} in all`
  )
  const progress: Progress = { done: 0, refused: 0 }
  const clients = Array.from({ length: clientCount }, (_, number) =>
    client(`run-${bootCount}/client-${number + 1}`, progress)
  )
  yield* Effect.all(clients, { concurrency: "unbounded" })
  const after = yield* ledger.total
  yield* Console.log(
    `${progress.done} transfers by ${clientCount} clients, ` +
      `${progress.refused} refused for lack of funds; ${after} in all`
  )
  return { opened, before, after, ...status.read() }
})

/** Ends when the work is done or the node halts. `runMain` turns a halt into exit code 70. */
export const program = Effect.raceFirst(work, Sealog.halted)
