/**
 * The programs that use a cluster with slow disks: a writer, a reader, a watcher and the holder of a lock.
 * Each has a client of its own, so that it must leave a hung member by itself.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../src/domain/Ids.ts"
import * as Failure from "../../../src/domain/server/api/Failure.ts"
import type { ChangeSet } from "../../../src/domain/store/watch/Change.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import { defaults } from "../../../src/layers/node/NodeConfigLive.ts"
import { Locks } from "../../../src/services/library/Locks.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { hasFastMajority } from "./Round.ts"
import { clientAt, type Limit, type Scene, servedInTime, until } from "./Scene.ts"

const pauseMillis = 500
/** A reader must move before its member's time-out would move it. */
const readLimit: Limit = {
  invariant: "stalled",
  millis: defaults.readTimeoutMillis - 2_000,
  commitCount: 16
}
/** A write that a hung member has accepted can wait for the whole time-out. */
const writeLimit: Limit = {
  ...readLimit,
  millis: defaults.proposalTimeoutMillis + readLimit.millis
}
const prefix = "key of "
const together = { concurrency: "unbounded" } as const

export class Programs {
  private readonly scene: Scene
  /** The writes that each watcher has received, by the watcher's first member. */
  private readonly delivered = new Map<string, Set<string>>()

  constructor(scene: Scene) {
    this.scene = scene
  }

  /** Runs the four programs at each of these members, until the run is over. */
  run(members: ReadonlyArray<string>) {
    const { scene } = this
    const isOver = () => scene.world.isOver
    const atEach = <E, R>(program: (member: string) => Effect.Effect<unknown, E, R>) =>
      Effect.forEach(
        members,
        (member) => Effect.provide(program(member), clientAt(scene, member)),
        together
      )
    const repeat = <R>(call: Effect.Effect<unknown, never, R>) =>
      Effect.repeat(Effect.delay(call, pauseMillis), { until: isOver })
    const callers = [
      atEach((member) => repeat(this.write(member))),
      atEach((member) => Effect.andThen(repeat(this.read(member)), this.read(member))),
      atEach((member) => this.hold(member, until(isOver)))
    ]
    return Effect.raceFirst(
      Effect.all(callers, together),
      atEach((member) => this.watch(member))
    )
  }

  /** Puts numbers until one is acknowledged, and then waits for the watchers. */
  private write(member: string) {
    const { scene } = this
    const { reads } = scene.world.watch
    const key = prefix + member
    const put = Effect.gen(function* () {
      const number = reads.next(key)
      const result = yield* Effect.result(Kv.put(key, `value ${number}`))
      if (Result.isSuccess(result)) reads.ended(key, number, "acknowledged")
      else if (!Failure.isOpen(result.failure)) reads.ended(key, number, "failed")
      return yield* Effect.as(Effect.fromResult(result), `${key}: value ${number}`)
    })
    return Effect.flatMap(
      servedInTime(scene, member, "a put", writeLimit, untilDone(put)),
      (write) =>
        Effect.forEach(
          this.delivered,
          ([watcher, writes]) =>
            servedInTime(
              scene,
              watcher,
              "a change for the watch",
              readLimit,
              until(() => writes.has(write))
            ),
          together
        )
    )
  }

  private read(member: string) {
    const { reads } = this.scene.world.watch
    const key = prefix + member
    const get = Effect.gen(function* () {
      const reading = reads.begin(key)
      const text = (yield* Kv.getText(key)) ?? "value 0"
      reads.end(reading, Number(text.split(" ")[1]), member)
    })
    return servedInTime(this.scene, member, "a get", readLimit, untilDone(get))
  }

  /** After an outage that outlasts its client's deadline, the watcher resumes the watch itself. */
  private watch(member: string) {
    const span = { _tag: "Prefix", prefix: Buffer.from(prefix) } as const
    const writes = new Set<string>()
    let from: Revision | undefined
    const receive = ({ changes, revision }: ChangeSet) => {
      this.delivered.set(member, writes)
      from = (revision + 1) as Revision
      for (const change of changes)
        if (change._tag === "Put")
          writes.add(`${Buffer.from(change.key)}: ${Buffer.from(change.value)}`)
    }
    const watching = Watch.use(({ changes }) =>
      Stream.runForEach(changes({ span, from, marks: true }), (set) =>
        Effect.sync(() => receive(set))
      )
    )
    return untilDone(
      Effect.tapError(watching, (error) =>
        this.needsOutage("stalled", `the watch at ${member} fails: ${error}`)
      )
    )
  }

  private hold(member: string, work: Effect.Effect<void>) {
    return Locks.use(({ withLock }) => withLock(`lock of ${member}`, () => work)).pipe(
      Effect.catch((error) => this.needsOutage("lock", `the holder at ${member} fails: ${error}`))
    )
  }

  /** Reports a failure that only the lack of a fast majority excuses. */
  private needsOutage(invariant: string, text: string): Effect.Effect<void> {
    const { round, world } = this.scene
    return Effect.sync(
      () => void world.findings.expect(!hasFastMajority(round), invariant, () => text)
    )
  }
}

const untilDone = <A, E, R>(call: Effect.Effect<A, E, R>) =>
  Effect.eventually(Effect.tapError(call, () => Effect.sleep(100)))
