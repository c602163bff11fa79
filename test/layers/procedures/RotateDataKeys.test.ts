/** SPEC §18: a full rotation resumes from its record, loses no value, and keeps the keys of fingerprints. */
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { LogIndex } from "../../../src/domain/Ids.ts"
import * as Limits from "../../../src/domain/Limits.ts"
import {
  EncryptionAdmin,
  type KekProvider,
  Kv,
  Member,
  NodeName,
  NodeProcedures,
  runProcedure
} from "../../../src/index.ts"
import {
  type Client,
  latestEncryptionStatus
} from "../../../src/layers/procedures/ProcedureClient.ts"
import * as RenewKey from "../../../src/layers/procedures/RenewKey.ts"
import * as Rewrite from "../../../src/layers/procedures/Rewrite.ts"
import * as RotateDataKeys from "../../../src/layers/procedures/RotateDataKeys.ts"
import { answering } from "../../support/Answering.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { kek } from "../../support/MemoryNode.ts"
import { besideOlder, upgradedCluster, withClient } from "./UpgradedCluster.ts"

const ignore = () => Effect.void
const rotate = runProcedure(NodeProcedures.rotateDataKeys())
const status = withClient(latestEncryptionStatus)
const idsOf = ({ keys }: Effect.Success<typeof status>) => keys.map(({ id }) => id).toSorted()
const unfinished = withClient(({ call }) =>
  Effect.map(call("AdminStatus"), ({ unfinished }) => unfinished!.map(({ command }) => command))
)

const names = Array.from({ length: 12 }, (_, at) => `key-${at}`)
const fill = Effect.forEach(names, (name) => Kv.put(name, `value of ${name}`), { discard: true })
const expectValues = Effect.forEach(names, (name) =>
  Effect.map(Kv.getText(name), (text) => expect(text).toBe(`value of ${name}`))
)

/** Runs the procedure until the event that announces this step. */
const stopBefore = (step: string) =>
  Stream.runDrain(
    Stream.takeUntil(
      NodeProcedures.rotateDataKeys(),
      (event) => event._tag === "Step" && event.step === step
    )
  )

/** Dies once `count` requests have changed the cluster, as if the last answer was lost. */
function dyingAfter(count: number, client: Client): Client {
  let doneCount = 0
  const counted = <A, E>(request: Effect.Effect<A, E>) =>
    Effect.tap(request, () => (++doneCount === count ? Effect.die("killed") : Effect.void))
  const changes = ["UpgradeToNewest", "RotateDek", "RewriteByCopy", "ScrubMember", "RotationBegin"]
  return {
    ...client,
    call: (tag, ...payload) =>
      changes.includes(tag) ? counted(client.call(tag, ...payload)) : client.call(tag, ...payload)
  }
}

/** Makes the cluster look as if it had room for only `freeCount` more data keys. */
function withRoomFor(freeCount: number, client: Client): Client {
  const padded = Effect.map(client.call("EncryptionStatus"), ({ keys, ...rest }) => {
    const length = Limits.dataKeysMax - freeCount - keys.length
    const unused = Array.from({ length }, () => ({ ...keys[0]!, isActive: false }))
    return { ...rest, keys: [...keys, ...unused] }
  })
  return answering({ EncryptionStatus: padded }, client)
}

const test = (
  title: string,
  body: () => Generator<Effect.Effect<unknown, unknown, KekProvider | Scope.Scope>, void>
) =>
  it.effect(title, () =>
    inTime(Effect.provide(Effect.scoped(Effect.gen(body)), [kek(), Logger.layer([])]), 200_000)
  )

test("a rotation leaves two new keys, and the key of the fingerprint, which encrypts nothing", function* () {
  const { follower } = yield* upgradedCluster(false, fill)
  yield* Effect.gen(function* () {
    yield* runProcedure(NodeProcedures.encryptEverything())
    const first = yield* status
    const keyId = first.keys.find(({ purpose }) => purpose === "storage")!.id
    for (const _ of [1, 2]) {
      const before = yield* status
      const result = yield* rotate
      const after = yield* status
      expect(result).toMatchObject({ wasResumed: false, keptKeys: [{ keyId }] })
      expect([...result.retiredKeyIds, keyId].toSorted()).toEqual(idsOf(before))
      expect(idsOf(after)).toEqual([keyId, result.storageKeyId, result.raftKeyId].toSorted())
      expect(after.keys.filter((key) => key.isFingerprintOnly)).toMatchObject([{ id: keyId }])
      expect(after.fingerprint).toBe(first.fingerprint)
      yield* expectValues
    }
    expect((yield* runProcedure(NodeProcedures.checkCluster())).isClean).toBe(true)
  }).pipe(Effect.provide(follower))
})

describe("a rotation ends with the keys that it has created, after a restart of all members,", () => {
  const steps = ["raise", "record", "raft key", "storage key", "order"]
  for (const [at, step] of [...steps, "first copy", "second copy", "last copy"].entries()) {
    test(`if it was killed after the ${step}`, function* () {
      const { before, cluster, killed } = yield* Effect.gen(function* () {
        const { cluster, follower } = yield* upgradedCluster(true, fill)
        return yield* Effect.gen(function* () {
          const before = yield* status
          const run = withClient((client) =>
            Effect.catchDefect(
              RotateDataKeys.run(dyingAfter(at + 1, client), ignore, ignore),
              Effect.succeed
            )
          )
          expect(yield* run).toBe("killed")
          yield* expectValues
          const killed = yield* status
          expect(yield* unfinished).toEqual(at === 0 ? [] : ["sealog encryption rotate"])
          expect(killed.keys.filter((key) => key.isFingerprintOnly)).toEqual([])
          return { before, cluster, killed }
        }).pipe(Effect.provide(follower))
      }).pipe(Effect.scoped)
      const [member] = yield* Effect.forEach(
        ["n1", "n2", "n3"].map((name) => NodeName.make(name)),
        (nodeName) => Layer.build(Member.layerKvMemory({ cluster, nodeName })),
        { concurrency: "unbounded" }
      )
      yield* Effect.gen(function* () {
        const result = yield* rotate
        const active = [result.storageKeyId, result.raftKeyId]
        expect(result.wasResumed).toBe(at > 0)
        expect([...idsOf(before), ...active]).toEqual(expect.arrayContaining(idsOf(killed)))
        expect(idsOf(before).filter((id) => active.includes(id))).toEqual([])
        expect(idsOf(yield* status)).toEqual([...active, result.keptKeys[0]!.keyId].toSorted())
        expect(["n1", "n2", "n3"].map((name) => cluster.disk(name).generation)).toEqual([1, 1, 1])
        expect(yield* unfinished).toEqual([])
        yield* expectValues
      }).pipe(Effect.provide(member!))
    })
  }
})

test("a rotation ends if some old keys are gone already", function* () {
  const { leader } = yield* upgradedCluster(true, fill)
  yield* Effect.gen(function* () {
    const keyId = (yield* status).keys.find(({ purpose }) => purpose === "raft")!.id
    yield* stopBefore("retire")
    yield* runProcedure(NodeProcedures.retireDek({ keyId }))
    const before = yield* status
    expect(yield* rotate).toMatchObject({ wasResumed: true, retiredKeyIds: [] })
    expect([idsOf(yield* status), yield* unfinished]).toEqual([idsOf(before), []])
  }).pipe(Effect.provide(leader))
})

test("a rotation needs room only for the data keys that it has yet to create", function* () {
  const { leader } = yield* upgradedCluster(true)
  const checkWith = (freeCount: number) =>
    withClient((client) => RotateDataKeys.check(withRoomFor(freeCount, client), ignore))
  yield* Effect.gen(function* () {
    expect((yield* checkWith(2)).status.rotation).toBeUndefined()
    yield* stopBefore("rewrite")
    expect((yield* checkWith(0)).status.keys).toHaveLength(Limits.dataKeysMax)
  }).pipe(Effect.provide(leader))
})

test("two concurrent runs share one rotation, beside a writer", function* () {
  const { follower, leader } = yield* upgradedCluster(true, fill)
  const write = Effect.forever(Effect.andThen(Effect.ignore(fill), Effect.sleep(500)))
  const [one, other] = yield* Effect.raceFirst(
    Effect.forEach([leader, follower], (member) => Effect.provide(rotate, member), {
      concurrency: 2
    }),
    Effect.provide(write, follower)
  )
  const { begunIndex, keptKeys, raftKeyId, storageKeyId } = one!
  expect(other).toMatchObject({ begunIndex, keptKeys, raftKeyId, storageKeyId })
  expect((yield* Effect.provide(status, leader)).keys).toHaveLength(3)
  yield* Effect.provide(expectValues, leader)
})

test("the leader deletes no key, and records no proof, before the last member has copied", function* () {
  const { leader } = yield* upgradedCluster(true, fill)
  yield* Effect.gen(function* () {
    for (const count of [2, 2, 1, 2]) {
      yield* withClient((client) =>
        Effect.exit(RotateDataKeys.run(dyingAfter(count, client), ignore, ignore))
      )
      const before = yield* status
      const begunIndex = Number.MAX_SAFE_INTEGER as LogIndex
      const finish = withClient((client) => client.call("RotationFinish", { begunIndex }))
      expect(yield* Effect.flip(finish)).toMatchObject({ _tag: "DekNeeded" })
      const after = yield* status
      expect([idsOf(after), after.rotation?.finishedIndex]).toEqual([idsOf(before), 0])
    }
  }).pipe(Effect.provide(leader))
})

test("a rotation drops the entries under the old raft key, if a rewrite came before its new raft key", function* () {
  const { leader } = yield* upgradedCluster(true, fill)
  yield* Effect.gen(function* () {
    yield* withClient((client) =>
      Effect.exit(RotateDataKeys.run(dyingAfter(2, client), ignore, ignore))
    )
    yield* runProcedure(NodeProcedures.rotateDek({ purpose: "storage" }))
    yield* withClient((client) => Rewrite.run(client, ignore, ignore))
    yield* fill
    expect((yield* rotate).retiredKeyIds).toHaveLength(1)
    yield* expectValues
  }).pipe(Effect.provide(leader))
})

test("a renewal of the fingerprint outdates the keys of a running rotation, and an access file keeps its key", function* () {
  const { leader } = yield* upgradedCluster(true, fill)
  yield* Effect.gen(function* () {
    const keyId = (yield* status).keys.find(({ purpose }) => purpose === "storage")!.id
    const grant = { name: "shop", role: "read", prefix: new Uint8Array(), pin: "1".repeat(64) }
    yield* withClient((client) => client.call("AccessAdd", grant as never))
    yield* stopBefore("retire")
    const leaked = idsOf(yield* status)
    yield* withClient(RenewKey.run)
    const renewed = (yield* status).keys.find(({ id }) => !leaked.includes(id))!.id
    const { keptKeys, retiredKeyIds } = yield* rotate
    expect([...retiredKeyIds, keyId].toSorted()).toEqual(leaked)
    expect(keptKeys).toHaveLength(2)
    expect(keptKeys).toEqual(
      expect.arrayContaining([{ keyId, clients: ["shop"] }, { keyId: renewed }])
    )
    yield* withClient((client) => client.call("AccessRemove", { name: "shop" }))
    expect((yield* rotate).keptKeys).toEqual([{ keyId: renewed }])
    yield* expectValues
  }).pipe(Effect.provide(leader))
})

test("a rotation keeps each fingerprint that a client may have been given since it last connected", function* () {
  const { leader } = yield* upgradedCluster(true)
  yield* Effect.gen(function* () {
    const grant = { name: "shop", role: "read", prefix: new Uint8Array(), pin: "1".repeat(64) }
    yield* withClient((client) => client.call("AccessAdd", grant as never))
    const { keptKeys, storageKeyId: withoutFingerprint } = yield* rotate
    yield* withClient(RenewKey.run)
    const given = (yield* status).keys.find((key) => key.isActive && key.purpose === "storage")!.id
    yield* withClient(RenewKey.run)
    const result = yield* rotate
    expect(result.keptKeys).toEqual(
      expect.arrayContaining(
        [keptKeys[0]!.keyId, given].map((keyId) => ({ keyId, clients: ["shop"] }))
      )
    )
    expect(result.retiredKeyIds).toContain(withoutFingerprint)
  }).pipe(Effect.provide(leader))
})

describe("if the fingerprint is renewed during the copies, a run", () => {
  /** Returns the outcome of a run, and the keys that existed at the last of `count` renewals. */
  const besideRenewals = (count: number) =>
    withClient(
      Effect.fnUntraced(function* (client: Client) {
        const leaked: Array<ReturnType<typeof idsOf>> = []
        const renew = Effect.gen(function* () {
          leaked.push(idsOf(yield* latestEncryptionStatus(client)))
          yield* RenewKey.run(client)
        })
        const report = (event: RotateDataKeys.Event) =>
          event._tag === "Step" && event.step === "retire" && leaked.length < count
            ? Effect.orDie(renew)
            : Effect.void
        const outcome = yield* Effect.result(RotateDataKeys.run(client, report, ignore))
        return { leaked: leaked.at(-1)!, outcome }
      })
    )

  test("replaces its own keys too, and leaves nothing unfinished", function* () {
    const { leader } = yield* upgradedCluster(true, fill)
    yield* Effect.gen(function* () {
      const { leaked, outcome } = yield* besideRenewals(1)
      const { retiredKeyIds } = yield* Effect.fromResult(outcome)
      expect([yield* unfinished, retiredKeyIds.toSorted()]).toEqual([[], leaked])
      yield* expectValues
    }).pipe(Effect.provide(leader))
  })

  test("fails if that happens each time", function* () {
    const { leader } = yield* upgradedCluster(true)
    const { outcome } = yield* Effect.provide(besideRenewals(Number.POSITIVE_INFINITY), leader)
    expect(outcome).toMatchObject({ failure: { _tag: "RewriteIncomplete" } })
  })
})

describe("a rotation changes nothing", () => {
  const obstacles = {
    "is silent": "ScrubHeldUp",
    "runs the previous release": "CapabilityCheckFailed",
    "lacks room for a copy": "ScrubSpaceLow"
  }
  for (const [obstacle, tag] of Object.entries(obstacles)) {
    test(`and names the member, if one ${obstacle}`, function* () {
      const { cluster, followerName, leader, statuses } = yield* upgradedCluster(true)
      const before = yield* Effect.provide(status, leader)
      if (obstacle === "is silent") cluster.isolate(followerName)
      if (obstacle === "lacks room for a copy") cluster.disk(followerName).freeBytes = 300 << 20
      const run = withClient((client) =>
        RotateDataKeys.run(
          obstacle === "runs the previous release" ? besideOlder(client, followerName) : client,
          ignore,
          () => Effect.die("a refused rotation warns of no raise")
        )
      )
      const failure = yield* Effect.flip(Effect.provide(run, leader))
      expect([failure._tag, failure.message]).toEqual([tag, expect.stringContaining(followerName)])
      expect(statuses().map(({ level }) => level)).toEqual([12, 12, 12])
      const after = Context.get(leader, EncryptionAdmin).status()
      expect([idsOf(after), after.rotation]).toEqual([idsOf(before), undefined])
    })
  }

  test("if the limit of data keys leaves no room for both new keys", function* () {
    const { leader, statuses } = yield* upgradedCluster(true)
    const run = withClient((client) => RotateDataKeys.run(withRoomFor(1, client), ignore, ignore))
    expect(yield* Effect.flip(Effect.provide(run, leader))).toMatchObject({ _tag: "TooManyDeks" })
    expect(statuses().map(({ level }) => level)).toEqual([12, 12, 12])
    expect(yield* Effect.provide(unfinished, leader)).toEqual([])
  })

  test("below its level, even if a client asks for the record", function* () {
    const { leader } = yield* upgradedCluster(true)
    const previousIndex = 0 as LogIndex
    const begin = withClient((client) => client.call("RotationBegin", { previousIndex }))
    expect(yield* Effect.flip(Effect.provide(begin, leader))).toMatchObject({
      _tag: "CapabilityCheckFailed",
      level: 12
    })
  })

  test("in a plaintext store, or before its encryption has ended", function* () {
    const { leader } = yield* upgradedCluster(false)
    yield* Effect.gen(function* () {
      for (const step of ["storageEnvelope", "cutover", "rewrite", "scrub"]) {
        const isDue = (event: { readonly _tag: string; readonly step?: string }) =>
          event._tag === "Step" && event.step === step
        yield* Stream.runDrain(Stream.takeUntil(NodeProcedures.encryptEverything(), isDue))
        const before = yield* status
        expect(yield* Effect.flip(rotate)).toMatchObject({
          _tag: "EncryptionUnfinished",
          message: expect.stringContaining("`sealog encryption enable`")
        })
        const after = yield* status
        expect([idsOf(after), after.rotation]).toEqual([idsOf(before), undefined])
      }
    }).pipe(Effect.provide(leader))
  })
})
