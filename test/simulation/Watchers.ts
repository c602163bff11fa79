/**
 * Clients that watch all keys of a simulated cluster. Each moves from node to node and resumes where it left
 * off.
 *
 * The history is short, so a watcher that falls behind gets `Compacted`. So does a watcher under which
 * the history goes off.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { Revision } from "../../src/domain/Ids.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as Span from "../../src/domain/store/kv/Span.ts"
import type { ChangeSet } from "../../src/domain/store/watch/Change.ts"
import * as History from "../../src/domain/store/watch/History.ts"
import { Coordinator } from "../../src/services/store/Coordinator.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { Watch, type WatchFailure, type WatchOptions } from "../../src/services/store/Watch.ts"
import { mark } from "./invariants/ChangesTold.ts"
import type { World } from "./World.ts"

/** At the end of a run, a waiting watcher must receive a write within this time. */
const deliveryMillisMax = 2_000
const pauseEveryMillisMax = 400

interface WatchResult {
  readonly sets: ReadonlyArray<ChangeSet>
  readonly refusal: WatchFailure | undefined
  /** True if the stream has ended, as that of a key wait does. */
  readonly hasEnded: boolean
}

/** Watches a node for `options.millis` and returns what it sent, or `undefined` if the call fails. */
export const heardFrom = (
  world: World,
  name: string,
  options: WatchOptions & { readonly millis: number }
): Effect.Effect<WatchResult | undefined> => {
  const wasDamaged = world.disk(name).damageFromNow()
  const watching = Effect.gen(function* () {
    const { changes } = yield* Watch
    const sets: Array<ChangeSet> = []
    // A simulated node has no front that catches up first, so it would take its lag for a restore.
    const stream = changes({ ...options, isResumed: false })
    const all = Stream.runForEach(stream, (set) => Effect.sync(() => sets.push(set)))
    const end = yield* Effect.timeoutOption(Effect.result(all), options.millis)
    const refusal = Option.getOrUndefined(Option.flatMap(end, Result.getFailure))
    return { sets, refusal, hasEnded: Option.exists(end, Result.isSuccess) }
  })
  return Effect.map(world.call(name, watching), (answer) => {
    if (answer === "lost" || Exit.isFailure(answer)) return undefined
    const isEndless = options.isKeyWait === true || !answer.value.hasEnded
    world.findings.expect(isEndless, "watch", () => `${name} ends a watch without a failure`)
    const isDamaged = answer.value.refusal?._tag === "ValueCorrupted"
    world.findings.expect(
      !isDamaged || wasDamaged(),
      "watch",
      () => `${name} cannot read the changes for a watcher`
    )
    return answer.value
  })
}

export class Watchers {
  /** The newest revision that a purge or a grant may have dropped. */
  droppedRevision: () => number = () => -1
  /** The newest revision that a pause of the history may have dropped, or left unrecorded. */
  private pausedRevision = -1
  private readonly world: World
  private readonly bytesKept: number
  private readonly restMillis: number

  constructor(world: World, { bytesKept = 2_048, restMillis = 60 } = {}) {
    this.bytesKept = bytesKept
    this.restMillis = restMillis
    this.world = world
  }

  get all(): ReadonlyArray<Effect.Effect<void>> {
    return [this.keeper, this.watcher, this.watcher]
  }

  /** Checks that every node with a history reports a new write to its watchers. */
  judge(names: ReadonlyArray<string>): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster, findings } = this.world
      const waiting = names.filter((name) => isWatchable(this.world, name))
      if (waiting.length === 0) return
      const from = (name: string) => (cluster.applier(name).revision + 1) as Revision
      const startRevisions = waiting.map(from)
      const watches = yield* Effect.forEach(waiting, (name, at) => {
        const watching = Effect.flatMap(Watch, ({ changes }) =>
          changes({ span: Span.all, from: startRevisions[at]! }).pipe(
            Stream.take(1),
            Stream.runCollect
          )
        )
        return Effect.forkChild(this.world.call(name, watching, deliveryMillisMax))
      })
      yield* this.writeUntilAcknowledged
      for (const [at, fibre] of watches.entries()) {
        const answer = yield* Fiber.join(fibre)
        const isDelivered = answer !== "lost" && Exit.isSuccess(answer)
        const name = waiting[at]!
        // A removed member receives no more entries.
        const hasNone = from(name) === startRevisions[at]
        const isBehindPause = startRevisions[at]! <= this.pausedRevision
        findings.expect(
          isDelivered || hasNone || isBehindPause,
          "watch",
          () => `${name} does not send a write to its watcher`
        )
      }
    })
  }

  private get writeUntilAcknowledged(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const put = Effect.flatMap(KvStore, (store) =>
        store.put(Buffer.from(`${mark}watched`), Buffer.from("value of the end"))
      )
      let isDone = false
      const once = Effect.gen({ self: this }, function* () {
        const name = this.world.cluster.readyLeader()
        const answer = name === undefined ? "lost" : yield* this.world.call(name, put)
        isDone = answer !== "lost" && Exit.isSuccess(answer)
        if (!isDone) yield* Effect.sleep(20)
      })
      yield* Effect.repeat(once, { until: () => isDone })
    })
  }

  /** Enables the history, once the cluster's level supports it. */
  get keeper(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      do yield* Effect.sleep(50)
      while (!this.world.isOver && !(yield* this.keep(this.bytesKept)))
    })
  }

  /** Turns the history off under the watchers, and soon on again, until the run is over. */
  get pauser(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster, findings, sim } = this.world
      while (!this.world.isOver) {
        yield* Effect.sleep(sim.numbers.below(pauseEveryMillisMax))
        if (!cluster.openNames.some((name) => isWatchable(this.world, name))) continue
        this.pausedRevision = Number.POSITIVE_INFINITY
        if (yield* this.keep(0)) findings.reach("historyPaused")
        do yield* Effect.sleep(1 + sim.numbers.below(this.restMillis))
        while (!(yield* this.keep(this.bytesKept)))
        this.pausedRevision = this.newestRevision
      }
    })
  }

  /** Asks the leader to set the history's size. Returns whether that is known to have succeeded. */
  private keep(bytes: number): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      const { cluster } = this.world
      const name = cluster.readyLeader()
      if (name === undefined) return false
      if (cluster.applier(name).members.level < Level.watchesAndLeases) return false
      const keepHistory = Effect.flatMap(Coordinator, (it) => it.keepHistory(bytes))
      const answer = yield* this.world.call(name, keepHistory)
      return answer !== "lost" && Exit.isSuccess(answer)
    })
  }

  private get newestRevision(): number {
    const { cluster } = this.world
    return Math.max(...cluster.openNames.map((open) => cluster.applier(open).revision))
  }

  private get watcher(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster, findings, sim, watch } = this.world
      let next: number | undefined
      while (!this.world.isOver) {
        yield* Effect.sleep(sim.numbers.below(sim.numbers.below(4) === 0 ? 1_000 : this.restMillis))
        const name = this.world.pick(cluster.openNames)
        if (name === undefined || !isWatchable(this.world, name)) continue
        const options = { span: Span.all, marks: true, millis: 30 + sim.numbers.below(200) }
        const from = next as Revision | undefined
        const result = yield* heardFrom(this.world, name, { ...options, from })
        const [first] = result?.sets ?? []
        if (result === undefined) continue
        if (first !== undefined)
          next = watch.told.heard(name, next ?? first.revision + 1, result.sets)
        if (result.sets.some(({ changes }) => changes.length > 0)) findings.reach("changesTold")
        if (result.refusal?._tag !== "Compacted") continue
        findings.reach("Compacted")
        if ((next ?? 0) > Math.max(this.droppedRevision(), this.pausedRevision))
          watch.told.forgotten(next ?? 0, this.newestRevision, this.bytesKept / 2)
        next = result.refusal.oldest
      }
    })
  }
}

/** Returns whether the node keeps a history. Watching any earlier would raise the cluster's level. */
export const isWatchable = ({ cluster }: World, name: string): boolean =>
  History.isKept(cluster.applier(name).history)
