/** The instances of a service replace each other, and stop only for a real loss (SPEC §25). */
import { globSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import { describe, expect, onTestFinished, it as test } from "vitest"
import * as Cache from "../../../../src/layers/command/serve/Cache.ts"
import { AppliedState } from "../../../../src/services/replication/AppliedState.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { gibibyte, simulate } from "./SimulatedService.ts"

const it = (title: string, script: Parameters<typeof simulate>[1]) =>
  test(title, () => simulate(1, script))

const intact = { requiresIntactLog: true }
const pass = (seconds: number) => Effect.sleep(seconds * 1_000)

function* expectLoss(instance, record: string) {
  expect(yield* instance.ends).toMatchObject({ _tag: "WritesLost", record })
}

/** Writes so much that the next holder's first entries do not reach the same index. */
const putMany = (holder) => Effect.forEach("abcdefgh", (key) => holder.put(key))

/** Leaves a recorded loss, and no instance. Returns the log as it was before the loss. */
function* recordedLoss(service) {
  const holder = yield* service.holder()
  const restore = service.backup()
  yield* putMany(holder)
  const complete = service.database.read("log")
  restore()
  yield* expectLoss(holder, "stored")
  return complete
}

describe("the seat of a service", () => {
  it("goes to one of the instances that claim it together", function* (service) {
    const instances = yield* Effect.all([service.start(), service.start(), service.start()])
    yield* pass(15)
    expect(instances.map(({ turnCount }) => turnCount).toSorted()).toEqual([0, 0, 1])
  })

  it("is freed by a stop, and lapses after a kill", function* (service) {
    const first = yield* service.holder()
    yield* first.put("a")
    yield* first.stop
    const second = yield* service.holder()
    expect(second.lines.events).not.toContain("StandingBy")
    yield* second.kill
    const third = yield* service.holder()
    expect(third.lines.events).toContain("StandingBy")
    expect(yield* third.get("a")).toBe("1")
  })

  it("is taken again by its holder after a long outage, and after a fence", function* (service) {
    const { database } = service
    const holder = yield* service.holder()
    yield* holder.put("a")
    database.fallSilent()
    yield* holder.waits
    database.answerAgain()
    yield* holder.serves
    const lead = { term: service.head.lead.term + 1, leader: "program" }
    database.write("log", { ...database.read("log"), head: { ...service.head, lead } })
    yield* holder.waits
    expect(service.seat).not.toContain("free-")
    yield* holder.serves
    expect(yield* holder.get("a")).toBe("1")
  })
})

describe("the cache of a standby", () => {
  const filled = (last) => {
    const directory = mkdtempSync(join(tmpdir(), "sealog-cache-"))
    onTestFinished(() => rmSync(directory, { recursive: true }))
    mkdirSync(join(directory, "database-cache/log"), { recursive: true })
    writeFileSync(join(directory, "database-cache/log/data.mdb"), "plaintext")
    return {
      cache: Cache.of(directory, { cached: { last } }),
      files: () => globSync("**/*.mdb", { cwd: directory })
    }
  }

  it("is deleted, under every name", function* (service) {
    yield* service.holder()
    const { cache, files } = filled(service.head.last)
    yield* service.standby({ cache })
    expect(files()).toEqual([])
  })

  it("stays if it has lost writes, and its start records nothing", function* (service) {
    const { head } = yield* recordedLoss(service)
    const { cache, files } = filled({ ...head.last, term: 2 ** 40 })
    const accepting = yield* service.holder(service.accepting)
    yield* expectLoss(yield* service.start({ cache }), "skipped")
    yield* accepting.stop
    yield* expectLoss(yield* service.start({ cache }), "skipped")
    expect(files()).toHaveLength(1)
    yield* service.holder(intact)
  })
})

describe("no loss is reported", () => {
  for (const fate of ["dies", "lives"]) {
    it(`for a visible write that was never acknowledged, if its holder ${fate}`, function* (service) {
      const [first, second] = [yield* service.holder(), yield* service.standby(intact)]
      yield* first.put("a")
      const { last } = service.head
      const promote = service.loseStandby()
      yield* Effect.forkDetach(Effect.ignore(first.put("b")))
      yield* pass(5)
      expect(service.head.last.index).toBeGreaterThan(last.index)
      if (fate === "dies") yield* first.kill
      promote()
      yield* pass(15)
      expect(second.error).toBeUndefined()
      expect(yield* (fate === "dies" ? second : first).get("a")).toBe("1")
    })
  }

  it("if a replica that lags answers a standby, a cache's check or a new holder", function* (service) {
    const first = yield* service.holder()
    const replica = service.replica()
    yield* first.put("a")
    const second = yield* service.standby({ replica, cache: { last: service.head.last } })
    yield* first.stop
    yield* pass(5)
    second.replica = undefined
    yield* second.serves
    expect(second.turnCount).toBe(1)
    expect(yield* second.get("a")).toBe("1")
  })

  it("if the database loses only the lead of a new holder", function* (service) {
    yield* (yield* service.holder()).stop
    const restores = [service.backup()]
    service.wrapLog = (log) => ({
      ...log,
      records: Effect.tap(log.records, () =>
        Effect.sync(() => service.database.read("log").commits === 0 && restores.pop()?.())
      )
    })
    expect((yield* service.holder(intact)).turnCount).toBe(2)
  })
})

describe("a loss is recorded", () => {
  it("by a holder, even if the restored seat names an earlier holder", function* (service) {
    const first = yield* service.holder()
    const restore = service.backup()
    yield* first.stop
    const second = yield* service.holder()
    yield* second.put("a")
    const { last } = service.head
    restore()
    const fresh = yield* service.start(intact)
    yield* expectLoss(second, "stored")
    expect(service.notice.lost).toEqual(last)
    expect((yield* fresh.ends)._tag).toBe("WritesLost")
    expect(fresh.turnCount).toBe(0)
  })

  it("by a standby whose holder died with the database, even if a stop comes meanwhile", function* (service) {
    const first = yield* service.holder()
    const restore = service.backup()
    yield* first.put("a")
    const second = yield* service.standby()
    yield* first.kill
    restore()
    yield* pass(1)
    expect(service.notice.lost).toBeUndefined()
    yield* second.stop
    yield* expectLoss(yield* service.start(intact), "skipped")
  })

  it("with the newest lost entry, although a standby knows only an older one", function* (service) {
    const first = yield* service.holder()
    const restore = service.backup()
    yield* first.put("a")
    const second = yield* service.standby()
    yield* second.awake.close
    yield* first.put("b")
    const { last } = service.head
    restore()
    yield* expectLoss(first, "stored")
    yield* second.awake.open
    yield* expectLoss(second, "stored")
    expect(service.notice).toEqual({ last, lost: last })
  })
})

describe("a loss is not recorded", () => {
  /** The lost holder's term is so high that the log alone does not show the later acceptance. */
  function* frozenThroughAcceptance(service) {
    yield* (yield* service.holder()).stop
    const restore = service.backup()
    const head = { ...service.head, lead: { term: 2 ** 30, leader: "program" } }
    service.database.write("log", { ...service.database.read("log"), head })
    const first = yield* service.holder()
    yield* putMany(first)
    const frozen = yield* service.standby()
    yield* frozen.awake.close
    restore()
    yield* expectLoss(first, "stored")
    return { frozen, accepting: yield* service.holder(service.accepting) }
  }

  it("by a frozen standby that wakes beside the holder that has accepted it", function* (service) {
    const { accepting, frozen } = yield* frozenThroughAcceptance(service)
    yield* frozen.awake.open
    yield* expectLoss(frozen, "superseded")
    yield* service.standby(intact)
    expect(accepting.lines.events).not.toContain("SeatLost")
  })

  it("in a free seat, once the log has gone past the lost entry", function* (service) {
    const { accepting, frozen } = yield* frozenThroughAcceptance(service)
    yield* Effect.all([putMany(accepting), putMany(accepting), accepting.stop, frozen.awake.open])
    yield* expectLoss(frozen, "superseded")
    yield* service.holder(intact)
  })

  it("if the database confirms no commit, and the instance says so", function* (service) {
    service.wrapSeat = (store) => ({
      ...store,
      record: (change) =>
        Effect.andThen(
          Effect.sync(() => service.loseStandby()),
          store.record(change)
        )
    })
    const holder = yield* service.holder()
    const restore = service.backup()
    yield* holder.put("a")
    restore()
    yield* expectLoss(holder, "unconfirmed")
    expect(holder.error.message).toContain("cannot record the loss")
  })
})

describe("a recorded loss", () => {
  it("stops every start until a start that names it has opened the log", function* (service) {
    yield* recordedLoss(service)
    const before = service.database.read("log")
    const { acceptedLoss } = service.accepting
    for (const options of [{}, intact, { acceptedLoss: `${service.notice.lost.index}` }]) {
      const error = yield* (yield* service.start(options)).ends
      expect(error).toMatchObject({ _tag: "WritesLost", record: "skipped", entry: acceptedLoss })
    }
    expect(service.database.read("log")).toBe(before)

    const wrong = yield* service.start({ acceptedLoss, kekValue: 8 })
    expect((yield* wrong.ends).message).toContain("KEK")
    yield* expectLoss(yield* service.start(), "skipped")

    service.wrapLog = (log) => ({ ...log, lead: () => Effect.never })
    const killed = yield* service.start({ acceptedLoss })
    yield* Effect.andThen(pass(0.5), killed.kill)
    expect(killed.turnCount).toBe(1)
    service.wrapLog = (log) => log
    yield* expectLoss(yield* service.start(), "skipped")

    const accepting = yield* service.holder({ ...intact, acceptedLoss })
    expect(accepting.warnings).toContain("accepts the loss")
    yield* accepting.kill
    expect((yield* service.holder()).warnings).toBe("")
  })

  it("stops nothing once the complete log is back, even if the record has stayed", function* (service) {
    const complete = yield* recordedLoss(service)
    const records = new Map(complete.records).set("seat", Buffer.from(service.seat))
    service.database.write("log", { ...complete, records })
    expect(yield* (yield* service.holder()).get("h")).toBe("1")
    expect(service.notice.lost).toBeUndefined()
  })

  it("is accepted by two starts together, which accept no later loss", function* (service) {
    yield* recordedLoss(service)
    const both = yield* Effect.all([
      service.start(service.accepting),
      service.start(service.accepting)
    ])
    yield* pass(3)
    expect(both.map(({ isFit }) => isFit)).toEqual([true, true])
    const restore = service.backup()
    yield* both.find(({ node }) => node !== undefined).put("z")
    restore()
    for (const instance of both) yield* expectLoss(instance, "stored")
  })

  it("is not accepted by the name of an earlier loss at the same index", function* (service) {
    yield* (yield* service.holder()).stop
    const restore = service.backup()
    const loseEntry30 = function* (options) {
      const holder = yield* service.holder(options)
      while (service.head.last.index < 30) yield* holder.put("a")
      restore()
      yield* expectLoss(holder, "stored")
      expect(service.notice.lost.index).toBe(30)
      expect(holder.error.entry).toBe(service.accepting.acceptedLoss)
    }
    yield* loseEntry30({})
    const first = service.accepting
    yield* loseEntry30(first)
    yield* expectLoss(yield* service.start(first), "skipped")
  })

  it("is not accepted by an earlier name if the database returns to that earlier record", function* (service) {
    yield* recordedLoss(service)
    const [first, restore] = [service.accepting, service.backup()]
    const holder = yield* service.holder(first)
    yield* holder.put("a")
    restore()
    yield* expectLoss(holder, "stored")
    yield* expectLoss(yield* service.start(first), "skipped")
  })

  it("raises the revision once, before the accepting holder serves", function* (service) {
    yield* recordedLoss(service)
    const { accepting } = service
    const revisionOf = ({ node }) => Context.get(node, AppliedState).revision
    const holder = yield* service.holder(accepting)
    const raised = revisionOf(holder)
    expect(raised).toBeGreaterThanOrEqual(1e9)
    yield* holder.stop
    expect(revisionOf(yield* service.holder(accepting))).toBe(raised)
  })
})

describe("an instance that requires an intact log", () => {
  it("refuses a missing log, and writes nothing", function* (service) {
    expect((yield* (yield* service.start(intact)).ends)._tag).toBe("SharedLogMissing")
    expect(service.database.version).toBe(0)
  })
})

describe("an instance that requires no intact log", () => {
  it("warns when it creates the log, and only then", function* (service) {
    const first = yield* service.holder()
    expect(first.warnings).toContain("creates an empty log")
    yield* first.kill
    expect((yield* service.holder()).warnings).toBe("")
  })
})

const harms = {
  full: (instance) => Object.assign(instance, { freeBytes: 1.1 * gibibyte }),
  damaged: ({ node }) => Context.get(node, DamageMark).set("apply")
}

describe.each(Object.entries(harms))("a holder whose cache is %s", (kind, harm) => {
  it("serves on, alone or beside unfit standbys, and gives way to a fit one", function* (service) {
    const holder = yield* service.holder()
    yield* holder.put("a")
    const { lead } = service.head
    harm(holder)
    yield* service.standby({ freeBytes: 1.2 * gibibyte })
    expect(yield* (yield* service.start({ kekValue: 8 })).ends).toMatchObject({
      reason: "wrongKek"
    })
    yield* pass(15)
    expect(yield* holder.get("a")).toBe("1")
    expect(service.head.lead).toEqual(lead)

    const fit = yield* service.holder()
    expect(holder.lines.of("SeatLost")).toMatchObject([{ reason: expect.stringContaining(kind) }])
    expect(holder.lines.events).not.toContain("Halted")
    expect(yield* fit.get("a")).toBe("1")
  })

  it("takes no turns with a disk that is as bad, but replaces a full one if it has room", function* (service) {
    const [first, second] = [yield* service.holder(), yield* service.standby()]
    harm(first)
    harm(yield* second.serves)
    yield* pass(15)
    expect([first.turnCount, second.turnCount]).toEqual([1, 1])
    expect(first.warnings.includes("its own cache was damaged")).toBe(kind === "damaged")
    first.freeBytes = 10 * gibibyte
    Context.get(second.node, DamageMark).clear("apply")
    harms.full(second)
    yield* first.serves
  })
})

describe("a holder whose disk hangs", () => {
  it("keeps its seat while it is alone, and gives way to a fit standby", function* (service) {
    const holder = yield* service.holder()
    yield* holder.put("a")
    const { lead } = service.head
    yield* holder.disk.close
    yield* pass(30)
    expect([service.head.lead, service.notice.offer?.isDamaged]).toEqual([lead, true])
    const fit = yield* service.holder()
    expect(yield* fit.get("a")).toBe("1")
    expect(holder.node).toBeUndefined()
    yield* holder.disk.open
    yield* pass(1)
    expect(holder.lines.of("SeatLost")).toMatchObject([
      { reason: expect.stringContaining("stuck") }
    ])
  })

  it("lets its seat lapse if it is still opening the log, but goes on if it is alone", function* (service) {
    const alone = yield* service.start({ disk: Latch.makeUnsafe(false) })
    yield* Effect.all([pass(30), alone.disk.open, alone.serves, pass(5)])
    expect(alone.turnCount).toBe(1)
    yield* alone.stop

    const opening = yield* service.start({ disk: Latch.makeUnsafe(false) })
    yield* pass(1)
    expect(opening.turnCount).toBe(1)
    const fit = yield* service.holder()
    yield* Effect.all([opening.disk.open, pass(30), fit.serves])
    yield* fit.put("a")
    expect([opening.turnCount, fit.turnCount]).toEqual([1, 1])
  })

  it("does not fence its successor if it wakes up between its claim and its lead", function* (service) {
    service.wrapSeat = (seat) => ({
      ...seat,
      keep: (beat) => Effect.andThen(Effect.sleep(100), seat.keep(beat))
    })
    let isFrozen = true
    // A frozen file system blocks the whole thread, and so the beats too.
    service.wrapLog = (log, instance) => ({
      ...log,
      head: Effect.suspend(() => {
        if (isFrozen && instance.lines.of("SeatTaken").length > 0) instance.awake.closeUnsafe()
        return log.head
      })
    })
    const frozen = yield* service.start()
    yield* pass(1)
    service.wrapLog = (log) => log
    const fit = yield* service.holder()
    const { lead } = service.head
    isFrozen = false
    yield* Effect.andThen(frozen.awake.open, pass(5))
    expect([service.head.lead, frozen.lines.of("SeatLost").length]).toEqual([lead, 1])
    yield* fit.put("a")
  })

  it("keeps its seat if each write ends within 10 s", function* (service) {
    const [holder, standby] = [yield* service.holder(), yield* service.standby()]
    const slowWrite = Effect.all([holder.disk.close, pass(9), holder.disk.open, pass(1.1)])
    yield* Effect.replicateEffect(slowWrite, 3)
    expect(standby.turnCount).toBe(0)
  })

  const laterHarms = { damaged: harms.damaged, stuck: ({ disk }) => disk.closeUnsafe() }
  for (const [kind, harm] of Object.entries(laterHarms)) {
    for (const when of ["served", "opened the log"]) {
      it(`replaces a ${kind} holder after a stall that came while it ${when}`, function* (service) {
        const first = yield* when === "served" ? service.holder() : service.start()
        yield* Effect.andThen(first.disk.close, pass(1))
        const second = yield* service.holder()
        yield* Effect.all([second.put("a"), pass(60), first.disk.open])
        harm(second)
        yield* pass(18)
        expect(first.turnCount).toBe(1)
        expect(first.warnings).toContain("its own disk was stuck")
        expect(yield* (yield* first.serves).get("a")).toBe("1")
      })
    }
  }

  it("takes turns ever more slowly with a disk that hangs too", function* (service) {
    const both = [yield* service.holder(), yield* service.standby()]
    const turnCount = () => both[0].turnCount + both[1].turnCount
    const counts = []
    for (let second = 1; second <= 600; second++) {
      for (const { disk, node } of both) yield* node === undefined ? disk.open : disk.close
      yield* pass(1)
      if (second % 200 === 0) counts.push(turnCount())
    }
    expect(counts).toEqual([6, 8, 9])
  })
})
