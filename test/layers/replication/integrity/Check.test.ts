/** SPEC §26: the scan and the comparison find damage, and only damage. */

import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import * as TestClock from "effect/testing/TestClock"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import type { Table } from "../../../../src/domain/storage/StateTransaction.ts"
import * as ComparisonRun from "../../../../src/layers/replication/integrity/ComparisonRun.ts"
import * as MarkResponse from "../../../../src/layers/replication/integrity/MarkResponse.ts"
import { Boot } from "../../../../src/services/node/Boot.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { Integrity } from "../../../../src/services/replication/Integrity.ts"
import { IntegritySurvey } from "../../../../src/services/replication/IntegritySurvey.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { MemberConnection } from "../../../../src/services/server/MemberConnection.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { Watch } from "../../../../src/services/store/Watch.ts"
import { start } from "../../../support/Fibers.ts"
import { elected, founders, inTime, until } from "../../../support/FrontedCluster.ts"
import { cutOver, enableStorage, put, raiseLevel, text } from "../../../support/NodeCalls.ts"
import type { TestClusterOptions } from "../../../support/TestCluster.ts"

const keyCount = 600
const flipLast = (value: Uint8Array) => value.with(-1, value.at(-1)! ^ 1)

const filled = Effect.fnUntraced(function* (
  isSealed: boolean,
  options: Partial<TestClusterOptions> = {}
) {
  const fronted = yield* elected({ rebuild: {}, ...options })
  const { at, cluster, leader } = fronted
  if (isSealed) yield* inTime(at(leader, Effect.andThen(enableStorage, cutOver)))
  const puts = Array.from({ length: keyCount }, (_, n) => put(`k${n}`, "value"))
  yield* inTime(at(leader, Effect.all(puts, { concurrency: "unbounded" })))
  for (const name of founders) yield* inTime(cluster.engine(name).readIndex)
  const storeOf = (name: string) => Context.get(cluster.services(name), StateStore)
  return {
    ...fronted,
    storeOf,
    /** Changes one member's row behind the back of its applier. */
    alter: (
      name: string,
      key: string,
      change: (value: Uint8Array) => Uint8Array | undefined,
      table: Table = "kv"
    ) =>
      storeOf(name).transact((transaction) => {
        const value = change(transaction.get(table, text(key))!)
        if (value === undefined) transaction.remove(table, text(key))
        else transaction.put(table, text(key), value)
      }),
    markOf: (name: string) => Context.get(cluster.services(name), NodeStatus).read().damage?.reason,
    halted: () => cluster.openNames.filter((name) => cluster.engine(name).halted() !== undefined),
    check: (name = leader) =>
      Effect.map(
        inTime(
          at(
            name,
            IntegritySurvey.use(({ check }) => check)
          )
        ),
        (check) => ({
          ...check,
          byName: Object.fromEntries(
            check.members.map(({ findings, nodeName, result }) => [
              nodeName,
              [
                result,
                ...findings.map(
                  ({ key, problem, table }) => `${problem} ${table}/${Buffer.from(key)}`
                )
              ].join(", ")
            ])
          )
        })
      )
  }
})

const aWhile = inTime(Effect.sleep(6_000))

describe("the integrity check of a cluster", () => {
  it.effect("compares every row and reports no damage if all members are healthy", () =>
    Effect.gen(function* () {
      const { check, followers } = yield* filled(true)
      expect(yield* check(followers[0])).toMatchObject({
        isClean: true,
        comparedCount: keyCount,
        writtenCount: 0
      })
    })
  )

  it.effect(
    "reports no false damage during constant writes, with a lagging member and a cutover",
    () =>
      Effect.gen(function* () {
        const { at, check, cluster, followers, leader, markOf } = yield* filled(false)
        yield* inTime(
          cluster.on(
            leader,
            Watch.use(({ keep }) => keep({}))
          )
        )
        const slow = cluster.memberId(followers[0])
        cluster.network.fate = ({ to }) => [to === slow ? 70 : 3]
        let count = 0
        const write = Effect.suspend(() => put(`k${(count++ % 5) * 200}`, `${count}`))
        yield* start(at(leader, Effect.forever(write)))
        yield* start(
          at(leader, Effect.all([Effect.sleep(400), enableStorage, Effect.sleep(400), cutOver]))
        )
        for (const name of founders) {
          const { isClean, writtenCount } = yield* check(name)
          expect({ isClean, wasBusy: writtenCount > 0 }).toEqual({ isClean: true, wasBusy: true })
        }
        expect(founders.map(markOf)).toEqual([undefined, undefined, undefined])
      })
  )

  for (const [what, change] of [
    ["an altered", flipLast],
    ["a lost", () => undefined]
  ] as const) {
    it.effect(
      `finds that a leader with ${what} row differs from the majority, and that leader then stops`,
      () =>
        Effect.gen(function* () {
          const { alter, check, followers, halted, leader } = yield* filled(false)
          alter(leader, "k99", change)
          expect(yield* check()).toMatchObject({
            isClean: false,
            byName: {
              [leader]: "damaged, outvoted kv/k99",
              [followers[0]]: "clean",
              [followers[1]]: "clean"
            }
          })
          yield* aWhile
          expect(halted()).toEqual([leader])
        })
    )
  }

  it.effect(
    "reports an offline member as not checked, and stops neither of the other two if their rows differ",
    () =>
      Effect.gen(function* () {
        const {
          alter,
          at,
          check,
          followers: [away, other],
          halted,
          leader,
          markOf,
          stop
        } = yield* filled(false)
        yield* inTime(stop(away))
        expect(yield* check()).toMatchObject({
          isClean: false,
          byName: { [away]: "notChecked", [other]: "clean" }
        })
        alter(other, "k7", flipLast)
        const differs = "differs, differs kv/k7"
        expect((yield* check()).byName).toMatchObject({ [leader]: differs, [other]: differs })
        yield* aWhile
        expect([halted(), markOf(leader), markOf(other)]).toEqual([[], "differs", "differs"])
        yield* inTime(at(leader, put("k7", "again")))
        yield* check()
        expect([markOf(leader), markOf(other)]).toEqual([undefined, undefined])
      })
  )

  it.effect("compares every row, even if the member that leads the comparison has lost them", () =>
    Effect.gen(function* () {
      const { alter, check, followers, leader } = yield* filled(false)
      for (let n = 0; n < keyCount; n++) alter(leader, `k${n}`, () => undefined)
      alter(followers[0], "k99", flipLast)
      const { byName, comparedCount } = yield* check()
      expect([byName[followers[0]], comparedCount]).toEqual(["differs, differs kv/k99", keyCount])
    })
  )

  it.effect.each(["none", "the leader", "the leader and another member"])(
    "compares the row behind a faster writer; missing on: %s",
    (lacking) =>
      Effect.gen(function* () {
        const { alter, at, check, cluster, followers, leader } = yield* filled(false)
        yield* inTime(at(leader, put("z", "last")))
        for (const name of founders) yield* inTime(cluster.engine(name).readIndex)
        if (lacking !== "none") alter(leader, "z", () => undefined)
        if (lacking.includes("another")) alter(followers[0], "z", () => undefined)
        let count = 0
        const burst = Effect.suspend(() => {
          expect(count, "the check must end").toBeLessThan(60_000)
          const puts = Array.from({ length: 600 }, () => put(`m${1e6 + count++}`, ""))
          return at(leader, Effect.all(puts, { concurrency: "unbounded" }))
        })
        const { own } = Context.get(cluster.services(followers[1]), Integrity)
        const { CheckPage } = own
        const { memberId } = Context.get(cluster.services(leader), Boot)
        const isLeaders = (id: string) => id.startsWith(`${memberId} `)
        Object.assign(own, {
          CheckPage: (request) => {
            if (request.table !== "kv" || !isLeaders(request.id)) return CheckPage(request)
            return Effect.tap(CheckPage(request), Effect.orDie(burst))
          }
        } satisfies Partial<typeof own>)
        const { byName, isClean } = yield* check()
        const named = founders.filter((name) => byName[name]!.includes("kv/z"))
        const wrong = { none: [], "the leader": [leader] }[lacking] ?? [followers[1]]
        expect([isClean, named]).toEqual([lacking === "none", wrong])
      }),
    120_000
  )

  it.effect("stops no member if each differs from the majority in a different row", () =>
    Effect.gen(function* () {
      const { alter, check, halted, markOf } = yield* filled(false)
      for (const [at, name] of founders.entries()) alter(name, `k${at}`, flipLast)
      expect((yield* check()).byName.n2).toBe("differs, outvoted kv/k1")
      yield* aWhile
      expect([halted(), founders.map(markOf)]).toEqual([[], ["differs", "differs", "differs"]])
    })
  )

  it.effect(
    "stops no member if the same key is damaged on all of them, and passes again once the key is overwritten",
    () =>
      Effect.gen(function* () {
        const { alter, at, check, halted, leader, markOf } = yield* filled(true)
        for (const name of founders) alter(name, "k300", flipLast)
        expect(Object.values((yield* check()).byName)).toEqual(
          founders.map(() => "damaged, damaged kv/k300")
        )
        yield* aWhile
        expect([halted(), founders.map(markOf)]).toEqual([[], ["scan", "scan", "scan"]])
        yield* inTime(at(leader, put("k300", "again")))
        yield* aWhile
        expect([(yield* check()).isClean, halted()]).toEqual([true, []])
      })
  )

  it.effect("stops only one member for a rebuild if two of the three are damaged", () =>
    Effect.gen(function* () {
      const { alter, check, halted } = yield* filled(true)
      for (const name of ["n2", "n3"]) alter(name, "k1", flipLast)
      yield* check()
      yield* aWhile
      expect(halted()).toEqual(["n2"])
    })
  )

  it.effect("keeps a damaged member running while the quorum needs it", () =>
    Effect.gen(function* () {
      const { alter, check, followers, halted, markOf, stop } = yield* filled(true)
      yield* inTime(stop(followers[0]))
      alter(followers[1], "k1", flipLast)
      yield* check()
      yield* aWhile
      expect([markOf(followers[1]), halted()]).toEqual(["scan", []])
    })
  )

  it.effect(
    "reports damaged metadata if a member's sidecar table has a row under an unexpected key",
    () =>
      Effect.gen(function* () {
        const { alter, check } = yield* filled(false)
        alter("n2", "A", () => text("a record"), "sidecar")
        expect((yield* check()).byName.n2).toBe("damaged, damaged metadata/")
      })
  )

  it.effect(
    "adds row checksums after an upgrade to level 12, but not on a member whose rows differ from the others",
    () =>
      Effect.gen(function* () {
        const { alter, check, cluster, followers, leader, storeOf } = yield* filled(false, {
          level: Level.rowChecksums - 1
        })
        const hasChecksums = () =>
          [leader, ...followers].map((name) => storeOf(name).hasChecksums())
        yield* check()
        yield* inTime(cluster.on(leader, raiseLevel))
        expect(hasChecksums()).toEqual([false, false, false])
        alter(followers[1], "k1", flipLast)
        yield* check()
        expect(hasChecksums()).toEqual([true, true, false])
      })
  )
})

describe("a comparison of the members' states by summaries, each of which covers a block of rows,", () => {
  const sortedKeys = Array.from({ length: keyCount }, (_, n) => `k${n}`).sort()

  /** Sends no verdict. The member `older` ignores the request for a summary, as 1.4.0 does. */
  const compare = Effect.fnUntraced(function* (
    { cluster }: Effect.Success<ReturnType<typeof filled>>,
    older?: string
  ) {
    const members = founders.map((name) => cluster.memberId(name))
    const listedKeys = new Set<string>()
    const ask: ComparisonRun.Options["ask"] = (id, call) => {
      const name = founders[members.indexOf(id)]!
      const { own } = Context.get(cluster.services(name), Integrity)
      const CheckPage: typeof own.CheckPage = (request) =>
        Effect.map(
          own.CheckPage(name === older ? { ...request, wantsSummary: undefined } : request),
          (answer) => {
            for (const key of answer?.page?.keys ?? []) listedKeys.add(key)
            return answer
          }
        )
      return Effect.orDie(call({ ...own, CheckPage, CheckVerdict: () => Effect.void }))
    }
    const electorate = { trusted: new Set(members), voterCount: members.length }
    const options = { ask, electorate, members, id: "test", answerMillisMax: 1_000 }
    const run = yield* inTime(ComparisonRun.run({ ...options, afterPage: () => Effect.void }))
    const findings = founders.flatMap((name, at) =>
      run.findings.get(members[at]!)!.listed.map(({ key }) => `${name} ${Buffer.from(key)}`)
    )
    return {
      findings: findings.sort(),
      comparedCount: run.comparedCount,
      listedCount: listedKeys.size
    }
  })

  it.effect("lists individual rows only for a block whose summary differs", () =>
    Effect.gen(function* () {
      const fronted = yield* filled(false)
      expect(yield* compare(fronted)).toEqual({
        findings: [],
        comparedCount: keyCount,
        listedCount: 0
      })
      fronted.alter("n2", "k0", flipLast)
      expect(yield* compare(fronted)).toEqual({
        findings: ["n2 k0"],
        comparedCount: keyCount,
        listedCount: 512
      })
    })
  )

  it.effect(
    "finds an altered, lost or renamed row at either end of a block, even if a member runs an earlier release",
    () =>
      Effect.gen(function* () {
        const fronted = yield* filled(false)
        for (const [name, at] of [
          ["n1", 0],
          ["n1", 511],
          ["n2", 511],
          ["n3", 512],
          ["n2", keyCount - 1]
        ] as const) {
          const key = sortedKeys[at]!
          const value = fronted.storeOf(name).reader.get("kv", text(key))!
          const set = (each: string, row?: Uint8Array) => fronted.alter(name, each, () => row)
          const expectFindings = Effect.fnUntraced(function* (...keys: ReadonlyArray<string>) {
            for (const older of [undefined, "n3"])
              expect((yield* compare(fronted, older)).findings).toEqual(
                keys.map((each) => `${name} ${each}`)
              )
          })
          set(key, flipLast(value))
          yield* expectFindings(key)
          set(key)
          yield* expectFindings(key)
          set(`${key}!`, value)
          yield* expectFindings(key, `${key}!`)
          set(`${key}!`)
          set(key, value)
        }
      })
  )

  it.effect(
    "marks a member as damaged if one of its encrypted values is corrupted, even if no local scan has found that",
    () =>
      Effect.gen(function* () {
        const fronted = yield* filled(true)
        fronted.alter("n2", "k99", flipLast)
        yield* compare(fronted)
        expect(founders.filter(fronted.markOf)).toEqual(["n2"])
      })
  )
})

for (const [isSealed, reason] of [
  [true, "scan"],
  [false, "outvoted"]
] as const) {
  it.effect(
    `a background check finds a damaged row, and the member stops and rebuilds its state at the next start (damage reason: ${reason})`,
    () =>
      Effect.gen(function* () {
        const settings = { scanDelayMillis: 1_000, checkIntervalMillis: 3_000 }
        const { alter, check, cluster, halted, leader, markOf, serve, stop } = yield* filled(
          isSealed,
          { settings }
        )
        yield* aWhile
        alter(leader, "k500", flipLast)
        yield* until(() => halted().length > 0)
        expect([halted(), markOf(leader)]).toEqual([[leader], reason])
        expect(cluster.leader()).toBeDefined()
        yield* inTime(Effect.all([stop(leader), cluster.start(leader), serve(leader)]))
        expect((yield* check()).isClean).toBe(true)
      })
  )
}

it.effect.each([
  "none",
  "another member goes first",
  "the voters are changing",
  "a voter leaves during the scans",
  "the donor is damaged too",
  "it may not rebuild"
] as const)(
  "a damaged member stops to rebuild its state only if a rebuild is safe and allowed (obstacle: %s)",
  (obstacle) =>
    Effect.gen(function* () {
      const voters = [1, 2, 3]
      const healths = new Map<number, object>(voters.map((id) => [id, { isReady: true }]))
      if (obstacle === "another member goes first")
        healths.set(1, { isReady: true, mark: "scan", canRebuild: true })
      const membership = {
        voters,
        votersOutgoing: obstacle === "the voters are changing" ? [1, 2, 4] : []
      }
      const scanAt = (id: number) =>
        Effect.sync(() => {
          if (obstacle === "a voter leaves during the scans") healths.delete(3)
          return { findingCount: id === 2 || obstacle === "the donor is damaged too" ? 1 : 0 }
        })
      let hasStopped = false
      const mark = {
        current: () => "scan",
        marked: Effect.void,
        canRebuild: Effect.succeed(obstacle !== "it may not rebuild"),
        stopToRebuild: Effect.sync(() => {
          hasStopped = true
        })
      }
      const engine = { halted: () => undefined, status: () => ({ membership, progress: [] }) }
      const calls = { ask: scanAt, healths: Effect.succeed(healths) }
      const respond = yield* MarkResponse.make(calls as never, yield* Semaphore.make(1)).pipe(
        Effect.provideService(Boot, { memberId: 2 } as never),
        Effect.provideService(DamageMark, mark as never),
        Effect.provideService(RaftEngine, engine as never)
      )
      yield* start(Effect.provideService(respond, MemberConnection, {} as never))
      yield* TestClock.adjust(6_000)
      expect(hasStopped).toBe(obstacle === "none")
    })
)
