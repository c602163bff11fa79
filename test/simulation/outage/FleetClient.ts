/** One program of a fleet: the shipped client with its locks, and the calls that the program makes. */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import * as Failure from "../../../src/domain/server/api/Failure.ts"
import type { PayloadOf } from "../../../src/domain/server/api/Operations.ts"
import type * as Connection from "../../../src/layers/base/wire/Connection.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { KvCompare, KvOperation } from "../../../src/layers/library/values/KvParts.ts"
import { Locks } from "../../../src/services/library/Locks.ts"
import type { KvStore } from "../../../src/services/store/KvStore.ts"
import { identityOf } from "../../support/NodeIdentities.ts"
import type { World } from "../World.ts"
import type { FleetHistory, Turn, Write } from "./FleetHistory.ts"
import type { SocketNetwork } from "./SocketNetwork.ts"

/** The key of the access file that all clients share. */
export const { pin } = identityOf(100)

/** Longer than any run, because a holder that has lost its lease cannot delay the next holder (SPEC §23). */
const lockTtl = "5 minutes"
/** A holder gives up a write after this time. */
const patienceMillis = 1_000

/** Only a write that can return a large value waits for memory. */
export const largeKey = "large"
const wideGets = ["a", "b", "c", "d"].map((key) => KvOperation.get(key))

type Call = Effect.Effect<{ readonly revision: number }, unknown, KvStore>

const calls = {
  put: ({ key, value }: Write): Call => Kv.put(key, value),
  createOrRead: ({ key, value }: Write): Call =>
    Kv.txn({
      compares: [KvCompare.missing(key)],
      onSuccess: [KvOperation.put(key, value)],
      onFailure: [KvOperation.get(key)]
    }),
  wide: ({ key, value }: Write): Call =>
    Kv.txn({
      onSuccess: [KvOperation.put(key, value), ...wideGets],
      onFailure: [KvOperation.get(largeKey)]
    })
}

export interface Parts {
  readonly world: World
  readonly sockets: SocketNetwork
  readonly history: FleetHistory
}

export class FleetClient {
  readonly name: string
  readonly nodes: ReadonlyArray<string>
  /** When each write was acknowledged. */
  readonly successes: Array<number> = []
  private readonly parts: Parts

  constructor(name: string, nodes: ReadonlyArray<string>, parts: Parts) {
    this.name = name
    this.nodes = nodes
    this.parts = parts
  }

  get layer() {
    return this.parts.sockets.clientOf(this.nodes, {
      caller: { _tag: "Client", pin },
      locks: { ttl: lockTtl },
      observe: (connection, node) => {
        let observed: Connection.Rpc | undefined
        const ask: typeof connection.ask = (call) =>
          connection.ask((rpc) => {
            observed ??= this.observed(rpc, node)
            return call(observed)
          })
        return { ...connection, ask }
      }
    })
  }

  /** Makes this many writes at once, each of a kind that the seed chooses. */
  burst(count: number) {
    const { world } = this.parts
    const write = Effect.suspend(() => this.write(world.pick(Object.values(calls))!))
    return Effect.replicateEffect(write, count, { concurrency: "unbounded", discard: true })
  }

  /** Starts a write at each beat until the run is over, whether or not the earlier writes have ended. */
  keepWriting(nextBeat: Effect.Effect<void>) {
    return Effect.gen({ self: this }, function* () {
      const fibers = []
      while (!this.parts.world.isOver) {
        fibers.push(yield* Effect.forkChild(this.burst(1)))
        yield* nextBeat
      }
      yield* Fiber.joinAll(fibers)
    })
  }

  /** Takes turns with the lock until the run is over. A turn ends early once the holder gives up a write. */
  keepLocking(lock: string, nextBeat: Effect.Effect<void>) {
    const { world } = this.parts
    const work = ({ fencing }: Pick<Turn, "fencing">) =>
      Effect.gen({ self: this }, function* () {
        const turn = { lock, fencing }
        for (let count = 0; count < 2 && !world.isOver; count++) {
          yield* nextBeat
          // The put follows a transaction on its connection, so it waits if that transaction waits.
          const writes = [calls.wide, calls.put].map((call) => this.write(call, turn))
          yield* Effect.timeout(Effect.all(writes, { concurrency: 2 }), patienceMillis)
        }
      })
    return Effect.gen(function* () {
      const locks = yield* Locks
      while (!world.isOver) {
        yield* Effect.ignore(locks.withLock(lock, work))
        yield* Effect.sleep(100)
      }
    })
  }

  private write(call: (write: Write) => Call, turn?: Turn) {
    const { history, world } = this.parts
    return Effect.suspend(() => {
      const write = history.begin(turn)
      const record = (exit: Exit.Exit<Effect.Success<Call>, unknown>) => {
        if (Exit.isSuccess(exit)) {
          write.outcome = "applied"
          write.revision = exit.value.revision
          this.successes.push(world.sim.currentTimeMillisUnsafe())
        } else if (Exit.hasInterrupts(exit)) write.outcome = "abandoned"
        else write.outcome = Failure.isOpen(failureOf(exit)) ? "unknown" : "notApplied"
      }
      return Effect.ignore(Effect.onExit(call(write), (exit) => Effect.sync(() => record(exit))))
    })
  }

  /** Reports each frame of writes, and its answers. A client sends all its writes in frames. */
  private observed(rpc: Connection.Rpc, node: string): Connection.Rpc {
    const { history, world } = this.parts
    const KvWriteAll = (payload: PayloadOf<"KvWriteAll">) =>
      Effect.suspend(() => {
        const sentAt = world.sim.currentTimeMillisUnsafe()
        const attempts = payload.writes.map(({ content }) => history.sent(node, content))
        return Effect.onExit(rpc.KvWriteAll(payload), (exit) =>
          Effect.sync(() => {
            history.frameEnded(node, sentAt)
            for (const [at, attempt] of attempts.entries())
              history.answered(
                attempt,
                Exit.isSuccess(exit) ? exit.value.answers[at] : failureOf(exit)
              )
          })
        )
      })
    return { ...rpc, KvWriteAll } as Connection.Rpc
  }
}

const failureOf = (exit: Exit.Exit<unknown, unknown>): unknown =>
  Result.getOrUndefined(Exit.findError(exit))
