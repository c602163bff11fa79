/**
 * The program: clients move money. It asks only for services, so it runs alike on LMDB (`main.ts`) and in
 * memory (`test/examples/Embedded.test.ts`).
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

/** How many transfers there were. */
interface Progress {
  done: number
  refused: number
}

/** After the first run they are all there: what a run has written, the next one finds. */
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

/** One client; the ids of its transfers are its own, also over restarts. */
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

/** Ends when the work is done, or when the node has halted: `runMain` makes that exit code 70. */
export const program = Effect.raceFirst(work, Sealog.halted)
