/**
 * Runs the callers of the comparison in their own process, so that the benchmark's work does not count as
 * theirs. The process reads one load per line from stdin, and prints its measurements as one line.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import * as AskedProcess from "../AskedProcess.ts"
import * as Callers from "./Callers.ts"
import type { Load, Measured, Operation, Side } from "./Side.ts"

/** The calls of one client, each for a random key out of `keyCount`. */
export type Client = (
  keyCount?: number
) => Readonly<Record<Exclude<Operation, "mix">, Callers.Call>>

function callOf(client: Client, { keyCount, operation }: Load): Callers.Call {
  const calls = client(keyCount)
  if (operation !== "mix") return calls[operation]
  let callCount = 0
  return Effect.suspend(() => (callCount++ % 2 === 0 ? calls.put : calls.get))
}

/** The main function of the process. Clients stay connected between the rounds of a row. */
export const serve = <E>(
  connect: (endpoints: ReadonlyArray<string>) => Effect.Effect<Client, E, Scope.Scope>
): Promise<void> =>
  Effect.gen(function* () {
    const endpoints = process.argv[2]!.split(",")
    const atLeader = connect(endpoints.slice(0, 1))
    const shared = yield* atLeader
    const scope = yield* Effect.scope
    let own = { row: "", scope: yield* Scope.fork(scope), clients: [] as Array<Client> }
    const run = Effect.fnUntraced(function* (load: Load) {
      const { beginsAtFollower = false, callers, connections, seconds } = load
      const row = `${connections} ${beginsAtFollower}`
      if (own.row !== row) {
        // Idle clients send pings, which would count as the work of later rows.
        yield* Scope.close(own.scope, Exit.void)
        own = { row, scope: yield* Scope.fork(scope), clients: [] }
      }
      while (connections === "own" && own.clients.length < callers) {
        const client = beginsAtFollower ? connect(endpoints.toReversed()) : atLeader
        own.clients.push(yield* Scope.provide(client, own.scope))
      }
      const call =
        connections === "own"
          ? own.clients.map((client) => callOf(client, load))
          : callOf(shared, load)
      return yield* Callers.runFor(seconds, { callers, call })
    })
    yield* AskedProcess.serve((line) => run(JSON.parse(line)))
  }).pipe(Effect.scoped, Effect.runPromise)

/** Starts a program that calls {@link serve}, and passes it the endpoints. The leader's comes first. */
export const start = (program: string, endpoints: ReadonlyArray<string>) =>
  Effect.map(
    AskedProcess.start<Measured>(program, endpoints.join(",")),
    ({ ask, pid }): Pick<Side, "clientPid" | "run"> => ({
      clientPid: pid,
      run: (load) => Effect.orDie(ask(JSON.stringify(load)))
    })
  )
