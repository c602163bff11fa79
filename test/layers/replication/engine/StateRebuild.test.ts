/** SPEC §26: a member rebuilds a damaged state from a peer, and keeps its log, term and vote. */

import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import * as TestClock from "effect/testing/TestClock"
import { RecordCorrupted } from "../../../../src/domain/base/bytes/Errors.ts"
import { KeyEncryptionKey } from "../../../../src/domain/encryption/DataKey.ts"
import { KekUnavailable } from "../../../../src/domain/encryption/Errors.ts"
import type { LogIndex, MemberId, Term } from "../../../../src/domain/Ids.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as Members from "../../../../src/domain/membership/members/Members.ts"
import { ApplyFailed } from "../../../../src/domain/replication/apply/Errors.ts"
import type * as Mark from "../../../../src/domain/replication/integrity/Mark.ts"
import * as Rebuild from "../../../../src/domain/replication/integrity/Rebuild.ts"
import * as StateDamage from "../../../../src/domain/replication/integrity/StateDamage.ts"
import * as EntryRecord from "../../../../src/domain/replication/log/EntryRecord.ts"
import { AppliedIndexOutsideLog, StateWriteFailure } from "../../../../src/domain/storage/Errors.ts"
import * as StateScrub from "../../../../src/layers/encryption/cleanup/StateScrub.ts"
import { groupId } from "../../../../src/layers/node/Node.ts"
import * as SnapshotSource from "../../../../src/layers/replication/engine/SnapshotSource.ts"
import * as StateRebuild from "../../../../src/layers/replication/engine/StateRebuild.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { Cutover } from "../../../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { Applier } from "../../../../src/services/replication/Applier.ts"
import { DamageMark } from "../../../../src/services/replication/DamageMark.ts"
import { LogCompaction } from "../../../../src/services/replication/LogCompaction.ts"
import { defaultPolicy, RebuildPolicy } from "../../../../src/services/replication/RebuildPolicy.ts"
import { Rebuilds } from "../../../../src/services/replication/Rebuilds.ts"
import { StatePull } from "../../../../src/services/replication/StatePull.ts"
import { LeftoverFiles } from "../../../../src/services/storage/LeftoverFiles.ts"
import { RaftLogStore } from "../../../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { settled, start } from "../../../support/Fibers.ts"
import { get, put, raiseLevel } from "../../../support/NodeCalls.ts"
import { swap } from "../../../support/SwappedLayers.ts"
import { TestCluster } from "../../../support/TestCluster.ts"

const founders = ["n1", "n2", "n3"]

const until = Effect.fnUntraced(function* (holds: () => boolean) {
  for (let steps = 0; !holds(); steps++) {
    if (steps > 400) throw new Error("the condition never holds")
    yield* TestClock.adjust(50)
    yield* settled
  }
})

const inTime = Effect.fnUntraced(function* <A, E, R>(effect: Effect.Effect<A, E, R>) {
  const fibre = yield* start(effect)
  yield* until(() => fibre.pollUnsafe() !== undefined)
  return yield* Fiber.join(fibre)
})

/** Three members that all hold the key `a`. */
const setUpAt = Effect.fnUntraced(function* (level?: number) {
  const rebuild = { waitMillis: 500, isForced: false as boolean } satisfies Partial<RebuildPolicy>
  const cluster = new TestCluster({ founders, level, rebuild })
  yield* Effect.addFinalizer(() => Effect.forEach(cluster.openNames, (name) => cluster.stop(name)))
  yield* inTime(cluster.startAll())
  yield* until(() => cluster.readyLeader() !== undefined)
  const leader = cluster.readyLeader()!
  const [one, other] = founders.filter((name) => name !== leader) as [string, string]
  const applied = (name: string) => cluster.applier(name).position.index
  const caughtUp = until(() => cluster.openNames.every((name) => applied(name) === applied(leader)))
  const write = (key: string) => inTime(cluster.on(leader, put(key, "1")))
  yield* Effect.andThen(write("a"), caughtUp)
  return {
    ...{ applied, caughtUp, cluster, leader, one, other, rebuild, write },
    markOf: (name: string) => Context.get(cluster.services(name), DamageMark),
    logOf: (name: string) => Context.get(cluster.services(name), RaftLogStore),
    read: (name: string, key: string) => cluster.on(name, get(key, { stale: true })),
    reopen: (name: string) => Effect.andThen(cluster.stop(name), inTime(cluster.start(name))),
    lose: (name: string) => Effect.map(cluster.stop(name), () => cluster.disk(name).loseState()),
    /** Makes the next commit of the state meet a broken tree. */
    breakTree: (name: string) => {
      cluster.disk(name).nextStateFault = Object.assign(new Error("MDB_CORRUPTED"), {
        code: -30796
      })
    },
    /** Drops the Raft messages of these members. They can still pull and donate a state. */
    cutOff: (...names: ReadonlyArray<string>) => {
      const ids = names.map((name) => cluster.memberId(name))
      cluster.network.fate = ({ from, to }) => (ids.includes(from) || ids.includes(to) ? [] : [0])
    }
  }
})

const setUp = setUpAt()

describe("the mark that records a member as damaged", () => {
  it.effect(
    "survives a crash, and a scrub that rewrites the state and log files, until it is cleared",
    () =>
      Effect.gen(function* () {
        const { cluster, logOf, markOf, one, reopen } = yield* setUp
        markOf(one).set("differs")
        yield* inTime(cluster.on(one, StateScrub.renew(groupId)))
        yield* logOf(one).writeAnew
        yield* cluster.crash([one], () => 0)
        yield* reopen(one)
        expect(markOf(one).current()).toBe("differs")
        markOf(one).clear("differs")
        yield* reopen(one)
        expect(markOf(one).current()).toBeUndefined()
      })
  )

  it("applies to errors that mean a damaged state, and not to others such as a damaged log or a full disk", () => {
    const record = (label: string) =>
      new RecordCorrupted({ record: label, groupId, reason: "missing" })
    const apply = (reason: ApplyFailed["reason"]) =>
      new ApplyFailed({ groupId, index: 1, term: 1, reason, detail: "" })
    const commit = (cause: unknown) => new StateWriteFailure({ operation: "commit", cause })
    const outside = (appliedIndex: number) =>
      new AppliedIndexOutsideLog({ appliedIndex, firstIndex: 5, lastIndex: 9 })
    const damage = [
      outside(3),
      record("names"),
      apply("valueCorrupted"),
      apply("recordCorrupted"),
      commit(record("names"))
    ]
    const others = [
      outside(10),
      ...["hardState", "local", "snapshotPointer", "formatVersion/log", "note/a"].map(record),
      ...(["badEnvelope", "unknownOpcode", "malformed", "machineThrew"] as const).map(apply),
      commit({ code: 28 }),
      { code: -30796 }
    ]
    expect([...damage, ...others].filter(StateDamage.isDamage)).toEqual(damage)
  })
})

describe("a rebuild of a damaged member's state from another member (the donor)", () => {
  it.effect(
    "is reported in the node's status as `rebuiltAtMillis` for one day, also across restarts",
    () =>
      Effect.gen(function* () {
        const { cluster, lose, one, reopen } = yield* setUp
        const rebuiltAt = () =>
          Context.get(cluster.services(one), NodeStatus).read().rebuiltAtMillis
        expect(rebuiltAt()).toBeUndefined()
        yield* Effect.andThen(lose(one), reopen(one))
        const atMillis = rebuiltAt()
        expect(atMillis).toBeDefined()
        for (const expected of [atMillis, undefined]) {
          for (const name of cluster.openNames) yield* cluster.stop(name)
          yield* TestClock.adjust("23 hours")
          yield* inTime(cluster.start(one))
          expect(rebuiltAt()).toBe(expected)
        }
      })
  )

  it.effect(
    "runs at the next start after the member halts on damage, but at most once a day unless it is forced",
    () =>
      Effect.gen(function* () {
        const { breakTree, caughtUp, cluster, lose, markOf, one, read, rebuild, reopen, write } =
          yield* setUp
        breakTree(one)
        yield* write("b")
        yield* inTime(Effect.flip(cluster.engine(one).stopped))
        expect(markOf(one).current()).toBe("apply")
        yield* write("c")
        yield* cluster.crash([one], () => 0)
        yield* Effect.andThen(reopen(one), caughtUp)
        expect(yield* read(one, "b")).toBe("1")
        expect(markOf(one).current()).toBeUndefined()
        expect(cluster.disk(one)).toMatchObject({ generations: [1], asideState: undefined })
        expect(yield* markOf(one).canRebuild).toBe(false)
        yield* lose(one)
        expect(yield* Effect.flip(reopen(one))).toMatchObject({ cause: { obstacle: "tooSoon" } })
        rebuild.isForced = true
        yield* reopen(one)
        expect(yield* read(one, "b")).toBe("1")
      })
  )

  it.effect(
    "keeps the member's newer log entries, vote and membership, even if the donor lags and there is no quorum",
    () =>
      Effect.gen(function* () {
        const { applied, cluster, cutOff, leader, logOf, lose, one, other, read, reopen, write } =
          yield* setUp
        cutOff(other)
        yield* write("b")
        const member = cluster.memberId(other)
        const change = Members.changeOf(
          { transition: "auto", steps: [{ action: "addLearner", member }] },
          []
        )
        const { index } = yield* inTime(cluster.engine(leader).changeMembership(change))
        const { commit, term, vote } = logOf(leader).hardState()
        expect(commit).toBeLessThan(index)
        yield* cluster.stop(one)
        yield* lose(leader)
        yield* reopen(leader)
        yield* inTime(cluster.engine(leader).replayed)
        expect(logOf(leader).snapshotPointer().index).toBe(applied(other))
        expect(logOf(leader).reader.lastIndex()).toBe(index)
        expect(logOf(leader).hardState()).toEqual({ term, vote, commit: index })
        expect(cluster.engine(leader).status().membership.learners).toEqual([member])
        expect(yield* read(leader, "b")).toBe("1")
      })
  )

  it.effect("adopts the donor's term if it is higher, and records no vote for that term", () =>
    Effect.gen(function* () {
      const { cluster, cutOff, leader, logOf, lose, one, reopen } = yield* setUp
      cutOff(leader)
      yield* lose(leader)
      yield* until(() => cluster.readyLeader() !== undefined)
      yield* reopen(leader)
      expect(logOf(leader).hardState()).toMatchObject({
        term: logOf(one).hardState().term,
        vote: undefined
      })
    })
  )

  it.effect.each(["transfer", "persist", "install", "remove", "write a note"])(
    "completes at the next start, and keeps the term and vote, after a crash at the step: %s",
    (step) =>
      Effect.gen(function* () {
        const { cluster, cutOff, leader, logOf, markOf, read, reopen } = yield* setUp
        const { term, vote } = logOf(leader).hardState()
        const disk = cluster.disk(leader)
        const oldState = disk.state
        cutOff(...founders)
        markOf(leader).set("outvoted")
        yield* cluster.stop(leader)
        let hasBegun = false
        const reach = (current: string) => {
          hasBegun ||= current === "transfer"
          if (hasBegun && current === step && disk.opening === 0) disk.crash({ keptCommits: 0 })
        }
        cluster.network.piece = () => Effect.sync(() => reach("transfer"))
        const writeLog = disk.writeLog.bind(disk)
        disk.writeLog = (opening, changes) => {
          reach(changes.operation)
          return writeLog(opening, changes)
        }
        disk.flush()
        expect(Exit.isFailure(yield* Effect.exit(reopen(leader)))).toBe(true)
        expect(disk.opening).toBe(1)
        yield* reopen(leader)
        expect(markOf(leader).current()).toBeUndefined()
        expect(logOf(leader).hardState()).toMatchObject({ term, vote })
        expect(disk.generations).toEqual([1])
        expect(disk.asideState).toBe(oldState)
        expect(yield* read(leader, "a")).toBe("1")
      })
  )

  it.effect(
    "must succeed before a member whose state differed from the majority's can start, and keeps the old state file until a scrub",
    () =>
      Effect.gen(function* () {
        const { cluster, markOf, one, reopen } = yield* setUp
        markOf(one).set("outvoted")
        yield* markOf(one).stopToRebuild
        expect(StateDamage.isDamage(yield* Effect.flip(cluster.engine(one).stopped))).toBe(true)
        cluster.network.reaches = () => false
        expect(yield* Effect.flip(reopen(one))).toMatchObject({ cause: { obstacle: "noDonor" } })
        cluster.network.reaches = () => true
        yield* reopen(one)
        const { read } = Context.get(cluster.services(one), LeftoverFiles)
        expect(yield* read).toEqual([{ path: "state/damaged", kind: "otherState" }])
        yield* Context.get(cluster.services(one), StateStore).removeOld
        expect(yield* read).toEqual([])
      })
  )

  it.effect("fails with `noDonor` if all other members are marked as damaged", () =>
    Effect.gen(function* () {
      const { leader, lose, markOf, one, other, reopen } = yield* setUp
      for (const name of [leader, other]) markOf(name).set("outvoted")
      yield* lose(one)
      expect(yield* Effect.flip(reopen(one))).toMatchObject({ cause: { obstacle: "noDonor" } })
    })
  )

  it.effect("raises the format version of the member's log to the donor's format level", () =>
    Effect.gen(function* () {
      const { cluster, cutOff, leader, logOf, lose, one, reopen } = yield* setUpAt(Level.first)
      cutOff(one)
      yield* inTime(cluster.on(leader, raiseLevel))
      const { level } = cluster.applier(leader).members
      expect(logOf(one).format()).toBeLessThan(level)
      yield* Effect.andThen(lose(one), reopen(one))
      expect(logOf(one).format()).toBe(level)
    })
  )

  it.effect(
    "does not happen, and each member keeps its own state, if every member is marked as damaged",
    () =>
      Effect.gen(function* () {
        const { cluster, markOf, read, reopen } = yield* setUp
        for (const name of founders) markOf(name).set("apply")
        for (const name of founders) {
          yield* reopen(name)
          expect(cluster.disk(name).generations).toEqual([0])
          expect(markOf(name).current()).toBe("scan")
          expect(yield* markOf(name).canRebuild).toBe(false)
          expect(yield* read(name, "a")).toBe("1")
        }
      })
  )

  it.effect(
    "keeps a copy of the old state if this member is marked as unable to apply an entry that the donor has not applied yet",
    () =>
      Effect.gen(function* () {
        const { cluster, markOf, one, reopen } = yield* setUp
        const { state } = cluster.disk(one)
        markOf(one).set("apply")
        yield* reopen(one)
        expect(cluster.disk(one).asideState).toBe(state)
      })
  )

  it.effect(
    "is not triggered by a halt on a log entry that cannot be decrypted (RaftUnwrapFailed)",
    () =>
      Effect.gen(function* () {
        const { applied, caughtUp, cluster, leader, markOf, one, reopen, write } = yield* setUp
        yield* inTime(Context.get(cluster.services(leader), EncryptionAdmin).enableStorageEnvelope)
        yield* inTime(Context.get(cluster.services(leader), Cutover).enableRaftEnvelope)
        const disk = cluster.disk(one)
        yield* Effect.andThen(write("b"), caughtUp)
        disk.flush()
        yield* Effect.andThen(write("c"), caughtUp)
        const index = applied(one)
        yield* cluster.crash([one], () => 0)
        const entry = Result.getOrThrow(
          EntryRecord.decode(groupId, index, disk.entries.get(index)!)
        )
        entry.data[entry.data.length - 1]! ^= 1
        disk.entries.set(index, EntryRecord.encode(groupId, entry))
        for (let starts = 0; starts < 2; starts++) {
          yield* reopen(one)
          expect(yield* inTime(Effect.flip(cluster.engine(one).stopped))).toMatchObject({
            _tag: "RaftUnwrapFailed",
            index
          })
          expect(markOf(one).current()).toBeUndefined()
        }
      })
  )

  it.effect(
    "refuses a donor's state that is too old, does not list the member, or contradicts the member's log",
    () =>
      Effect.gen(function* () {
        const { cluster, one } = yield* setUp
        const { membership } = cluster.engine(one).status()
        const refusalOf = (index: number, term: number, memberId = 1) =>
          Rebuild.refusalOf(
            { index: index as LogIndex, term: term as Term, membership },
            {
              memberId: memberId as MemberId,
              hardState: { term: 2 as Term, vote: undefined, commit: 14 as LogIndex },
              log: {
                firstIndex: () => 11 as LogIndex,
                lastIndex: () => 20 as LogIndex,
                term: () => 2 as Term
              },
              peers: { index: 16 as LogIndex, rewrappedIndex: 12 as LogIndex, members: [] }
            }
          )
        expect(refusalOf(9, 2)).toMatch(/older/)
        expect(refusalOf(10, 2)).toMatch(/KEKs/)
        expect(refusalOf(12, 2, 4)).toMatch(/does not list/)
        expect(refusalOf(16, 3)).toMatch(/contradicts/)
        expect([refusalOf(12, 2), refusalOf(17, 3)]).toEqual([undefined, undefined])
      })
  )

  it.effect(
    "is not triggered if loading the state fails for a reason other than damage, such as too many open files",
    () =>
      Effect.gen(function* () {
        const { cluster, markOf, one } = yield* setUp
        const failure = new Error("too many open files")
        const load = cluster.on(one, StateRebuild.around(Effect.fail(failure)))
        expect(yield* inTime(Effect.flip(load))).toBe(failure)
        expect([markOf(one).current(), cluster.disk(one).generations]).toEqual([undefined, [0]])
      })
  )

  it.effect("refuses a state whose applied index is lower than the donor has announced", () =>
    Effect.gen(function* () {
      const { applied, cluster, cutOff, leader, lose, one, other, reopen, write } = yield* setUp
      cutOff(other)
      yield* write("b")
      const index = applied(leader)
      yield* until(() => applied(one) === index)
      yield* Context.get(cluster.services(one), StateStore).flush
      yield* inTime(Context.get(cluster.services(one), LogCompaction).forget(index))
      const { receiver } = cluster.network.stationAt({
        from: cluster.memberId(one),
        to: cluster.memberId(other)
      })!
      const donate = receiver.donate!
      const overstate: typeof donate = (to, send) =>
        donate(to, (message, bytes) =>
          send({ ...message, snapshot: { ...message.snapshot, index } }, bytes)
        )
      Object.assign(receiver, { donate: overstate })
      yield* Effect.andThen(cluster.stop(leader), lose(one))
      expect(yield* Effect.flip(reopen(one))).toMatchObject({ cause: { obstacle: "noDonor" } })
    })
  )

  it.effect("refuses a donor's state with a data key that the member cannot unwrap", () =>
    Effect.gen(function* () {
      const { caughtUp, cluster, leader, lose, one, reopen } = yield* setUp
      yield* inTime(Context.get(cluster.services(leader), EncryptionAdmin).enableStorageEnvelope)
      yield* Effect.andThen(caughtUp, lose(one))
      const failure = new KekUnavailable({ source: "a test", reason: "unreadable" })
      const withoutRaftKeys = swap(Keystore, (keystore) => ({
        ...keystore,
        unwrap: (keys) =>
          keys.some(({ purpose }) => purpose === "raft")
            ? Effect.fail(failure)
            : keystore.unwrap(keys)
      }))
      Object.assign(cluster.options, { swaps: () => [withoutRaftKeys] })
      expect(yield* Effect.flip(reopen(one))).toMatchObject({ cause: { obstacle: "noDonor" } })
    })
  )

  it.effect("does not use a halted member as the donor", () =>
    Effect.gen(function* () {
      const { cluster, leader, lose, one, other, reopen } = yield* setUp
      const failure = new StateWriteFailure({ operation: "commit", cause: { code: 28 } })
      yield* inTime(Effect.flip(cluster.engine(other).betweenRounds(Effect.fail(failure))))
      yield* Effect.andThen(cluster.stop(leader), lose(one))
      expect(yield* Effect.flip(reopen(one))).toMatchObject({ cause: { obstacle: "noDonor" } })
    })
  )
})

it.effect(
  "a member whose state is found to differ from the majority's aborts the snapshot that it is sending, and saves no backup",
  () =>
    Effect.gen(function* () {
      const { cluster, markOf, one } = yield* setUp
      const open = (isForFile: boolean) =>
        Effect.provideContext(SnapshotSource.open(groupId, { isForFile }), cluster.services(one))
      yield* Context.get(cluster.services(one), StateStore).flush
      const { bytes } = (yield* open(false))!
      markOf(one).set("outvoted")
      expect((yield* Effect.flip(Stream.runDrain(bytes)))._tag).toBe("StateDamaged")
      expect((yield* Effect.flip(open(true)))._tag).toBe("StateDamaged")
    })
)

describe("a start that may rebuild the state (SPEC §17)", () => {
  it.effect(
    "replaces a sound state if it is forced, keeps a copy, and does not use up the day's rebuild",
    () =>
      Effect.gen(function* () {
        const { cluster, lose, markOf, one, other, rebuild, reopen } = yield* setUp
        const { state } = cluster.disk(one)
        rebuild.isForced = true
        yield* reopen(one)
        expect(cluster.disk(one).generations).toEqual([1])
        expect(cluster.disk(one).asideState).toBe(state)
        expect(yield* markOf(one).canRebuild).toBe(true)
        yield* Effect.andThen(lose(other), reopen(other))
        expect(cluster.disk(other).asideState, "this state did not open").toBeUndefined()
      })
  )

  const withoutPeers = (own: Rebuilds["Service"]) => ({
    ...own,
    obstacle: () => "noPeers" as const
  })

  /** Repeats a follower's decision inside the running node, with donors that never answer. */
  const decide = Effect.fnUntraced(function* ({
    hasPeers = true,
    isForced = false,
    reason
  }: {
    hasPeers?: boolean
    isForced?: boolean
    reason?: Mark.Reason
  }) {
    const { cluster, markOf, one } = yield* setUp
    const [lastDonor] = founders.filter((name) => name !== one).slice(-1)
    const vote = cluster.memberId(lastDonor!)
    const donors: Array<MemberId> = []
    const events: Array<string> = []
    const { members, position: applied, sidecar } = cluster.applier(one)
    const decision = StateRebuild.around(
      Effect.succeed({ applied, members, sidecar } as never)
    ).pipe(
      Effect.provideService(RebuildPolicy, { ...defaultPolicy, isForced, waitMillis: 500 }),
      Effect.provideService(StatePull, {
        pull: ({ donor }) => Effect.sync(() => void donors.push(donor.id))
      }),
      Effect.provideService(DamageMark, { ...markOf(one), current: () => reason }),
      Effect.updateService(Rebuilds, (own) => (hasPeers ? own : withoutPeers(own))),
      Effect.updateService(RaftLogStore, (log) => ({
        ...log,
        hardState: () => ({ ...log.hardState(), vote })
      })),
      Effect.updateService(Telemetry, (own) => ({
        ...own,
        report: ({ _tag }) => void events.push(_tag)
      })),
      Effect.match({ onSuccess: () => undefined, onFailure: ({ cause }) => cause })
    )
    return { donors, events, refusal: yield* inTime(cluster.on(one, decision)), vote }
  })

  it.effect("fails if it is forced and no donor answers, and logs each donor's problem once", () =>
    Effect.gen(function* () {
      const { donors, events, refusal } = yield* decide({ isForced: true })
      expect(refusal).toMatchObject({ obstacle: "noDonor" })
      expect(donors.length).toBeGreaterThan(2)
      expect(events).toEqual(["RebuildStarted", "RebuildWaiting", "RebuildWaiting"])
    })
  )

  it.effect("fails at once if it is forced on a member without peers", () =>
    Effect.gen(function* () {
      expect(yield* decide({ isForced: true, hasPeers: false })).toMatchObject({
        donors: [],
        refusal: { obstacle: "noPeers" }
      })
    })
  )

  it.effect(
    "fails with the damage itself, and sets no graver mark, if the last copy cannot be read",
    () =>
      Effect.gen(function* () {
        const { cluster, markOf, one } = yield* setUp
        const damage = new RecordCorrupted({ record: "names", groupId, reason: "missing" })
        const load = StateRebuild.around(Effect.fail(damage)).pipe(
          Effect.updateService(Rebuilds, withoutPeers)
        )
        markOf(one).set("scan")
        expect(yield* Effect.flip(cluster.on(one, load))).toBe(damage)
        expect(markOf(one).current()).toBe("scan")
      })
  )

  it.effect("keeps an outvoted state that has become the last copy", () =>
    Effect.gen(function* () {
      expect(yield* decide({ reason: "outvoted", hasPeers: false })).toMatchObject({
        donors: [],
        refusal: undefined
      })
    })
  )

  it.effect(
    "asks each donor once if the old state can serve, and first the member that got its vote",
    () =>
      Effect.gen(function* () {
        const { donors, refusal, vote } = yield* decide({ reason: "scan" })
        expect({ donors, refusal }).toEqual({
          donors: [vote, expect.any(Number)],
          refusal: undefined
        })
      })
  )

  it.effect("does not receive a state from before the last change of the KEKs", () =>
    Effect.gen(function* () {
      const { applied, caughtUp, cluster, cutOff, leader, lose, one, other, reopen } = yield* setUp
      const admin = Context.get(cluster.services(leader), EncryptionAdmin)
      yield* Effect.andThen(inTime(admin.enableStorageEnvelope), caughtUp)
      cutOff(other)
      const { slotKey: publicKey } = new KeyEncryptionKey(Buffer.alloc(32, 9))
      yield* inTime(admin.addSlot({ name: "new", kind: "node", publicKey }))
      yield* until(() => applied(one) === applied(leader))
      yield* Effect.andThen(cluster.stop(leader), lose(one))
      let pieceCount = 0
      cluster.network.piece = () => Effect.sync(() => void pieceCount++)
      expect(yield* Effect.flip(reopen(one))).toMatchObject({ cause: { obstacle: "noDonor" } })
      expect(pieceCount).toBe(0)
    })
  )
})

it.effect(
  "a member notes a change of the KEKs for a later rebuild, even if no member has changed",
  () =>
    Effect.gen(function* () {
      const applier = {
        members: Members.empty,
        position: { index: 7 },
        sidecar: { rewrappedIndex: 0 }
      }
      const noted: Array<number> = []
      const keepPeers: Rebuilds["Service"]["keepPeers"] = ({ rewrappedIndex }) =>
        Effect.sync(() => void noted.push(rewrappedIndex))
      yield* StateRebuild.followPeers(() => Effect.sleep(1)).pipe(
        Effect.provideService(Applier, applier as never),
        Effect.provideService(Rebuilds, { keepPeers } as never),
        start
      )
      yield* TestClock.adjust(3)
      applier.sidecar = { rewrappedIndex: 7 }
      yield* TestClock.adjust(3)
      expect(noted).toEqual([0, 7])
    })
)
