/** `NodeProcedures` on a log in a database. A clean result is true of the rows and of the directories. */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { Scanner } from "../../../scripts/processes/Scanner.ts"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import type { GroupId } from "../../../src/domain/Ids.ts"
import * as SnapshotPointerRecord from "../../../src/domain/replication/log/SnapshotPointerRecord.ts"
import * as Position from "../../../src/domain/replication/raft/Position.ts"
import {
  auditReasons,
  EncryptionAdmin,
  KeyEncryptionKey,
  Kv,
  NodeName,
  NodeProcedures,
  Replica,
  restoreSnapshot,
  runProcedure,
  Sealog,
  StateMachine
} from "../../../src/index.ts"
import { OwnNode } from "../../../src/layers/node/OwnNode.ts"
import type { StoredLog } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import {
  LogMove,
  MemoryDatabase,
  MovableNode,
  SharedLogMemory,
  SharedNode
} from "../../../src/shared.ts"
import { LogLines } from "../../support/LogLines.ts"
import { kek } from "../../support/MemoryNode.ts"
import { cutOver, enableStorage } from "../../support/NodeCalls.ts"

const log = "orders"
const nodeName = NodeName.make("n1")
const [name, value] = ["patients/jane-doe", "tested positive"]
const short = { compactionEntries: 20, compactionTailEntries: 5 }
const plain = { beginSealed: false } as const
const required = { sealing: "required" } as const

const write = Kv.put(name, value)
const read = Kv.getText(name)
const move = LogMove.use((service) => service.move)
const cutOverOnly = Effect.andThen(enableStorage, cutOver)
const encrypt = runProcedure(NodeProcedures.encryptEverything())
const needsNoScrub = { isClean: true, scrub: { members: [{ wasClean: true }] } }
const audit = OwnNode.use(({ connect }) =>
  Effect.scoped(Effect.flatMap(connect, (rpc) => rpc.ClusterAudit()))
)
const ownAudit = Effect.map(audit, ({ members }) => members[0]!.audit!)
const newDirectory = TemporaryDirectory.make("state")
const secretsIn = (directory: string) =>
  new Scanner([name, value]).searchDirectory(directory).map(({ secret }) => secret)

class Database extends MemoryDatabase {
  readonly lines = new LogLines()
  /** Like a process that is killed after a compaction has stored its pointer. */
  losesTrims = false
  /** Another process takes the log over just before the first write that changes this part. */
  fencesAt: ((stored: StoredLog) => unknown) | undefined
  snapshotCount = 0

  override write(logName: string, changed: StoredLog): void {
    const stored = this.read(log)
    if (this.losesTrims && changed.head.trimmed !== stored.head.trimmed) return
    if (this.fencesAt?.(changed) !== this.fencesAt?.(stored)) {
      this.fencesAt = undefined
      const lead = { term: Position.nextTerm(stored.head.lead.term), leader: "other" }
      super.write(logName, { ...stored, head: { ...stored.head, lead } })
      throw new Error("the write was lost")
    }
    if (changed.snapshot !== stored.snapshot) this.snapshotCount += 1
    super.write(logName, changed)
  }

  get secrets(): ReadonlyArray<string> {
    const { entries, head, records, snapshot } = this.read(log)
    const first = (head.trimmed.index + 1) as typeof head.last.index
    const bodies = entries.slice(first, head.last.index).map(({ data }) => data)
    const bytes = Buffer.concat([...bodies, ...records.values(), ...(snapshot?.pieces ?? [])])
    return [name, value].filter((secret) => bytes.includes(secret))
  }

  get warnings(): ReadonlyArray<string> {
    return this.lines.all.flatMap(({ message }) =>
      String(message).includes("encryptEverything") ? [String(message)] : []
    )
  }

  around<A, E, R>(node: Layer.Layer<A, E, R>, provider = kek()) {
    const shared = SharedLogMemory.layer({ database: this, log })
    return Layer.provide(node, [shared, provider, Logger.layer([this.lines.logger])])
  }

  open(options: SharedNode.Options, provider = kek()) {
    return Effect.provide(this.around(SharedNode.layerKv(options), provider))
  }

  openMovable(directory: string, provider = kek()) {
    const node = MovableNode.layerKv({ ...plain, directory, nodeName })
    return Effect.provide(this.around(node, provider))
  }

  /** Writes the secrets, and then other keys until a snapshot has the secrets. */
  fill(options: SharedNode.Options) {
    return Effect.gen({ self: this }, function* () {
      yield* write
      const { index } = this.read(log).head.last
      while ((this.read(log).snapshot?.at.index ?? 0) < index) yield* Kv.put("other", "1")
      for (let count = 0; count < 5; count++) yield* Kv.put("other", "1")
    }).pipe(this.open({ ...options, settings: short }))
  }

  /** The log opens with `required`, and neither its rows nor a new directory hold a secret. */
  readonly expectClean = Effect.gen({ self: this }, function* () {
    expect(this.secrets).toEqual([])
    const directory = yield* newDirectory
    const warningCount = this.warnings.length
    yield* Effect.gen(function* () {
      expect(yield* read).toBe(value)
      expect(yield* encrypt).toMatchObject(needsNoScrub)
    }).pipe(this.open({ ...required, directory }))
    expect(secretsIn(directory)).toEqual([])
    expect(this.warnings).toHaveLength(warningCount)
  })
}

const scenario = (
  title: string,
  body: (database: Database) => Effect.fn.Return<void, unknown, Scope.Scope>
) => it.live(title, () => Effect.gen(() => body(new Database())))

describe("encryptEverything on a log in a database", () => {
  scenario(
    "leaves no plaintext in the database or the data directory, even while writes continue",
    function* (database) {
      const directory = yield* newDirectory
      yield* database.fill({ ...plain, directory })
      expect(database.secrets).toEqual([name, value])
      const result = yield* Effect.gen(function* () {
        const encrypting = yield* Effect.forkChild(encrypt)
        while (encrypting.pollUnsafe() === undefined) yield* Effect.delay(write, 2)
        return yield* Fiber.join(encrypting)
      }).pipe(database.open({ directory }))
      expect(result.isClean).toBe(true)
      expect(result.outOfReach?.join()).toMatch(
        /dead rows.*write-ahead.*server's own log.*standbys.*backups.*earlier/
      )
      expect(secretsIn(directory)).toEqual([])
      yield* database.expectClean
      yield* database.fill({})
      expect(database.secrets, "later snapshots are sealed without the option").toEqual([])
    }
  )

  scenario(
    "leaves no plaintext in the database of a node with a custom state machine",
    function* (database) {
      const machine = Layer.succeed(StateMachine, {
        apply: (request, store) => {
          store.put(Buffer.from(name), request)
          return request
        },
        read: (query) => query
      })
      const node = Layer.provide(database.around(SharedNode.layer(plain)), machine)
      const propose = Replica.use((replica) => replica.propose(Buffer.from(value)))
      expect((yield* Effect.provide(Effect.andThen(propose, encrypt), node)).isClean).toBe(true)
      expect(database.secrets).toEqual([])
    }
  )

  scenario(
    "removes the plaintext entries and snapshot that a cutover alone leaves in the database",
    function* (database) {
      yield* database.fill(plain)
      yield* Effect.gen(function* () {
        yield* Effect.andThen(write, cutOverOnly)
        const { database, entries } = yield* ownAudit
        expect(database?.snapshot).toBe("plaintext")
        expect(entries.clearCount).toBeGreaterThan(0)
        expect(auditReasons(yield* audit).join()).toContain(
          "snapshot in the database is not encrypted"
        )
      }).pipe(database.open({}))
      const refusal = yield* Effect.flip(database.open(required)(read))
      expect(refusal.message).toContain("encryptEverything")
      expect((yield* database.open({})(encrypt)).isClean).toBe(true)
      yield* database.expectClean
    }
  )

  scenario(
    "removes the plaintext that remains after `sealing: convert`, which the node warns of until then",
    function* (database) {
      const directory = yield* newDirectory
      yield* database.open(plain)(Effect.andThen(write, cutOverOnly))
      const converted = yield* database.open({ sealing: "convert" })(ownAudit)
      expect(converted.database?.snapshot).toBe("outdated")
      expect((yield* database.open({ ...required, directory })(encrypt)).isClean).toBe(true)
      expect(database.warnings).toEqual([expect.stringContaining(directory)])
      expect(secretsIn(directory)).toEqual([])
      yield* database.expectClean
    }
  )

  for (const options of [{ beginSealed: true }, required]) {
    scenario(
      `leaves no plaintext if the snapshot was saved at cluster level 10, with the option ${Object.keys(options)}`,
      function* (database) {
        yield* Effect.provideService(database.fill(options), LevelLimit, 10)
        expect((yield* database.open({})(encrypt)).isClean).toBe(true)
        yield* database.expectClean
      }
    )
  }

  scenario(
    "replaces a plaintext snapshot even if everything else is already encrypted",
    function* (database) {
      yield* Effect.provideService(database.fill({ beginSealed: true }), LevelLimit, 10)
      const { pieces } = database.read(log).snapshot!
      yield* Effect.gen(function* () {
        yield* encrypt
        const stored = database.read(log)
        database.write(log, { ...stored, snapshot: { at: stored.snapshot!.at, pieces } })
        yield* write
        expect((yield* ownAudit).database?.snapshot).toBe("plaintext")
        expect((yield* encrypt).isClean).toBe(true)
      }).pipe(database.open({}))
      yield* database.expectClean
    }
  )

  scenario(
    "removes the plaintext entries that an interrupted compaction has left",
    function* (database) {
      database.losesTrims = true
      yield* database.fill(plain)
      database.losesTrims = false
      expect(database.read(log).records.has("snapshotPointer")).toBe(true)
      yield* Effect.gen(function* () {
        expect((yield* ownAudit).firstIndex).toBe(1)
        expect((yield* encrypt).isClean).toBe(true)
      }).pipe(database.open({}))
      yield* database.expectClean
    }
  )
})

describe("a scrub of a log in a database", () => {
  const compact = runProcedure(NodeProcedures.compact())
  for (const [title, procedure] of Object.entries({ encrypt, compact })) {
    scenario(`stores the state once while writes continue: ${title}`, function* (database) {
      const directory = yield* newDirectory
      yield* Effect.gen(function* () {
        yield* write
        const running = yield* Effect.forkChild<unknown, unknown, OwnNode>(procedure)
        while (running.pollUnsafe() === undefined) yield* Effect.delay(write, 1)
        yield* Fiber.join(running)
      }).pipe(database.open({ ...plain, directory }))
      expect(database.snapshotCount).toBe(1)
    })
  }

  const steps: Record<string, (stored: StoredLog) => unknown> = {
    "switches to the new state": ({ records }) => records.get("snapshotPointer"),
    "stores the snapshot": ({ snapshot }) => snapshot,
    "stores the snapshot's pointer": ({ records, snapshot }) =>
      snapshot !== undefined && pointerIndexOf(records) >= snapshot.at.index,
    "trims the entries": ({ head }) => head.trimmed,
    "records its end": ({ records }) => records.get("writtenAnew")
  }
  const pointerIndexOf = (records: StoredLog["records"]) =>
    Result.getOrThrow(SnapshotPointerRecord.decode(0 as GroupId, records.get("snapshotPointer")!))
      .index

  describe.each([false, true])("(with a directory: %s)", (hasDirectory) => {
    for (const [step, part] of Object.entries(steps)) {
      scenario(`that fails as it ${step} is not clean until a second run`, function* (database) {
        const options = hasDirectory ? { directory: yield* newDirectory } : {}
        yield* database.fill({ ...plain, ...options })
        database.fencesAt = part
        expect((yield* database.open(options)(Effect.flip(encrypt)))._tag).toBe("NodeStopped")
        yield* Effect.gen(function* () {
          expect((yield* EncryptionAdmin).status().rewrite, "the rewrite is ordered").toBeDefined()
          expect(auditReasons(yield* audit)).not.toEqual([])
          expect((yield* encrypt).isClean).toBe(true)
        }).pipe(database.open(options))
        if (options.directory !== undefined) expect(secretsIn(options.directory)).toEqual([])
        yield* database.expectClean
      })
    }
  })
})

describe("encryptEverything on a MovableNode", () => {
  const expectClean = Effect.fnUntraced(function* (database: Database, directory: string) {
    expect(new Scanner([name, value, "BEGIN PRIVATE KEY"]).searchDirectory(directory)).toEqual([])
    expect(yield* database.openMovable(directory)(encrypt)).toMatchObject(needsNoScrub)
    yield* database.expectClean
  })

  scenario(
    "leaves no plaintext if it runs before the log moves to the database",
    function* (database) {
      const directory = yield* newDirectory
      const [, result] = yield* database.openMovable(directory)(Effect.all([write, encrypt, move]))
      expect(result).toMatchObject({ isClean: true })
      expect(result.outOfReach).toBeUndefined()
      yield* expectClean(database, directory)
    }
  )

  scenario(
    "leaves no plaintext in the old local log file if it runs after the move to the database",
    function* (database) {
      const directory = yield* newDirectory
      const [, , result] = yield* database.openMovable(directory)(
        Effect.all([write, move, encrypt])
      )
      expect(result.isClean).toBe(true)
      yield* expectClean(database, directory)
    }
  )

  scenario(
    "leaves no plaintext in the old local log file, even if another process has already encrypted the database",
    function* (database) {
      const directory = yield* newDirectory
      yield* database.openMovable(directory)(Effect.all([write, move]))
      yield* database.open({})(encrypt)
      yield* Effect.gen(function* () {
        expect((yield* ownAudit).logMayKeep).toBe("notWrittenAnew")
        expect((yield* encrypt).isClean).toBe(true)
      }).pipe(database.openMovable(directory))
      yield* expectClean(database, directory)
    }
  )
})

describe("on a log in a database, the procedure", () => {
  scenario(
    "saveSnapshot writes an encrypted backup that can be restored to a data directory",
    function* (database) {
      const folder = yield* newDirectory
      const [file, directory] = [join(folder, "backup"), join(folder, "restored")]
      const save = runProcedure(NodeProcedures.saveSnapshot({ to: file }))
      yield* database.open(required)(Effect.andThen(write, save))
      expect(existsSync(file)).toBe(true)
      expect(secretsIn(folder)).toEqual([])
      yield* Effect.provide(
        runProcedure(restoreSnapshot({ from: file, directory, nodeName })),
        kek()
      )
      const node = Layer.provide(Sealog.layerKv({ directory, nodeName }), kek())
      expect(yield* Effect.provide(read, node)).toBe(value)
    }
  )

  scenario(
    "retireDek removes the DEKs that rotateDek has replaced, and the data is still readable after a restart",
    function* (database) {
      yield* database.fill(required)
      yield* Effect.gen(function* () {
        for (const purpose of ["raft", "storage"] as const) {
          const { replacedKeyId } = yield* runProcedure(NodeProcedures.rotateDek({ purpose }))
          yield* runProcedure(NodeProcedures.retireDek({ keyId: replacedKeyId }))
        }
        expect((yield* EncryptionAdmin).status().keys).toHaveLength(2)
      }).pipe(database.open(required))
      yield* database.expectClean
    }
  )

  scenario(
    "retireDek removes every earlier entry, but leaves the log's copy to the scrub, which may run beside it",
    function* (database) {
      const rotate = runProcedure(NodeProcedures.rotateDek({ purpose: "storage" }))
      yield* Effect.gen(function* () {
        yield* write
        const [first, second] = [yield* rotate, yield* rotate]
        // The first retirement runs the rewrite, so the second needs no scrub.
        yield* runProcedure(NodeProcedures.retireDek({ keyId: first.replacedKeyId }))
        yield* write
        const { last } = database.read(log).head
        const { logIndex } = (yield* ownAudit).oldest!
        yield* runProcedure(NodeProcedures.retireDek({ keyId: second.replacedKeyId }))
        expect(database.read(log).head.trimmed.index).toBeGreaterThanOrEqual(last.index)
        expect((yield* ownAudit).oldest).toMatchObject({ logIndex })
      }).pipe(database.open(required))
    }
  )

  scenario(
    "rotateDataKeys resumes in another process, and removes every entry before it deletes a key",
    function* (database) {
      const procedure = NodeProcedures.rotateDataKeys()
      const isLastStep = (event: Stream.Success<typeof procedure>) =>
        event._tag === "Step" && event.step === "retire"
      yield* Effect.andThen(
        Kv.put("kept", "value"),
        Stream.runDrain(Stream.takeUntil(procedure, isLastStep))
      ).pipe(database.open(required))
      yield* Effect.gen(function* () {
        yield* write
        const { last } = database.read(log).head
        const { keptKeys, retiredKeyIds, wasResumed } = yield* runProcedure(procedure)
        expect([wasResumed, keptKeys.length, retiredKeyIds.length]).toEqual([true, 1, 1])
        expect(database.read(log).head.trimmed.index).toBeGreaterThanOrEqual(last.index)
      }).pipe(database.open(required))
      expect(yield* Kv.getText("kept").pipe(database.open(required))).toBe("value")
    }
  )

  scenario("changeKek leaves a log that only the new KEK opens", function* (database) {
    yield* database.fill(required)
    const newKek = new KeyEncryptionKey(Buffer.alloc(32, 8))
    const change = runProcedure(NodeProcedures.changeKek({ name: "next", kek: newKek }))
    const refusal = yield* database.open(required)(Effect.flip(change))
    expect(refusal._tag, "the node cannot load the new KEK").toBe("SlotNeeded")
    const result = yield* database.open(required, kek(8))(change)
    expect(result.removed).toEqual(["kek"])
    expect(result.uncompacted).toBeUndefined()
    expect((yield* Effect.flip(database.open(required)(read)))._tag).toBe("KekMismatch")
    expect(yield* database.open(required, kek(8))(read)).toBe(value)
  })

  scenario(
    "compact removes every entry that its snapshot covers, and checkCluster then finds no damage",
    function* (database) {
      const compact = runProcedure(NodeProcedures.compact())
      const check = runProcedure(NodeProcedures.checkCluster())
      const [, , { isClean }] = yield* database.open(plain)(Effect.all([write, compact, check]))
      expect(isClean).toBe(true)
      const { head, snapshot } = database.read(log)
      expect(head.trimmed).toEqual(snapshot?.at)
      expect(yield* database.open({})(read)).toBe(value)
    }
  )

  scenario(
    "purge is not supported, and fails with PurgeRefused without writing an entry",
    function* (database) {
      yield* Effect.provideService(database.open(required)(write), LevelLimit, 11)
      yield* Effect.gen(function* () {
        yield* write
        const { last } = database.read(log).head
        const refusal = yield* Effect.flip(runProcedure(NodeProcedures.purge()))
        expect(refusal).toMatchObject({ _tag: "PurgeRefused", reason: "database" })
        expect(database.read(log).head.last).toEqual(last)
      }).pipe(database.open(required))
    }
  )
})

describe.each([false, true])(
  "on a MovableNode (log already moved to the database: %s)",
  (isMoved) => {
    scenario(
      "DEK rotation, compaction, the cluster check, backup and KEK change succeed, and purge fails with PurgeRefused",
      function* (database) {
        const [directory, folder] = [yield* newDirectory, yield* newDirectory]
        const [file, restored] = [join(folder, "backup"), join(folder, "restored")]
        yield* Effect.gen(function* () {
          yield* Effect.all([write, encrypt, isMoved ? move : Effect.void])
          for (const purpose of ["raft", "storage"] as const) {
            const { replacedKeyId } = yield* runProcedure(NodeProcedures.rotateDek({ purpose }))
            yield* runProcedure(NodeProcedures.retireDek({ keyId: replacedKeyId }))
          }
          expect((yield* EncryptionAdmin).status().keys).toHaveLength(2)
          yield* runProcedure(NodeProcedures.compact())
          expect((yield* runProcedure(NodeProcedures.checkCluster())).isClean).toBe(true)
          const refusal = yield* Effect.flip(runProcedure(NodeProcedures.purge()))
          expect(refusal).toMatchObject({ _tag: "PurgeRefused", reason: "database" })
          yield* runProcedure(NodeProcedures.saveSnapshot({ to: file }))
        }).pipe(database.openMovable(directory))

        const restore = restoreSnapshot({ from: file, directory: restored, nodeName })
        yield* Effect.provide(runProcedure(restore), kek())
        const node = Layer.provide(Sealog.layerKv({ directory: restored, nodeName }), kek())
        expect(yield* Effect.provide(read, node)).toBe(value)

        const newKek = new KeyEncryptionKey(Buffer.alloc(32, 8))
        const change = runProcedure(NodeProcedures.changeKek({ name: "next", kek: newKek }))
        const refusal = yield* database.openMovable(directory)(Effect.flip(change))
        expect(refusal._tag, "the node cannot load the new KEK").toBe("SlotNeeded")
        expect((yield* database.openMovable(directory, kek(8))(change)).removed).toEqual(["kek"])
        expect((yield* Effect.flip(database.openMovable(directory)(read)))._tag).toBe("KekMismatch")
        expect(yield* database.openMovable(directory, kek(8))(read)).toBe(value)
      }
    )
  }
)

scenario(
  "a procedure fails with NodeStopped once another process has taken over the node's log in the database",
  function* (database) {
    const takeOver = database.open(plain)(write)
    yield* Effect.gen(function* () {
      const events = NodeProcedures.encryptEverything()
      const during = Stream.runForEach(events, (event) =>
        event._tag === "Step" && event.step === "cutover" ? takeOver : Effect.void
      )
      const failure = { _tag: "NodeStopped", message: expect.stringContaining("opened elsewhere") }
      expect(yield* Effect.flip(during)).toMatchObject(failure)
      expect(yield* Effect.flip(runProcedure(NodeProcedures.compact()))).toMatchObject(failure)
    }).pipe(database.open(plain))
    expect((yield* database.open(plain)(encrypt)).isClean).toBe(true)
    yield* database.expectClean
  }
)

scenario(
  "a warning from a node whose log is in a database includes the name of that log",
  function* (database) {
    for (const beginSealed of [false, undefined]) yield* database.open({ beginSealed })(Effect.void)
    expect(database.lines.warnings).toMatchObject([
      { message: expect.stringContaining("its log is plaintext"), fields: { log } }
    ])
  }
)
