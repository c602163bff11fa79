/** SPEC §18: the encryption checks the room before it changes anything, and leaves the clients a margin. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { ScrubHeldUp } from "../../../src/domain/encryption/scrub/Errors.ts"
import { RequestDied } from "../../../src/domain/server/api/Errors.ts"
import {
  Cutover,
  EncryptionAdmin,
  KekProviderNone,
  Kv,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import * as RoomCheck from "../../../src/layers/procedures/RoomCheck.ts"
import { answering } from "../../support/Answering.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { kek } from "../../support/MemoryNode.ts"

const mebibyte = 2 ** 20
const reserveBytes = 256 * mebibyte
const encrypt = runProcedure(NodeProcedures.encryptEverything())
const status = NodeStatus.useSync(({ read }) => read())
const fill = Effect.forEach(
  Array.from({ length: 300 }, (_, at) => at),
  (at) => Kv.put(`token/${at}`, "v".repeat(60)),
  { concurrency: 50, discard: true }
)

/** Collects the warnings that are logged. */
const logInto = (warnings: Array<string>) =>
  Logger.layer([
    Logger.make(({ logLevel, message }) => {
      if (logLevel === "Warn") warnings.push(String(message))
    })
  ])

/** Three members with a KEK, which have begun in plaintext. */
const plaintextCluster = Effect.gen(function* () {
  const names = ["n1", "n2", "n3"]
  const cluster = new MemoryCluster(names)
  const start = Effect.forEach(
    names,
    (name) =>
      Layer.build(
        Member.layerKvMemory({ cluster, nodeName: NodeName.make(name), beginSealed: false })
      ),
    { concurrency: "unbounded" }
  )
  yield* Effect.flatMap(start, ([first]) => Effect.provide(fill, first!)).pipe(
    Effect.scoped,
    Effect.provide(KekProviderNone.layer)
  )
  const members = yield* Effect.provide(start, kek())
  yield* Effect.provide(Kv.put("a", "1"), members[0]!)
  const statusOf = (member: (typeof members)[number]) => Context.get(member, NodeStatus).read()
  const leader = members.find((member) => statusOf(member).role === "Leader")!
  const follower = statusOf(members.find((member) => member !== leader)!).nodeName
  return { cluster, follower, leader, members }
})

it.effect(
  "encryptEverything fails with ScrubSpaceLow before it changes anything if a follower lacks disk space",
  () =>
    Effect.gen(function* () {
      const { cluster, follower, leader } = yield* plaintextCluster
      const disk = cluster.disk(follower)
      yield* Effect.gen(function* () {
        const { level } = yield* status
        disk.freeBytes = reserveBytes + 64 * mebibyte
        const refusal = yield* Effect.flip(encrypt)
        expect(refusal).toMatchObject({ _tag: "ScrubSpaceLow", nodeName: follower })
        expect(yield* status).toMatchObject({ level, phase: 0 })
        // Below the reserve, the figure covers that shortfall too.
        disk.freeBytes = reserveBytes - 20 * mebibyte
        const { neededBytes } = (yield* Effect.flip(encrypt)) as { neededBytes: number }
        disk.freeBytes += neededBytes
        expect((yield* encrypt).isClean).toBe(true)
        // A clean cluster needs no room.
        disk.freeBytes = reserveBytes
        expect((yield* encrypt).isClean).toBe(true)
      }).pipe(Effect.provide(leader))
    }).pipe(Effect.provide(Logger.layer([])), inTime)
)

it.effect(
  "if the store's quota is too small, encryptEverything fails before the cutover, but only warns after the cutover",
  () => {
    const warnings: Array<string> = []
    const disk = new MemoryDisk()
    const node = (storeBytesMax: number) =>
      Sealog.layerKvMemory({
        disk,
        nodeName: NodeName.make("n1"),
        settings: { storeBytesMax },
        beginSealed: false
      })
    return Effect.gen(function* () {
      const { dataBytes, level } = yield* Effect.andThen(fill, status).pipe(
        Effect.provide(Layer.provide(node(0), KekProviderNone.layer))
      )
      const bytesMax = Math.ceil(dataBytes! / 0.72)
      yield* Effect.gen(function* () {
        const refusal = yield* Effect.flip(encrypt)
        expect(refusal).toMatchObject({ _tag: "SpaceLow", nodeName: "n1", quota: { bytesMax } })
        expect(refusal.message).toMatch(
          /could exceed the quota of node n1: they need up to \d+ bytes.*--store-bytes-max to 1048576 /
        )
        expect(yield* status).toMatchObject({ level, phase: 0 })
        yield* (yield* EncryptionAdmin).enableStorageEnvelope
        expect((yield* Effect.flip(encrypt))._tag).toBe("SpaceLow")
        expect(warnings).toEqual([])
        yield* (yield* Cutover).enableRaftEnvelope
        const result = yield* encrypt
        const bytes = (yield* status).dataBytes
        const overQuota = [{ nodeName: "n1", bytes, bytesMax }]
        expect(result).toMatchObject({ isClean: true, overQuota })
        const last = `the store is over its quota, so puts can fail: n1 holds ${bytes} of ${bytesMax} bytes; delete keys and run \`sealog compact\`, or raise --store-bytes-max`
        expect(warnings).toEqual([expect.stringContaining(`its quota of ${bytesMax}`), last])
        // A run that finds the member clean says so too.
        expect(yield* encrypt).toMatchObject({ overQuota })
        expect(warnings.slice(2)).toEqual([last])
      }).pipe(Effect.provide(Layer.provide(node(bytesMax), kek())))
    }).pipe(Effect.provide(logInto(warnings)), inTime)
  }
)

it.effect("the space check before encryption only warns if a member cannot be measured", () =>
  Effect.gen(function* () {
    const heldUp = (reason: string) =>
      Effect.fail(new ScrubHeldUp({ cutoverIndex: 0, nodes: [{ nodeName: "n", reason }] } as never))
    const answers = [
      Effect.die("a silent member is not asked"),
      heldUp("silent"),
      Effect.succeed({ reason: "scrubbing" }),
      Effect.succeed({}),
      Effect.succeed({ room: { neededBytes: 5, freeBytes: 5 } })
    ]
    const nodes = answers.map((_, id) => ({
      id,
      nodeName: `n${id}`,
      ...(id > 0 && { status: {} })
    }))
    const room = yield* RoomCheck.measure(
      answering({
        EncryptionSurvey: Effect.succeed(nodes),
        EncryptionRoom: ({ memberId }) => answers[memberId]!
      })
    )
    yield* RoomCheck.requireEnough(room)
    expect(RoomCheck.warningsOf(room)).toEqual([
      "the room on n0 was not checked: it does not answer",
      "the room on n1 was not checked: it does not answer",
      "the room on n2 was not checked: it is scrubbing its files"
    ])
  })
)

const roomWithPeaks = (peaks: ReadonlyArray<number>, status: object) =>
  answering({
    EncryptionSurvey: Effect.succeed(peaks.map((_, id) => ({ id, nodeName: `n${id}`, status }))),
    EncryptionRoom: ({ memberId }) => {
      const sizes = { dataBytesMin: 80, dataBytesLikely: 90, dataBytesMax: 200 }
      const quota = { ...sizes, bytesMax: 100, dataBytesPeak: peaks[memberId] }
      return Effect.succeed({ room: { neededBytes: 0, freeBytes: 0, quota } })
    }
  })

it.effect(
  "an operator's request to encrypt is refused if the worst-case data size reaches a quota, unless re-encryption has already begun",
  () =>
    Effect.gen(function* () {
      const check = (peaks: ReadonlyArray<number>, status: object) =>
        Effect.flatMap(RoomCheck.measure(roomWithPeaks(peaks, status)), RoomCheck.requireEnough)
      for (const phase of [0, 1, 2]) {
        yield* check([99], { phase })
        expect(yield* Effect.isFailure(check([100], { phase }))).toBe(true)
        const refusal = yield* Effect.flip(check([99, 100, 120], { phase }))
        expect(refusal).toMatchObject({ nodeName: "n2", quota: { bytes: 120, bytesMax: 100 } })
      }
      for (const phase of [1, 2]) yield* check([120], { phase, rewrite: { endedIndex: 0 } })
    })
)

it.effect(
  "a program that encrypts its node only gets a warning if the likely data size fits the quota but the worst case does not",
  () =>
    Effect.gen(function* () {
      const room = yield* RoomCheck.measure(roomWithPeaks([99, 120], { phase: 0 }))
      const warnings = yield* RoomCheck.judgeForProgram(room)
      expect(warnings).toEqual([expect.stringContaining("n1 take 80 to 120 bytes")])
    })
)

it.effect(
  "the quota check after encryption names each reachable member whose data has reached its own quota",
  () =>
    Effect.gen(function* () {
      const sized = (nodeName: string) => ({ nodeName, dataBytes: 100 })
      const room = { quotas: new Map(Object.entries({ n1: 100, n2: 101, n3: 99, silent: 1 })) }
      const namesOf = (statusSurvey: Effect.Effect<unknown, unknown>) =>
        Effect.map(
          RoomCheck.overQuotaOf(
            answering({ AdminStatus: Effect.succeed(sized("n1")), StatusSurvey: statusSurvey }),
            room as never
          ),
          (members) => members.map(({ nodeName }) => nodeName)
        )
      expect(yield* namesOf(Effect.succeed(["n2", "n3", "unlimited"].map(sized)))).toEqual([
        "n1",
        "n3"
      ])
      expect(yield* namesOf(Effect.fail(new RequestDied({ endpoint: "n", cause: "" })))).toEqual([
        "n1"
      ])
    })
)

it.effect(
  "after a key rotation, low disk space on any member keeps a rewrite from beginning, while puts still work",
  () => {
    const warnings: Array<string> = []
    return Effect.gen(function* () {
      const { cluster, members } = yield* plaintextCluster
      yield* Effect.gen(function* () {
        yield* encrypt
        const statuses = members.map((member) => Context.get(member, NodeStatus).read())
        const [leader, follower] = ["Leader", "Follower"].map(
          (role) => statuses.find((one) => one.role === role)!.nodeName
        )
        const { freeBytes } = cluster.disk(leader!)
        const { replacedKeyId: keyId } = yield* runProcedure(
          NodeProcedures.rotateDek({ purpose: "storage" })
        )
        const retire = runProcedure(NodeProcedures.retireDek({ keyId }))
        const rewrite = EncryptionAdmin.useSync((admin) => admin.status().rewrite)
        const { begunIndex } = (yield* rewrite)!
        for (const nodeName of [leader!, follower!]) {
          cluster.disk(nodeName).freeBytes = reserveBytes + 40 * mebibyte
          yield* Effect.sleep("2 seconds")
          if (nodeName === follower) cluster.disk(leader!).freeBytes = freeBytes
          expect(yield* Effect.flip(retire)).toMatchObject({ _tag: "ScrubSpaceLow", nodeName })
          yield* Kv.put("b", "2")
          yield* Effect.sleep("2 seconds")
          expect(yield* rewrite).toMatchObject({ begunIndex })
        }
        expect(warnings).toEqual([])
        cluster.disk(follower!).freeBytes = freeBytes
        yield* retire
      }).pipe(Effect.provide(members[0]!))
    }).pipe(Effect.provide(logInto(warnings)), inTime)
  }
)

it.effect(
  "three members that run encryptEverything concurrently all succeed and log no warnings",
  () => {
    const warnings: Array<string> = []
    return Effect.gen(function* () {
      const { members } = yield* plaintextCluster
      warnings.length = 0
      const results = yield* Effect.forEach(
        members,
        (member, at) => Effect.delay(Effect.provide(encrypt, member), at),
        { concurrency: "unbounded" }
      )
      expect(results.map(({ isClean }) => isClean)).toEqual([true, true, true])
      expect(warnings).toEqual([])
    }).pipe(Effect.provide(logInto(warnings)), inTime)
  }
)
