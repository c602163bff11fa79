/**
 * One of three processes, each of which embeds a member of the ledger's cluster:
 * `node member.ts NAME DIRECTORY`. `DIRECTORY/cluster.json` lists the addresses of all members.
 *
 * Every member transfers money, whether or not it leads. A transfer has an id, so it is safe to retry if its
 * response is lost.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Schedule from "effect/Schedule"
import * as Stream from "effect/Stream"
import { KekProviderFile, Leadership, Member, NodeName, Sealog } from "../../src/index.ts"
import * as Ledger from "../embedded/Ledger.ts"
import * as LedgerMachine from "../embedded/LedgerMachine.ts"

const [name = "", directory = ""] = process.argv.slice(2)
const { bootstrap, transfers } = JSON.parse(readFileSync(join(directory, "cluster.json"), "utf8"))

/** Retries through an election. A transfer keeps its id, so a retry never applies it twice. */
const withRetries = <A, E extends { readonly _tag: string }, R>(request: Effect.Effect<A, E, R>) =>
  Effect.retry(request, {
    schedule: Schedule.spaced("100 millis"),
    times: 300,
    while: ({ _tag }) => !/^(Account|Insufficient)/.test(_tag)
  })

const work = Effect.gen(function* () {
  const ledger = yield* Ledger.Ledger
  for (const account of ["ada", "emmy"]) {
    yield* ledger.open({ account, balance: 1_000 }).pipe(
      withRetries,
      Effect.catchTag("AccountExists", () => Effect.void)
    )
  }
  const [from, to] = name === "n1" ? (["ada", "emmy"] as const) : (["emmy", "ada"] as const)
  for (let number = 1; number <= transfers; number++) {
    yield* withRetries(ledger.transfer({ id: `${name}/${number}`, from, to, amount: 1 }))
    if (number === transfers / 2) yield* Console.log(`${name} is half done`)
  }
  const balance = yield* withRetries(ledger.balance("ada"))
  const total = yield* withRetries(ledger.total)
  yield* Console.log(`${name} is done: ada has ${balance}, ${total} in all`)
})

const watch = Effect.flatMap(Leadership, ({ changes }) =>
  Stream.runForEach(changes, ({ isHere }) => (isHere ? Console.log(`${name} leads`) : Effect.void))
)

const member = Member.layer({
  directory: join(directory, name),
  nodeName: NodeName.make(name),
  bootstrap,
  beginSealed: true
}).pipe(
  Layer.provide([LedgerMachine.layer, KekProviderFile.layer({ path: join(directory, "kek") })])
)

/** Keeps running as a member after the work is done, until the process is stopped. */
const program = Effect.all([watch, work, Sealog.halted], { concurrency: "unbounded" })

program.pipe(
  Effect.provide(Layer.provideMerge(Ledger.layer, member)),
  Effect.provideService(References.MinimumLogLevel, "Error"),
  NodeRuntime.runMain
)
