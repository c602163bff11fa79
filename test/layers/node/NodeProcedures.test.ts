/** A program encrypts the node that it embeds, changes its keys and saves a backup, without a port. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import { randomWord, Scanner } from "../../../scripts/processes/Scanner.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import {
  auditReasons,
  EncryptionAdmin,
  KekProvider,
  KekProviderNone,
  KeyEncryptionKey,
  Kv,
  Member,
  MemoryCluster,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  Replica,
  restoreSnapshot,
  runProcedure,
  Sealog,
  StateMachine
} from "../../../src/index.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { kek, kekValue } from "../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

const nodeName = NodeName.make("n1")
const quiet = Logger.layer([])
const encrypt = runProcedure(NodeProcedures.encryptEverything())
const keyOf = (value: number) => new KeyEncryptionKey(Buffer.alloc(32, value))

/** The request `name=value` stores a value, and the query `name` reads it. */
const machine = Layer.succeed(StateMachine, {
  apply: (request, store) => {
    const [name, value] = Buffer.from(request).toString().split("=")
    store.put(Buffer.from(name!), Buffer.from(value!))
    return request
  },
  read: (query, store) => store.get(query)!.value
})
const byMachine = {
  put: (name: string, value: string) =>
    Replica.use(({ propose }) => propose(Buffer.from(`${name}=${value}`))),
  getText: (name: string) =>
    Replica.use(({ read }) =>
      Effect.map(read(Buffer.from(name)), (bytes) => Buffer.from(bytes).toString())
    )
}

interface Store<R> {
  readonly put: (name: string, value: string) => Effect.Effect<unknown, unknown, R>
  readonly getText: (name: string) => Effect.Effect<string | undefined, unknown, R>
}

describe("encryptEverything", () => {
  const leavesNoPlaintext = <R>(
    store: Store<R>,
    nodeOf: (
      options: Sealog.LmdbOptions
    ) => Layer.Layer<
      NoInfer<R> | Effect.Services<typeof encrypt>,
      unknown,
      KekProvider | StateMachine
    >
  ) =>
    Effect.gen(function* () {
      const directory = yield* temporaryDirectory
      const node = Layer.provide(nodeOf({ directory, nodeName, beginSealed: false }), [
        kek(),
        machine,
        quiet
      ])
      const [name, value] = [randomWord(), randomWord()]
      const search = () =>
        new Set(new Scanner([name, value]).searchDirectory(directory).map(({ secret }) => secret))
      let count = 0
      const write = Effect.suspend(() =>
        Effect.map(store.put(`${name}/${count}`, `${value}${count}`), () => count++)
      )
      yield* Effect.gen(function* () {
        yield* Effect.replicateEffect(write, 20)
        expect(search()).toEqual(new Set([name, value]))
        const encrypting = yield* Effect.forkChild(encrypt)
        while (encrypting.pollUnsafe() === undefined) yield* Effect.delay(write, 2)
        expect((yield* Fiber.join(encrypting)).isClean).toBe(true)
        expect(search()).toEqual(new Set())
        expect(readFileSync(join(directory, "NODE-KEY"), "latin1")).not.toContain("PRIVATE KEY")
        expect(yield* encrypt).toMatchObject({ isClean: true, cutover: { wasAlreadyActive: true } })
      }).pipe(Effect.provide(node))
      yield* Effect.gen(function* () {
        for (let at = 0; at < count; at++)
          expect(yield* store.getText(`${name}/${at}`)).toBe(`${value}${at}`)
      }).pipe(Effect.provide(node))
    })

  it.live(
    "leaves no plaintext key or value on the disk of a single node that runs the key-value store",
    () => leavesNoPlaintext(Kv, Sealog.layerKv)
  )
  it.live(
    "leaves no plaintext key or value on the disk of a single node that runs a custom state machine",
    () => leavesNoPlaintext(byMachine, Sealog.layer)
  )
  it.live(
    "leaves no plaintext key or value on the disk of a member that runs the key-value store",
    () => leavesNoPlaintext(Kv, Member.layerKv)
  )
  it.live(
    "leaves no plaintext key or value on the disk of a member that runs a custom state machine",
    () => leavesNoPlaintext(byMachine, Member.layer)
  )
  it.live(
    "leaves no plaintext key or value on the disk of a node that runs both the key-value store and a custom state machine",
    () =>
      leavesNoPlaintext(byMachine, (options) =>
        Sealog.layerKvWithMachine({ ...options, machinePrefixes: [] })
      )
  )

  it.effect("encrypts every member when it runs at a follower", () =>
    Effect.gen(function* () {
      const names = ["n1", "n2", "n3"]
      const cluster = new MemoryCluster(names)
      const members = yield* Effect.forEach(
        names,
        (name) =>
          Layer.build(
            Member.layerKvMemory({ cluster, nodeName: NodeName.make(name), beginSealed: false })
          ),
        { concurrency: "unbounded" }
      )
      yield* Effect.provide(Kv.put("a", "1"), members[0]!)
      const follower = members.find(
        (member) => Context.get(member, NodeStatus).read().role !== "Leader"
      )!
      const { audit, isClean } = yield* Effect.provide(encrypt, follower)
      expect(isClean).toBe(true)
      expect(audit.members.map((member) => member.audit?.sealsNames)).toEqual([true, true, true])
    }).pipe(Effect.provide([kek(), quiet]), inTime)
  )

  const startMembers = Effect.fnUntraced(function* (count: number) {
    const names = Array.from({ length: count }, (_, at) => NodeName.make(`n${at + 1}`))
    const cluster = new MemoryCluster(names)
    const members = yield* Effect.forEach(
      names,
      (nodeName) => Layer.build(Member.layerKvMemory({ cluster, nodeName, beginSealed: false })),
      { concurrency: "unbounded" }
    )
    yield* Effect.provide(Kv.put("a", "1"), members[0]!)
    return { cluster, members }
  })

  it.effect.each([3, 5, 7])(
    "ends with an audit that finds no plaintext if %i members all run it at once, and also if they repeat it",
    (count) =>
      Effect.gen(function* () {
        const { members } = yield* startMembers(count)
        const start = Effect.forEach(members, (member) => Effect.provide(encrypt, member), {
          concurrency: "unbounded"
        })
        for (const { audit, isClean } of [...(yield* start), ...(yield* start)]) {
          expect([isClean, auditReasons(audit)]).toEqual([true, []])
        }
      }).pipe(Effect.provide([kek(), quiet]), inTime)
  )

  it.effect.each(["rewrite", "scrub", "audit"])(
    "can resume while a member is unreachable only if the stored values are already encrypted; interrupted before the step: %s",
    (step) =>
      Effect.gen(function* () {
        const { cluster, members } = yield* startMembers(3)
        const withRole = (role: string) =>
          members.find((member) => Context.get(member, NodeStatus).read().role === role)!
        const procedure = NodeProcedures.encryptEverything()
        yield* procedure.pipe(
          Stream.takeUntil((event) => event._tag === "Step" && event.step === step),
          Stream.runDrain,
          Effect.provide(members[0]!)
        )
        const down = Context.get(withRole("Follower"), NodeStatus).read().nodeName
        cluster.isolate(down)
        const tags: Array<string> = []
        const again = runProcedure(procedure, ({ _tag }) =>
          Effect.sync(() => void tags.push(_tag))
        ).pipe(Effect.provide(withRole("Leader")))
        if (step === "rewrite") expect((yield* Effect.flip(again))._tag).toBe("ScrubHeldUp")
        else {
          const { audit, isClean } = yield* again
          expect(isClean).toBe(false)
          expect(auditReasons(audit).join()).toContain(`${down}: not audited`)
          expect(tags).not.toContain("ScrubWaiting")
        }
        cluster.heal()
        expect((yield* again).isClean).toBe(true)
        // The scrub waits a minute for the silent member.
      }).pipe(Effect.provide([kek(), quiet]), (test) => inTime(test, 100_000))
  )

  it.effect("encrypts a store of the first level", () =>
    Effect.gen(function* () {
      const node = Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed: false })
      yield* Kv.put("a", "1").pipe(
        Effect.provide(node),
        Effect.provideService(LevelLimit, Level.first)
      )
      yield* Effect.gen(function* () {
        const result = yield* runProcedure(NodeProcedures.encryptEverything())
        expect(result).toMatchObject({
          isClean: true,
          audit: { members: [{ audit: { sealsNames: true } }] }
        })
      }).pipe(Effect.provide(node))
    }).pipe(Effect.provide([kek(), quiet]), inTime)
  )

  it.effect("fails on a node without a KEK, and on a node that was closed", () =>
    Effect.gen(function* () {
      const closed = yield* Effect.gen(function* () {
        const node = yield* Layer.build(Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName }))
        expect((yield* Effect.flip(Effect.provide(encrypt, node)))._tag).toBe("KekUnavailable")
        return node
      }).pipe(Effect.scoped)
      expect((yield* Effect.flip(Effect.provide(encrypt, closed)))._tag).toBe("NodeStopped")
      expect(
        Context.getOption(closed, ClientTransport)._tag,
        "a node never stands in for a client"
      ).toBe("None")
    }).pipe(Effect.provide([KekProviderNone.layer, quiet]), inTime)
  )
})

it.effect.each([
  ["encryptEverything", { dryRun: true }],
  ["rotateDek", "raft"],
  ["retireDek", { keyId: "5" }],
  ["changeKek", { name: "new", kek: Buffer.alloc(32) }],
  ["saveSnapshot", { path: "backup" }]
] as const)(
  "the procedure %s refuses invalid options with a TypeError before it changes anything",
  ([name, options]) =>
    Effect.gen(function* () {
      const procedure = NodeProcedures[name](options as never) as ReturnType<
        typeof NodeProcedures.rotateDek
      >
      expect(String(yield* Effect.exit(runProcedure(procedure)))).toMatch(
        /TypeError.*nothing was changed/
      )
      expect(yield* NodeStatus.status).toMatchObject({ phase: 0 })
    }).pipe(
      Effect.provide(
        Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed: false })
      ),
      Effect.provide([kek(), quiet]),
      inTime
    )
)

describe("the data keys of an embedded node", () => {
  it.effect.each(["storage", "raft"] as const)(
    "can be removed with retireDek after rotateDek has replaced them, but not while they are active; key purpose: %s",
    (purpose) =>
      Effect.gen(function* () {
        yield* Kv.put("a", "1")
        const { keyId, replacedKeyId } = yield* runProcedure(NodeProcedures.rotateDek({ purpose }))
        const steps: Array<string> = []
        const retire = (id: typeof keyId) =>
          runProcedure(NodeProcedures.retireDek({ keyId: id }), (event) =>
            Effect.sync(() => void (event._tag === "Step" && steps.push(event.step)))
          )
        expect(yield* Effect.flip(retire(keyId))).toMatchObject({ places: [{ reason: "active" }] })
        expect(steps.splice(0)).toEqual(["retire"])
        yield* retire(replacedKeyId)
        expect(steps).toEqual(["retire", purpose === "raft" ? "scrub" : "rewrite", "retire"])
        expect((yield* EncryptionAdmin.status).keys.map(({ id }) => id)).not.toContain(
          replacedKeyId
        )
        expect(yield* Kv.getText("a")).toBe("1")
      }).pipe(
        Effect.provide(
          Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName, beginSealed: true })
        ),
        Effect.provide([kek(), quiet]),
        inTime
      )
  )

  it.live(
    "are protected only by the new KEK after changeKek, which fails until the node's KEK source returns that KEK",
    () =>
      Effect.gen(function* () {
        const node = Sealog.layerKv({
          directory: yield* temporaryDirectory,
          nodeName,
          beginSealed: true
        })
        let current = kekValue
        const source = Layer.succeed(KekProvider, {
          source: "test",
          load: Effect.sync(() => keyOf(current))
        })
        const change = NodeProcedures.changeKek({ name: "new", kek: keyOf(9) })
        yield* Effect.gen(function* () {
          yield* Kv.put("a", "1")
          expect((yield* Effect.flip(runProcedure(change)))._tag).toBe("SlotNeeded")
          const mistyped = NodeProcedures.changeKek({ name: "new", kek: keyOf(9), keep: ["kk"] })
          expect(yield* Effect.flip(runProcedure(mistyped))).toMatchObject({
            slotName: "kk",
            slotNames: ["kek", "new"]
          })
          const { waitsFor } = yield* runProcedure(change, (event) =>
            Effect.sync(() => {
              if (event._tag === "Step" && event.step === "removeSlots") current = 9
            })
          )
          expect(waitsFor).toEqual([])
        }).pipe(Effect.provide(Layer.provide(node, source)))
        const readWith = (value: number) =>
          Effect.provide(Kv.getText("a"), Layer.provide(node, kek(value)))
        expect((yield* Effect.flip(readWith(kekValue)))._tag).toBe("KekMismatch")
        expect(yield* readWith(9)).toBe("1")
      }).pipe(Effect.provide(quiet))
  )
})

it.live(
  "saveSnapshot on an embedded node writes a backup that can be restored, and refuses to overwrite an existing file",
  () =>
    Effect.gen(function* () {
      const parent = yield* temporaryDirectory
      const to = join(parent, "backup")
      const nodeAt = (name: string) =>
        Sealog.layer({ directory: join(parent, name), nodeName, beginSealed: true })
      const save = runProcedure(NodeProcedures.saveSnapshot({ to }))
      yield* Effect.gen(function* () {
        yield* byMachine.put("a", "1")
        const { bytes } = yield* save
        expect((yield* Effect.flip(save))._tag).toBe("SnapshotNotWritten")
        expect(readFileSync(to)).toHaveLength(bytes)
      }).pipe(Effect.provide(nodeAt("first")))
      const misspelt = { from: to, directory: join(parent, "second"), nodeName, fingerprnt: "a" }
      expect(String(yield* Effect.exit(runProcedure(restoreSnapshot(misspelt))))).toContain(
        "use `fingerprint`"
      )
      yield* runProcedure(
        restoreSnapshot({ from: to, directory: join(parent, "second"), nodeName })
      )
      expect(yield* Effect.provide(byMachine.getText("a"), nodeAt("second"))).toBe("1")
      const { unfinished = [] } = yield* Effect.provide(NodeStatus.status, nodeAt("second"))
      expect(unfinished, "it never held plaintext").toEqual([])
    }).pipe(Effect.provide([kek(), machine, quiet]))
)
