/** Instances of a service in virtual time: the real `Takeover` and nodes, on a database in memory. */
import * as Cause from "effect/Cause"
import * as Clock from "effect/Clock"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import { vi } from "vitest"
import { SharedLogUnavailable } from "../../../../src/domain/replication/postgres/Errors.ts"
import * as Seat from "../../../../src/domain/replication/postgres/Seat.ts"
import * as KeystoreLive from "../../../../src/layers/encryption/keys/KeystoreLive.ts"
import * as CsprngNode from "../../../../src/layers/node/CsprngNode.ts"
import * as DatabaseNode from "../../../../src/layers/node/DatabaseNode.ts"
import * as Node from "../../../../src/layers/node/Node.ts"
import { MemoryDatabase } from "../../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedLogMemory from "../../../../src/layers/replication/postgres/SharedLogMemory.ts"
import * as Takeover from "../../../../src/layers/replication/postgres/Takeover.ts"
import { Csprng } from "../../../../src/services/node/Csprng.ts"
import { CacheWatch } from "../../../../src/services/replication/CacheWatch.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { SeatStore } from "../../../../src/services/replication/SeatStore.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { FreeSpace } from "../../../../src/services/storage/FreeSpace.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { Sim } from "../../../simulation/Sim.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { kek } from "../../../support/MemoryNode.ts"
import * as NodeCalls from "../../../support/NodeCalls.ts"
import * as SeatMemory from "./SeatMemory.ts"

export const gibibyte = 2 ** 30

const noAnswer = Effect.fail(
  new SharedLogUnavailable({ log: "log", operation: "ask", cause: "no answer" })
)

const logOn = (database) =>
  Effect.runSync(Effect.provide(SharedLog, SharedLogMemory.layer({ database, log: "log" })))

/** One process. A test may change `isCut`, `freeBytes`, `replica` and `disk` at any time. */
class Instance {
  readonly lines = new LogLines()
  readonly awake = Latch.makeUnsafe(true)
  /** While this latch is closed, a write to the cache hangs, and so do the opening and the closing. */
  readonly disk = Latch.makeUnsafe(true)
  isCut = false
  isFit = false
  /** The free space beside an empty cache. A holder's cache takes one GiB. */
  freeBytes = 10 * gibibyte
  /** If set, the plain reads of the log's entries go there. */
  replica = undefined
  node = undefined
  fiber = undefined
  /** The error with which the process has ended. */
  error = undefined

  readonly stop = Effect.suspend(() =>
    Effect.andThen(Effect.all([this.awake.open, this.disk.open]), Fiber.interrupt(this.fiber))
  )
  readonly kill = Effect.suspend(() => {
    this.isCut = true
    return this.stop
  })
  readonly serves = this.until("serve", () => this.node !== undefined)
  readonly waits = this.until("stand by", () => this.isFit && this.node === undefined)
  readonly ends = Effect.map(
    this.until("end", () => this.error !== undefined),
    () => this.error
  )

  put(key: string, value = "1") {
    return Effect.provideContext(NodeCalls.put(key, value), this.node)
  }

  get(key: string) {
    return Effect.provideContext(NodeCalls.get(key), this.node)
  }

  /** How often the process has taken the seat. */
  get turnCount() {
    return this.lines.of("SeatTaken").length
  }

  get warnings() {
    return this.lines.warnings.map(({ message }) => message).join("\n")
  }

  private until(verb: string, isMet: () => boolean) {
    return Effect.gen({ self: this }, function* () {
      for (let count = 0; !isMet(); count++) {
        if (this.error !== undefined || count === 4_000)
          throw new Error(
            `the instance does not ${verb}: ${JSON.stringify(this.lines.all.slice(-3))}`,
            { cause: this.error }
          )
        yield* Effect.sleep(50)
      }
      return this
    })
  }
}

export class Service {
  readonly database = new MemoryDatabase()
  /** One in this many writes gets no answer, and can arrive up to 15 s late. */
  lateOnceIn = 0
  /** A test can wrap the services of each later instance. */
  wrapSeat = (store, _instance) => store
  wrapLog = (log, _instance) => log
  readonly sim: Sim
  private isConfirming = true
  private lateStatements = []

  constructor(sim: Sim) {
    this.sim = sim
  }

  get head() {
    return this.database.read("log").head
  }

  get seat() {
    return Buffer.from(this.database.read("log").records.get(Seat.recordName) ?? []).toString()
  }

  get notice() {
    return Seat.noticeOf(this.seat)
  }

  /** The options of a start that accepts the recorded loss. */
  get accepting() {
    const { lost } = this.notice
    return { acceptedLoss: lost && `${lost.index}-${lost.term}` }
  }

  /** Returns the function that puts the database back to this moment. */
  backup() {
    const moment = this.database.moment()
    return () => {
      for (const cancel of this.lateStatements.splice(0)) cancel()
      this.database.returnTo(moment)
    }
  }

  /** Commits become visible, but not confirmed. Returns the promotion of the synchronous standby. */
  loseStandby() {
    const restore = this.backup()
    this.isConfirming = false
    return () => {
      restore()
      this.isConfirming = true
    }
  }

  /** Returns the log of a replica that stops replaying now. */
  replica() {
    const database = new MemoryDatabase()
    database.returnTo(this.database.moment())
    return logOn(database)
  }

  readonly holder = (options = {}) => Effect.flatMap(this.start(options), ({ serves }) => serves)
  readonly standby = (options = {}) => Effect.flatMap(this.start(options), ({ waits }) => waits)

  start({
    cache = {},
    kekValue = 7,
    requiresIntactLog = false,
    acceptedLoss = undefined,
    ...fields
  } = {}) {
    const instance = Object.assign(new Instance(), fields)
    const options = {
      acceptedLoss,
      requiresIntactLog,
      cache: { last: undefined, empty: Effect.void, freeBytes: () => instance.freeBytes, ...cache }
    }
    const clock = Object.assign(Object.create(this.sim), {
      sleep: (duration) => Effect.andThen(this.sim.sleep(duration), instance.awake.await)
    })
    return Takeover.run(options, (takeOver) => serve(instance, takeOver, kek(kekValue))).pipe(
      Effect.provide([this.connection(instance), Logger.layer([instance.lines.logger])]),
      Effect.provideService(Clock.Clock, clock),
      Effect.provideService(References.MinimumLogLevel, "Info"),
      Effect.catchCause((cause) =>
        Effect.sync(() => Object.assign(instance, { error: Cause.squash(cause) }))
      ),
      Effect.forkDetach,
      Effect.map((fiber) => Object.assign(instance, { fiber }))
    )
  }

  private connection(instance: Instance) {
    const { database, sim } = this
    const { below } = sim.numbers
    const send = (call) =>
      Effect.flatMap(Effect.sleep(5), () => (instance.isCut ? noAnswer : Effect.runSyncExit(call)))
    const write =
      (method) =>
      (...given) =>
        send(
          Effect.suspend(() => {
            const call = method(...given)
            if (this.lateOnceIn === 0 || below(this.lateOnceIn) > 0) return call
            this.lateStatements.push(sim.after(below(15_000), () => Effect.runSyncExit(call)))
            return below(2) === 0 ? noAnswer : Effect.andThen(Effect.exit(call), noAnswer)
          })
        )
    const commit = (method) =>
      write((...given) =>
        Effect.flatMap(Effect.exit(method(...given)), (exit) =>
          this.isConfirming ? exit : noAnswer
        )
      )
    const log = logOn(database)
    const seat = Effect.runSync(
      Effect.provide(SeatStore, SeatMemory.layer({ database, log: "log" }))
    )
    const ownLog = {
      ...log,
      patienceMillis: 60_000,
      head: send(log.head),
      records: send(log.records),
      read: (options) => send(Effect.suspend(() => (instance.replica ?? log).read(options))),
      outline: (after) => send(Effect.suspend(() => (instance.replica ?? log).outline(after))),
      lead: commit(log.lead),
      confirm: commit(log.confirm),
      append: commit(log.append)
    }
    const ownSeat = {
      read: send(seat.read),
      claim: write(seat.claim),
      keep: write(seat.keep),
      record: commit(seat.record)
    }
    return Layer.merge(
      Layer.succeed(SharedLog, this.wrapLog(ownLog, instance)),
      Layer.succeed(SeatStore, this.wrapSeat(ownSeat, instance))
    )
  }
}

const serve = Effect.fnUntraced(function* (instance: Instance, takeOver, ownKek) {
  const freeBytes = () => instance.freeBytes - gibibyte
  const space = { freeBytes, fileBytes: () => gibibyte, isLow: () => freeBytes() < gibibyte / 4 }
  const clock = yield* Clock.Clock
  let sentAtMillis: number | undefined
  const writeWaitMillis = () => {
    const nowMillis = clock.currentTimeMillisUnsafe()
    sentAtMillis = instance.disk.isOpen() ? undefined : (sentAtMillis ?? nowMillis)
    return nowMillis - (sentAtMillis ?? nowMillis)
  }
  const firstWrite = Effect.andThen(
    CacheWatch.useSync((watch) => watch({ writeWaitMillis })),
    instance.disk.await
  )
  const store = Effect.acquireRelease(
    StateStore.useSync((memory) => ({ ...memory, writeWaitMillis })),
    () => instance.disk.await
  )
  const { node, ousted } = yield* takeOver({
    keystore: Layer.provide(KeystoreLive.layer, [ownKek, CsprngNode.layer]),
    onFit: Effect.sync(() => Object.assign(instance, { isFit: true })),
    node: Layer.merge(
      Layer.succeed(FreeSpace, space),
      Layer.effect(StateStore, Effect.andThen(firstWrite, store))
    ).pipe(
      Layer.provideMerge(DatabaseNode.served({ beginSealed: true })),
      Layer.provide([ownKek, Node.ownEndpoint(Effect.undefined)])
    )
  })
  const engine = Context.get(node, RaftEngine)
  if (engine.halted() === undefined) Object.assign(instance, { node, isFit: true })
  yield* Effect.addFinalizer(() => Effect.sync(() => Object.assign(instance, { node: undefined })))
  return yield* Effect.raceFirst(engine.stopped, ousted)
})

/** Runs a script, and throws its failure. The seed also decides the terms. */
export function simulate(seed: number, script: (service: Service) => Generator) {
  const sim = new Sim(seed, 200)
  const bytes = vi
    .spyOn(Effect.runSync(Effect.provide(Csprng, CsprngNode.layer)), "bytes")
    .mockImplementation((size) => Buffer.alloc(size).map(() => sim.numbers.below(256)))
  try {
    const exit = sim.run(Effect.gen(() => script(new Service(sim))))
    if (Exit.isFailure(exit)) throw Cause.squash(exit.cause)
  } finally {
    bytes.mockRestore()
  }
}
