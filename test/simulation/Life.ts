/**
 * One run of a cluster on disks that may be copies of another cluster's disks. The cluster starts, goes
 * through the encryption phases, accepts writes and stops. No faults are injected.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import type { SessionSequence } from "../../src/domain/replication/log/Request.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import * as NodeCalls from "../support/NodeCalls.ts"
import { type NodeServices, TestCluster } from "../support/TestCluster.ts"
import { settings } from "./ClusterCalls.ts"
import { anyOf } from "./Keks.ts"
import type { SimulatedDisk } from "./SimulatedDisk.ts"

export interface LifeOptions {
  readonly disks: ReadonlyArray<SimulatedDisk>
  /** Seeds the random bytes of the nodes. */
  readonly seed: number
}

export class Life {
  readonly cluster: TestCluster
  private readonly names: ReadonlyArray<string>

  constructor({ disks, seed }: LifeOptions) {
    this.names = disks.map(({ name }) => name)
    this.cluster = new TestCluster({
      founders: this.names,
      seed,
      settings,
      kekOf: () => anyOf(),
      makeDisk: (name) => disks.find((disk) => disk.name === name)!
    })
    // Delays make time pass even if two nodes that cannot agree answer each other forever.
    this.cluster.network.fate = () => [2]
    this.cluster.network.piece = () => Effect.sleep(2)
  }

  /** Starts all nodes. Returns false if no leader is elected in time. */
  get start(): Effect.Effect<boolean> {
    const startAll = Effect.forEach(this.names, (name) => Effect.exit(this.cluster.start(name)), {
      concurrency: "unbounded"
    })
    return Effect.gen({ self: this }, function* () {
      yield* Effect.timeoutOption(startAll, 2_000)
      return yield* this.hasLeader
    })
  }

  get stop(): Effect.Effect<void> {
    return Effect.forEach(this.cluster.openNames, (name) => this.cluster.stop(name), {
      discard: true
    })
  }

  /** Runs the effect on the leader, with up to five attempts. Returns true if it succeeded. */
  asked<A, E>(effect: Effect.Effect<A, E, NodeServices>): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      for (let attempt = 0; attempt < 5; attempt++) {
        if (!(yield* this.hasLeader)) return false
        const call = Effect.exit(this.cluster.on(this.cluster.readyLeader()!, effect))
        const exit = yield* Effect.timeoutOption(call, 1_500)
        if (Option.isSome(exit) && Exit.isSuccess(exit.value)) return true
        yield* Effect.sleep(50)
      }
      return false
    })
  }

  /** Enables both envelopes, unless they are already enabled. */
  get cutsOver(): Effect.Effect<boolean> {
    return this.asked(Effect.andThen(NodeCalls.enableStorage, NodeCalls.cutOver))
  }

  put(key: string, value: string): Effect.Effect<boolean> {
    return this.asked(NodeCalls.put(key, value))
  }

  /** Writes in a session, so that the result is recorded. The result contains the value of the key `read`. */
  putOnce(
    session: SessionSequence,
    { key, read, value }: { readonly key: string; readonly read: string; readonly value: string }
  ): Effect.Effect<boolean> {
    const onSuccess = [
      { _tag: "Get" as const, key: Buffer.from(read) },
      { _tag: "Put" as const, key: Buffer.from(key), value: Buffer.from(value) }
    ]
    return this.asked(
      Effect.gen(function* () {
        const store = yield* KvStore
        yield* store.openSession(session.sessionId)
        yield* store.txn({ compares: [], onSuccess, onFailure: [], session })
      })
    )
  }

  private get hasLeader(): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      for (let millis = 0; millis < 3_000; millis += 10) {
        if (this.cluster.readyLeader() !== undefined) return true
        yield* Effect.sleep(10)
      }
      return false
    })
  }
}
