/** SPEC §18: what a scrub waits for, when it gives up, and which members it covers. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as TestClock from "effect/testing/TestClock"
import { ScrubHeldUp, ScrubNotDone } from "../../../src/domain/encryption/scrub/Errors.ts"
import type { LogIndex, NodeName } from "../../../src/domain/Ids.ts"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import { ConnectionLost } from "../../../src/domain/server/api/Errors.ts"
import * as RollingScrub from "../../../src/layers/procedures/RollingScrub.ts"
import * as ScrubWait from "../../../src/layers/procedures/ScrubWait.ts"
import { answering } from "../../support/Answering.ts"

const [n1, n2] = ["n1", "n2"] as [NodeName, NodeName]
const cutoverIndex = 5 as LogIndex
const planOf = (count: number) =>
  Effect.succeed({
    cutoverIndex,
    members: Array.from({ length: count }, (_, at) => ({ id: at + 1, nodeName: `n${at + 1}` }))
  })
const scrubbed = Effect.succeed({ wasClean: false, stays: [] })
const heldUp = (reason: ScrubHeldUp["nodes"][number]["reason"]) =>
  Effect.fail(new ScrubHeldUp({ cutoverIndex, nodes: [{ nodeName: n2, reason }] }))

/** The cluster's answers, by the number of seconds since the scrub began. */
interface Script {
  readonly options?: RollingScrub.Options
  readonly run?: typeof RollingScrub.run
  /** How many scrubs the one client runs. */
  readonly times?: number
  readonly plan?: (seconds: number) => Effect.Effect<unknown, unknown>
  readonly member?: (seconds: number) => Effect.Effect<unknown, unknown>
  readonly status?: (seconds: number) => object
}

const scrubWith = Effect.fnUntraced(function* (script: Script) {
  const { member = () => scrubbed, plan = () => planOf(1), status = () => ({}) } = script
  const { run = RollingScrub.run, times = 1 } = script
  let seconds = 0
  const statusOf = (nodeName: NodeName) => ({ nodeName, leader: 1, ...status(seconds) })
  const client = answering({
    ScrubPlan: Effect.suspend(() => plan(seconds)),
    ScrubMember: Effect.suspend(() => member(seconds)),
    AdminStatus: Effect.sync(() => statusOf(n1)),
    StatusSurvey: Effect.sync(() => [statusOf(n2)])
  })
  const waits: Array<string> = []
  const scrub = run(client, script.options ?? { again: false }, (event) =>
    Effect.sync(() => {
      if (event._tag === "ScrubWaiting") waits.push([event.waitsFor, ...event.nodeNames].join(" "))
      if (event._tag === "ScrubWaiting" && event.fallingBehind) waits.push(ScrubWait.textOf(event))
      if (event._tag === "ScrubResumed") waits.push("resumed")
    })
  )
  const fiber = yield* Effect.forkChild(Effect.result(Effect.repeat(scrub, { times: times - 1 })))
  for (; fiber.pollUnsafe() === undefined; seconds++) yield* TestClock.adjust(1_000)
  return { result: yield* Fiber.join(fiber), waits }
})

describe("a rolling scrub, which rewrites the files of one member after another", () => {
  it.effect.each(["lastIndex", "snapshotReceivedBytes"])(
    "waits for a lagging member for as long as this field of the member's status grows: %s",
    (field) =>
      Effect.gen(function* () {
        const plan = (seconds: number) => (seconds < 200 ? heldUp("lagging") : planOf(2))
        expect(
          yield* scrubWith({ plan, status: (seconds) => ({ [field]: seconds }) })
        ).toMatchObject({
          result: { _tag: "Success" },
          waits: ["catchUp n2"]
        })
        expect(yield* scrubWith({ plan })).toMatchObject({
          result: { failure: { _tag: "ScrubHeldUp" } }
        })
      })
  )

  it.effect(
    "says that the writers must slow down, for as long as the lag of an awaited member grows",
    () =>
      Effect.gen(function* () {
        const plan = (seconds: number) => (seconds < 30 ? heldUp("lagging") : planOf(2))
        const status = (seconds: number) =>
          seconds >= 10 && seconds < 20 ? { fallingBehind: [n2] } : {}
        const advice = expect.stringMatching(/the lag of n2 grows.*slow down the writers/)
        expect(yield* scrubWith({ plan, status })).toMatchObject({
          result: { _tag: "Success" },
          waits: ["catchUp n2", "catchUp n2", advice, "catchUp n2"]
        })
      })
  )

  it.effect("fails with ScrubHeldUp if a lagging member makes progress but never catches up", () =>
    Effect.gen(function* () {
      const status = (lastIndex: number) => ({ lastIndex })
      const { result } = yield* scrubWith({ plan: () => heldUp("lagging"), status })
      expect(result).toMatchObject({ failure: { _tag: "ScrubHeldUp" } })
    })
  )

  it.effect("waits for a member that restarts, but fails if a member stays down", () =>
    Effect.gen(function* () {
      const plan = (seconds: number) => (seconds < 55 ? heldUp("silent") : planOf(2))
      const waits = ["answer n2"]
      expect(yield* scrubWith({ plan })).toMatchObject({ result: { _tag: "Success" }, waits })
      const result = { failure: { _tag: "ScrubHeldUp" } }
      expect(yield* scrubWith({ plan: () => heldUp("silent") })).toMatchObject({ result, waits })
    })
  )

  it.effect("reports that it waits for a quorum while there is no leader, and then succeeds", () =>
    Effect.gen(function* () {
      const plan = (seconds: number) =>
        seconds < 5 ? Effect.fail(new NotLeader({ leader: undefined })) : planOf(1)
      expect(yield* scrubWith({ plan })).toMatchObject({
        result: { _tag: "Success" },
        waits: ["quorum"]
      })
    })
  )

  it.effect(
    "waits for a scrub that is already running while that scrub makes progress, and fails if it stalls",
    () =>
      Effect.gen(function* () {
        const busy = Effect.fail(
          new ScrubNotDone({ nodeName: n1, reason: "inProgress", runsOn: n2 })
        )
        const member = (seconds: number) => (seconds < 200 ? busy : scrubbed)
        const status = (seenCount: number) => ({ scrub: { seenCount } })
        expect(yield* scrubWith({ member, status })).toMatchObject({
          result: { _tag: "Success" },
          waits: ["otherScrub n2"]
        })
        const catchingUp = (appliedIndex: number) => ({ appliedIndex, scrubWaitsFor: "catchUp" })
        expect((yield* scrubWith({ member, status: catchingUp })).result._tag).toBe("Success")
        expect((yield* scrubWith({ member })).result).toMatchObject({ failure: { runsOn: n2 } })
      })
  )

  const busy = (runsOn?: NodeName) =>
    Effect.fail(new ScrubNotDone({ nodeName: n1, reason: "inProgress", ...(runsOn && { runsOn }) }))
  const silent = new ScrubHeldUp({ cutoverIndex, nodes: [{ nodeName: n1, reason: "silent" }] })

  it.effect.each([
    ["its own connection", new ConnectionLost({ endpoint: "n1", cause: "reset" }), []],
    ["the connection of the member that forwards", silent, ["answer n1"]]
  ] as const)(
    "does not take its earlier request for another scrub, after losing %s",
    ([, loss, first]) =>
      Effect.gen(function* () {
        const member = (seconds: number) =>
          seconds < 2
            ? Effect.fail(loss)
            : seconds < 9
              ? busy()
              : seconds < 19
                ? busy(n2)
                : scrubbed
        expect(yield* scrubWith({ member })).toMatchObject({
          result: { _tag: "Success" },
          waits: [...first, "earlierRequest n1", "otherScrub n2"]
        })
        const stalled = (seconds: number) => (seconds < 2 ? Effect.fail(loss) : busy())
        const { result } = yield* scrubWith({ member: stalled })
        expect(result).toMatchObject({
          failure: { message: expect.not.stringContaining("another") }
        })
      })
  )

  it.effect(
    "remembers an unanswered request across the scrubs of one command, until an answer",
    () =>
      Effect.gen(function* () {
        const answers = [Effect.fail(silent), busy(), scrubbed, busy(), scrubbed]
        const member = () => answers.shift()!
        const { waits } = yield* scrubWith({
          member,
          run: RollingScrub.runWhileAllAnswer,
          times: 3
        })
        expect(waits).toEqual(["earlierRequest n1", "otherScrub n1"])
      })
  )

  it.effect(
    "reports once each thing that a member waits for: a quorum, catching up or open readers",
    () =>
      Effect.gen(function* () {
        const phases = [
          { scrubWaitsFor: "catchUp", leader: undefined },
          { scrubWaitsFor: "catchUp" },
          { scrub: { seenCount: 1 } },
          { scrubWaitsFor: "readers" }
        ]
        const { waits } = yield* scrubWith({
          member: () => Effect.delay(scrubbed, 20_000),
          status: (seconds) => phases[Math.floor(seconds / 5)] ?? {}
        })
        expect(waits).toEqual(["quorum", "catchUp n1", "resumed", "readers n1"])
      })
  )

  it.effect(
    "also scrubs a member that joins while it runs, but fails if new members keep joining",
    () =>
      Effect.gen(function* () {
        let count = 0
        const { result } = yield* scrubWith({ plan: () => planOf(Math.min(++count, 2)) })
        expect(result).toMatchObject({ success: { members: [{ nodeName: n1 }, { nodeName: n2 }] } })
        const endless = yield* scrubWith({ plan: () => planOf(++count) })
        expect(endless.result).toMatchObject({ failure: { _tag: "ScrubHeldUp" } })
      })
  )
})
