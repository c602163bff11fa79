/** The clients of a simulated cluster: writers with and without a session, and readers. */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { SessionId, SessionSequence } from "../../src/domain/replication/log/Request.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { isDefinite, tagOf } from "./ClusterCalls.ts"
import * as EndedSessions from "./EndedSessions.ts"
import { mark } from "./invariants/ChangesTold.ts"
import { Linearizable } from "./invariants/Linearizable.ts"
import { openSession, SharedKeys } from "./SharedKeys.ts"
import type { World } from "./World.ts"

const attemptsMax = 6

export class Clients {
  private readonly world: World
  private readonly isStale: boolean
  private readonly history: Linearizable
  private readonly shared: SharedKeys

  constructor(world: World, isStale: boolean) {
    this.world = world
    this.isStale = isStale
    this.history = new Linearizable(world.findings, () => world.sim.currentTimeMillisUnsafe())
    this.shared = new SharedKeys(world, this.history)
  }

  /** Reads the shared keys on each node and checks the history. Call it once all nodes have caught up. */
  judge(names: ReadonlyArray<string>): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      let last: number | undefined
      for (const name of names) last = (yield* this.shared.scan(name))?.seen ?? last
      const at = this.world.sim.currentTimeMillisUnsafe()
      for (const revision of this.world.watch.told.marked) {
        const end = { _tag: "Answered", at, answer: { parts: [], taken: revision } } as const
        this.history.note({ client: mark, writes: [], isInSession: false, invokedAt: 0, end })
      }
      this.history.judge(last)
    })
  }

  get all(): ReadonlyArray<Effect.Effect<void>> {
    const writers = [0, 1, 2].map((at) => this.writer(`w${at}`, at > 0))
    if (this.world.program.seed % 4 === 1)
      writers.push(EndedSessions.writer(this.world, this.history))
    return [...writers, this.coldWriter, this.reader, this.reader, ...this.shared.clients]
  }

  /** Waits until more than three further writes and more than three further reads have succeeded. */
  get progress(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { counts } = this.world.watch.reads
      const { acknowledged, reads } = counts
      yield* this.world.until(
        () => counts.acknowledged > acknowledged + 3 && counts.reads > reads + 3,
        "writes and reads that succeed"
      )
    })
  }

  private writer(key: string, hasSession: boolean): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      let session: SessionId | undefined
      let sequence = 0
      while (!this.world.isOver) {
        yield* Effect.sleep(this.world.sim.numbers.below(20))
        if (hasSession && session === undefined) {
          session = yield* openSession(this.world, () => this.leaderOrAnyNode())
          sequence = 0
          continue
        }
        sequence += 1
        const once = session === undefined ? undefined : { sessionId: session, sequence }
        if ((yield* this.write(key, once)) === "sessionLost") session = undefined
      }
    })
  }

  /** Writes one encrypted value and never updates it, so that only a rewrite can change its data key. */
  private get coldWriter(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster } = this.world
      while (!this.world.isOver) {
        yield* Effect.sleep(50)
        const name = cluster.readyLeader()
        const isSealed =
          name !== undefined && cluster.applier(name).sidecar.storageEnvelopeIndex !== 0
        if (isSealed && (yield* this.write("cold", undefined)) === "acknowledged") return
      }
    })
  }

  /** Writes the next value. After an unknown outcome, only a write with a session is retried. */
  private write(key: string, session: SessionSequence | undefined) {
    return Effect.gen({ self: this }, function* () {
      const { findings, sim, watch } = this.world
      const number = watch.reads.next(key)
      const invocation = this.invocationOf(key, number, session !== undefined)
      const value = Buffer.from(`value ${number}`)
      const put = Effect.flatMap(KvStore, (store) =>
        store.put(Buffer.from(key), value, { session })
      )
      let mayBeApplied = false
      for (let attempt = 0; attempt < attemptsMax && !this.world.isOver; attempt++) {
        const name = this.leaderOrAnyNode()
        if (name === undefined) {
          yield* Effect.sleep(20)
          continue
        }
        if (mayBeApplied) findings.reach("sessionRetried")
        const answer = yield* this.world.call(name, put)
        if (answer !== "lost" && Exit.isSuccess(answer)) {
          const { revision } = answer.value
          this.recordAcknowledged(key, number, { name, revision })
          const at = sim.currentTimeMillisUnsafe()
          const end = { _tag: "Answered", at, answer: { parts: [], taken: revision } } as const
          this.history.note({ ...invocation, end })
          return "acknowledged"
        }
        const isOpen = answer === "lost" || !isDefinite(answer.cause)
        mayBeApplied ||= isOpen
        if (session === undefined && isOpen) break
        if (answer !== "lost" && tagOf(answer.cause) === "SessionUnknown") {
          watch.reads.ended(key, number, "open")
          this.history.note({ ...invocation, end: { _tag: "Unknown", reason: "SessionUnknown" } })
          return "sessionLost"
        }
        yield* Effect.sleep(sim.numbers.below(30))
      }
      watch.reads.ended(key, number, mayBeApplied ? "open" : "failed")
      const end = { _tag: mayBeApplied ? "Unknown" : "Refused", reason: "no answer" } as const
      this.history.note({ ...invocation, end })
      return "unanswered"
    })
  }

  private invocationOf(key: string, number: number, isInSession: boolean) {
    const invokedAt = this.world.sim.currentTimeMillisUnsafe()
    const writes = [{ _tag: "Put", key, value: `value ${number}` } as const]
    return { client: key, writes, isInSession, invokedAt }
  }

  private recordAcknowledged(
    key: string,
    number: number,
    { name, revision }: { readonly name: string; readonly revision: number }
  ): void {
    const { watch } = this.world
    const { watched } = this.world.node(name)
    if (watched !== undefined) watch.answered(watched)
    watch.once.seen(key, number, revision)
    watch.reads.ended(key, number, "acknowledged")
    this.world.note(`${key} ${number} ${revision}`)
  }

  private get reader(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      while (!this.world.isOver) {
        yield* Effect.sleep(this.world.sim.numbers.below(15))
        const name = this.world.pick(this.world.cluster.openNames)
        const key = this.world.pick(this.world.watch.reads.keys)
        if (name !== undefined && key !== undefined) yield* this.read(name, key)
      }
    })
  }

  /** Returns true if the node answered the read. */
  read(name: string, key: string): Effect.Effect<boolean> {
    return Effect.gen({ self: this }, function* () {
      const { watch } = this.world
      const reading = watch.reads.begin(key)
      const options = this.isStale ? { stale: true } : undefined
      const get = Effect.flatMap(KvStore, (store) => store.get(Buffer.from(key), options))
      const answer = yield* this.world.call(name, get, 700)
      if (answer === "lost" || Exit.isFailure(answer)) return false
      const entry = answer.value
      const text = entry === undefined ? "value 0" : Buffer.from(entry.value).toString()
      const number = Number(text.split(" ")[1])
      this.world.note(`${key} ${number} at ${name}`)
      if (entry !== undefined) watch.once.seen(key, number, entry.revision)
      watch.reads.end(reading, number, name)
      return true
    })
  }

  private leaderOrAnyNode(): string | undefined {
    const { cluster } = this.world
    return cluster.readyLeader() ?? this.world.pick(cluster.openNames)
  }
}
