/**
 * Clients that compete for one lock in a simulated cluster. Like a program that uses the real client, each
 * retries through elections and fails over to another node. An operator removes their keys meanwhile.
 */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Option from "effect/Option"
import * as Stream from "effect/Stream"
import type { LeaseId, Revision } from "../../src/domain/Ids.ts"
import { LeaderLost, NotLeader } from "../../src/domain/replication/engine/Errors.ts"
import * as FailureMeaning from "../../src/domain/server/api/FailureMeaning.ts"
import type { KeyedValue } from "../../src/domain/store/machine/ValueStore.ts"
import * as LockQueue from "../../src/layers/library/locks/LockQueue.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Leases } from "../../src/services/store/Leases.ts"
import { Watch, type WatchOptions } from "../../src/services/store/Watch.ts"
import type { NodeServices } from "../support/TestCluster.ts"
import { isDefinite, tagOf } from "./ClusterCalls.ts"
import { mark } from "./invariants/ChangesTold.ts"
import { OneHolder } from "./invariants/OneHolder.ts"
import { clockRateMax, drawLeaseId, ttlMillis } from "./LeaseHolders.ts"
import type { Planted } from "./Planted.ts"
import { heardFrom, isWatchable } from "./Watchers.ts"
import type { World } from "./World.ts"

const attemptsMax = 20
const holdMillisMax = 60
const lockName = `${mark}k`
/** The operator removes keys after one of this many rests, on average. */
const removalOnceIn = 5

interface Options {
  readonly restMillis?: number
  readonly lockStore?: Planted["lockStore"]
}

export class LockHolders {
  private readonly world: World
  private readonly restMillis: number
  private readonly lockStore: NonNullable<Planted["lockStore"]>
  private readonly checker: OneHolder

  constructor(world: World, { lockStore = (store) => store, restMillis = 100 }: Options) {
    this.restMillis = restMillis
    this.world = world
    this.lockStore = lockStore
    this.checker = new OneHolder(world.findings, () => world.sim.currentTimeMillisUnsafe())
  }

  get all(): ReadonlyArray<Effect.Effect<void>> {
    return [this.program("a", 3), this.program("b", 1), this.program("c", 1), this.operator]
  }

  /** Up to `callersMax` callers ask at once, so that the lock also passes on within the program. */
  private program(name: string, callersMax: number): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { findings, sim } = this.world
      const line = yield* LockQueue.make({ ttlMillis }, () => drawLeaseId(sim.numbers))
      const caller = line
        .atFront(lockName, "value of a holder", ({ fencing }) =>
          Effect.acquireUseRelease(
            Effect.sync(() => this.checker.takes(fencing)),
            () => Effect.sleep(sim.numbers.below(holdMillisMax)),
            () => Effect.sync(() => this.checker.leaves(fencing))
          )
        )
        .pipe(
          Effect.exit,
          Effect.map((exit) => findings.reach(Exit.isSuccess(exit) ? "lockTaken" : "lockNotTaken"))
        )
      while (!this.world.isOver) {
        if (!(yield* this.rest)) continue
        const count = 1 + sim.numbers.below(callersMax)
        yield* Effect.replicateEffect(caller, count, { concurrency: "unbounded" })
      }
    }).pipe(
      Effect.scoped,
      Effect.provideService(KvStore, this.lockStore(this.observedStore(name))),
      Effect.provideService(Leases, this.leases),
      Effect.provideService(Watch, this.watchOf(name))
    )
  }

  /** Now and then deletes all keys of the line, or revokes the lease of the last waiter. */
  private get operator(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { numbers } = this.world.sim
      const remove = Effect.flatMap(
        LockQueue.lineOf(this.store, lockName, false),
        ({ entries }) => {
          const leaseId = entries.at(-1)?.lease
          if (!leaseId) return Effect.void
          return numbers.below(2) === 0 ? this.deleteKeys(entries) : this.revoke(leaseId)
        }
      )
      while (!this.world.isOver) {
        if ((yield* this.rest) && numbers.below(removalOnceIn) === 0) yield* Effect.ignore(remove)
      }
    })
  }

  private deleteKeys(entries: ReadonlyArray<KeyedValue>): Effect.Effect<void, unknown> {
    const answer = this.checker.removes(({ fencing }) =>
      entries.some(({ revision }) => revision === fencing)
    )
    // A program reuses its keys. The compares spare a later place, of which the checker would not know.
    const deletion = this.store.txn({
      compares: entries.map(({ key, revision }) => ({
        _tag: "Revision",
        key,
        operator: "equal",
        revision
      })),
      onSuccess: entries.map(({ key }) => ({ _tag: "Delete", key })),
      onFailure: []
    })
    return Effect.map(deletion, ({ succeeded }) => {
      answer(succeeded)
      if (succeeded) this.world.findings.reach("lockKeysDeleted")
    })
  }

  private revoke(leaseId: LeaseId): Effect.Effect<void, unknown> {
    const answer = this.checker.removes((place) => place.leaseId === leaseId)
    return Effect.map(this.leases.revoke(leaseId), ({ wasThere }) => {
      answer(wasThere)
      if (wasThere) this.world.findings.reach("lockLeaseRevoked")
    })
  }

  /** Pauses, and then returns whether the cluster can serve locks. */
  private get rest(): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      yield* Effect.sleep(this.world.sim.numbers.below(this.restMillis))
      const leader = this.world.cluster.readyLeader()
      return leader !== undefined && isWatchable(this.world, leader)
    })
  }

  /** Shows the checker the answers that this program gets. */
  private observedStore(program: string): KvStore["Service"] {
    const { checker, store } = this
    const noting =
      <A>(note: (answer: A) => void) =>
      (answer: A) => {
        note(answer)
        return answer
      }
    return {
      ...store,
      put: (key, value, options) =>
        Effect.map(
          store.put(key, value, options),
          noting(({ revision }) =>
            checker.joins({ program, fencing: revision, leaseId: options?.lease })
          )
        ),
      delete: (key) =>
        Effect.map(
          store.delete(key),
          noting(({ deleted }) => deleted || checker.findsNoKey(program))
        ),
      get: (key) =>
        Effect.map(
          store.get(key),
          noting((entry) => checker.reads(program, entry ? [entry] : []))
        ),
      range: (options) =>
        Effect.map(
          store.range(options),
          noting(({ entries }) => checker.reads(program, entries))
        )
    }
  }

  private get store(): KvStore["Service"] {
    const send = <A, E>(call: (store: KvStore["Service"]) => Effect.Effect<A, E>) =>
      this.callWithRetries(Effect.flatMap(KvStore, call)) as Effect.Effect<A, E>
    return KvStore.of({
      put: (...args) => send((store) => store.put(...args)),
      delete: (...args) => send((store) => store.delete(...args)),
      get: (key) => send((store) => store.get(key)),
      range: (options) => send((store) => store.range(options)),
      txn: (...args) => send((store) => store.txn(...args)),
      openSession: (...args) => send((store) => store.openSession(...args)),
      closeSession: (...args) => send((store) => store.closeSession(...args))
    })
  }

  /** Locks assume that clocks run at the same rate. Simulated clocks drift, so leases get a longer TTL. */
  private get leases(): Leases["Service"] {
    const send = <A, E>(call: (leases: Leases["Service"]) => Effect.Effect<A, E>) =>
      this.callWithRetries(Effect.flatMap(Leases, call)) as Effect.Effect<A, E>
    return Leases.of({
      grant: ({ leaseId, ttlMillis: own }) =>
        send((leases) => leases.grant({ leaseId, ttlMillis: Math.ceil(own * clockRateMax) })),
      keepAlive: (leaseId) => send((leases) => leases.keepAlive(leaseId)),
      revoke: (leaseId) => send((leases) => leases.revoke(leaseId)),
      list: send((leases) => leases.list)
    })
  }

  /** Program `c` opens ordinary watches, as a client of 1.8.0 does. */
  private watchOf(program: string): Watch["Service"] {
    const next = (options: WatchOptions, from: Revision | undefined) =>
      Effect.gen({ self: this }, function* () {
        const { cluster } = this.world
        const name = this.world.pick(cluster.openNames)
        if (name === undefined || !isWatchable(this.world, name)) {
          yield* Effect.sleep(20)
          return [[], Option.some(from)] as const
        }
        const isKeyWait = options.isKeyWait === true && program !== "c"
        const request = { ...options, from, isKeyWait, marks: true, millis: 200 }
        const result = yield* heardFrom(this.world, name, request)
        if (result?.refusal?._tag === "Compacted") return yield* result.refusal
        // A halted node fails immediately, so wait before the next attempt.
        if (result === undefined || result.refusal !== undefined) yield* Effect.sleep(20)
        const last = result?.sets.at(-1)
        const then = last === undefined ? from : ((last.revision + 1) as Revision)
        return [result?.sets ?? [], result?.hasEnded ? Option.none() : Option.some(then)] as const
      })
    return Watch.of({
      changes: (options) => Stream.paginate(options.from, (from) => next(options, from)),
      keep: () => Effect.die("this node keeps no history")
    })
  }

  /** Calls the leader. Retries only after transient failures that cannot have been applied. */
  private callWithRetries<A, E>(
    effect: Effect.Effect<A, E, NodeServices>
  ): Effect.Effect<A, unknown> {
    return Effect.gen({ self: this }, function* () {
      for (let attempt = 0; attempt < attemptsMax; attempt++) {
        const name = this.world.cluster.readyLeader()
        const answer = name === undefined ? undefined : yield* this.world.call(name, effect)
        if (answer === "lost") return yield* new LeaderLost({ leader: 0, cause: "no answer" })
        if (answer !== undefined) {
          if (Exit.isSuccess(answer)) return answer.value
          const isTransient = FailureMeaning.isTemporary({ _tag: tagOf(answer.cause) })
          if (!isTransient || !isDefinite(answer.cause)) {
            return yield* Effect.fail(Cause.squash(answer.cause))
          }
        }
        yield* Effect.sleep(20)
      }
      return yield* new NotLeader({ leader: undefined })
    })
  }
}
