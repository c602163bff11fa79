/** With the option `sealing`, the operator of the database reads no key names and cannot force plaintext. */

import { assert, describe, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as References from "effect/References"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import { KeyEncryptionKey } from "../../../src/domain/encryption/DataKey.ts"
import { SharedLogUnavailable } from "../../../src/domain/replication/postgres/Errors.ts"
import * as SnapshotFile from "../../../src/domain/replication/snapshot/SnapshotFile.ts"
import { EncryptionAdmin, NodeName, NodeProcedures, runProcedure } from "../../../src/index.ts"
import * as KekProviderNone from "../../../src/layers/encryption/keys/KekProviderNone.ts"
import { groupId } from "../../../src/layers/node/Node.ts"
import { OwnNode } from "../../../src/layers/node/OwnNode.ts"
import type { StoredLog } from "../../../src/layers/replication/postgres/MemoryDatabase.ts"
import * as SharedSealingLive from "../../../src/layers/replication/postgres/SharedSealingLive.ts"
import { take as takeSnapshot } from "../../../src/layers/replication/postgres/Snapshot.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import type { KekProvider } from "../../../src/services/encryption/KekProvider.ts"
import { KeyRetirement } from "../../../src/services/encryption/KeyRetirement.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { SharedLog } from "../../../src/services/replication/SharedLog.ts"
import {
  LogMove,
  MemoryDatabase,
  MovableNode,
  SharedLogMemory,
  SharedNode
} from "../../../src/shared.ts"
import * as Fibers from "../../support/Fibers.ts"
import { kek, memoryNode } from "../../support/MemoryNode.ts"
import {
  cutOver,
  enableStorage,
  get,
  orderRewrite,
  put,
  ready,
  status
} from "../../support/NodeCalls.ts"

const log = "orders"
const name = "patients/jane-doe"
const required = { sealing: "required" } as const
const convert = { sealing: "convert" } as const
const short = { settings: { compactionEntries: 20, compactionTailEntries: 5 } }

const write = put(name, "positive")
const encrypt = Effect.andThen(enableStorage, cutOver)
const move = Effect.flatMap(LogMove, (service) => service.move)

const bytesOf = ({ entries, head, records, snapshot }: StoredLog): Buffer => {
  const first = (head.trimmed.index + 1) as typeof head.last.index
  const bodies = entries.slice(first, head.last.index).map(({ data }) => data)
  return Buffer.concat([...bodies, ...records.values(), ...(snapshot?.pieces ?? [])])
}

type Provider = Layer.Layer<KekProvider, never>

class Database extends MemoryDatabase {
  hasEverShownName = false
  losesNextSnapshot = false

  override write(logName: string, changed: StoredLog): void {
    if (this.losesNextSnapshot && changed.snapshot !== this.read(log).snapshot) {
      this.losesNextSnapshot = false
      this.nextWriteFault = "writeLost"
    }
    this.hasEverShownName ||= bytesOf(changed).includes(name)
    super.write(logName, changed)
  }

  get pieces(): ReadonlyArray<Uint8Array> {
    return this.read(log).snapshot!.pieces
  }

  set pieces(pieces: ReadonlyArray<Uint8Array>) {
    const stored = this.read(log)
    this.write(log, { ...stored, snapshot: { at: stored.snapshot!.at, pieces } })
  }

  /** Writes until all present entries are trimmed. */
  readonly compact = Effect.gen({ self: this }, function* () {
    const { index } = this.read(log).head.last
    while (this.read(log).head.trimmed.index < index) yield* put("other", "1")
  })

  open(options: SharedNode.Options, provider: Provider = kek()) {
    const shared = SharedLogMemory.layer({ database: this, log })
    return Layer.provide(SharedNode.layerKv({ beginSealed: false, ...options }), [shared, provider])
  }

  openMovable(options: Omit<MovableNode.Options, "nodeName">) {
    const node = MovableNode.layerKv({
      beginSealed: false,
      ...options,
      nodeName: NodeName.make("n1")
    })
    return Layer.provide(node, [SharedLogMemory.layer({ database: this, log }), kek()])
  }

  /** Opens the log, and asserts the value under `name`, or the reason or tag of the error. */
  expect(outcome: string, options: SharedNode.Options, provider?: Provider) {
    return Effect.provide(get(name), this.open(options, provider)).pipe(
      Effect.catch((error) => Effect.succeed("reason" in error ? error.reason : error._tag)),
      Effect.map((actual) => assert.strictEqual(actual, outcome))
    )
  }

  /** Writes the value into a snapshot. */
  fill(options: SharedNode.Options) {
    return Effect.provide(Effect.andThen(write, this.compact), this.open({ ...short, ...options }))
  }

  /** Below level 11, a log that is sealed from its first entry still gets plaintext snapshots. */
  readonly fillAtLevel10 = Effect.provideService(this.fill({ beginSealed: true }), LevelLimit, 10)
}

/** `SealingBugs.ts` names the scenario that must fail with each planted bug. */
const scenario = (
  title: string,
  body: (database: Database) => Effect.fn.Return<void, unknown, Scope.Scope>
) =>
  it.live(title, () =>
    Effect.gen(() => body(new Database())).pipe(
      Effect.scoped,
      Effect.provideService(References.MinimumLogLevel, "None")
    )
  )

describe("the snapshots of an encrypted log in a database", () => {
  scenario("never contain a plaintext key name if sealing is required", function* (database) {
    yield* Effect.provide(write, database.open(required))
    yield* database.fill(required)
    assert.isFalse(database.hasEverShownName)
    yield* database.expect("positive", required)
  })

  scenario(
    "keep the older format, which does not encrypt key names, if the level is below 11 and the option `sealing` is not set",
    function* (database) {
      yield* database.fillAtLevel10
      assert.strictEqual(Buffer.concat(database.pieces).toString("latin1", 0, 8), "SEALSNP2")
    }
  )

  scenario("are sealed without the option `sealing` from level 11", function* (database) {
    yield* Effect.provideService(database.fill({ beginSealed: true }), LevelLimit, 11)
    assert.isFalse(database.hasEverShownName)
  })

  scenario(
    "stay sealed if the log is later opened without the option `sealing`",
    function* (database) {
      const directory = yield* TemporaryDirectory.make("state")
      // A higher level seals every snapshot of an encrypted store, whatever the option says.
      for (const options of [{ ...required, directory }, { directory }, {}])
        yield* Effect.provideService(database.fill(options), LevelLimit, 10)
      assert.isFalse(database.hasEverShownName)
    }
  )

  scenario(
    "can be read after a lost save was retried, even if they are split into chunks of one byte",
    function* (database) {
      yield* Effect.provide(write, database.open(required))
      database.losesNextSnapshot = true
      yield* database.expect("positive", convert)
      assert.isFalse(database.losesNextSnapshot)
      database.pieces = Array.from(Buffer.concat(database.pieces), (byte) => Uint8Array.of(byte))
      yield* database.expect("positive", required)
    }
  )

  scenario(
    "can be decrypted with a newly added KEK, and no longer with a removed KEK",
    function* (database) {
      yield* database.fill(required)
      yield* database.expect("KekMismatch", required, kek(8))
      const publicKey = new KeyEncryptionKey(Buffer.alloc(32, 8)).slotKey
      const past = Effect.repeat(Effect.andThen(put("other", "1"), status), {
        until: ({ kek }) => kek?.isPast === true
      })
      const add = EncryptionAdmin.use(({ addSlot }) =>
        addSlot({ name: "next", kind: "node", publicKey })
      )
      yield* Effect.provide(Effect.andThen(add, past), database.open(required))
      yield* database.expect("positive", required)
      yield* database.expect("positive", required, kek(8))
      const remove = EncryptionAdmin.use(({ removeSlots }) => removeSlots(["kek"]))
      yield* Effect.provide(Effect.andThen(remove, past), database.open(required, kek(8)))
      yield* database.expect("KekMismatch", required)
      yield* database.expect("positive", required, kek(8))
    }
  )

  scenario(
    "can still be read after the DEKs in use when they were saved are rotated and removed",
    function* (database) {
      yield* database.fill(required)
      const oldKeys = yield* Effect.gen(function* () {
        const admin = yield* EncryptionAdmin
        const { keys } = admin.status()
        for (const { purpose } of keys) yield* admin.rotateDek({ purpose })
        yield* orderRewrite
        yield* runProcedure(NodeProcedures.compact())
        assert.isAbove(admin.status().rewrite!.endedIndex, 0)
        return keys
      }).pipe(Effect.provide(database.open(required)))
      yield* Effect.gen(function* () {
        yield* write
        const { retire } = Option.getOrThrow(yield* Effect.serviceOption(KeyRetirement))
        for (const { id } of oldKeys) yield* retire(id)
        assert.lengthOf((yield* status).keys, 2)
      }).pipe(Effect.provide(database.open(convert)))
      // Open from the snapshot taken before the retirement, and finally from a later snapshot.
      for (const options of [required, convert, required])
        yield* database.expect("positive", options)
    }
  )
})

describe("a log that was written without the option `sealing`", () => {
  scenario(
    "is refused by `sealing: required` until `sealing: convert` has replaced its plaintext snapshot",
    function* (database) {
      yield* database.fillAtLevel10
      yield* database.expect("plaintextSnapshot", required)
      yield* database.expect("positive", convert)
      assert.isFalse(bytesOf(database.read(log)).includes(name))
      yield* database.expect("positive", required)
    }
  )

  scenario(
    "is refused by `sealing: required` until `sealing: convert` has removed its plaintext entries",
    function* (database) {
      yield* Effect.provide(Effect.andThen(write, encrypt), database.open({}))
      yield* database.expect("plaintextEntries", required)
      yield* database.expect("positive", convert)
      assert.isFalse(bytesOf(database.read(log)).includes(name))
      yield* database.expect("positive", required)
    }
  )

  scenario(
    "is not compacted into a snapshot by a node that refuses it because sealing is required",
    function* (database) {
      yield* Effect.provide(Effect.replicateEffect(write, 300), database.open({}))
      const settings = { ...short.settings, applyBytesMax: 1 }
      yield* database.expect("notCutOver", { ...required, settings })
      assert.isUndefined(database.read(log).snapshot)
      // A compaction that begins between the replay and the refusal waits.
      const unchecked = Layer.provideMerge(
        SharedSealingLive.layer("required"),
        memoryNode({ disk: new MemoryDisk() })
      )
      yield* Effect.gen(function* () {
        const snapshot = yield* Effect.andThen(
          ready,
          Fibers.start(Effect.scoped(takeSnapshot(groupId)))
        )
        yield* Fibers.settled
        assert.isUndefined(snapshot.pollUnsafe())
      }).pipe(Effect.provide(unchecked))
    }
  )

  scenario(
    "moves to a database under `sealing: required` only after the cutover, and without its plaintext entries",
    function* (database) {
      const directory = yield* TemporaryDirectory.make("movable")
      yield* Effect.provide(write, database.openMovable({ directory }))
      const node = database.openMovable({ ...required, ...short, directory })
      yield* Effect.gen(function* () {
        const refusal = yield* Effect.catch(move, ({ reason }) => Effect.succeed(reason))
        assert.strictEqual(refusal, "notSealed")
        yield* Effect.all([encrypt, move, database.compact])
      }).pipe(Effect.provide(node))
      assert.isFalse(database.hasEverShownName)
      assert.strictEqual(yield* Effect.provide(get(name), node), "positive")
      yield* database.expect("positive", required)
    }
  )
})

describe("if the database's operator replaces the rows of an encrypted log, a node that requires sealing", () => {
  scenario("refuses to start on rows from before the cutover", function* (database) {
    yield* Effect.provide(write, database.open({}))
    const phase0 = database.moment()
    yield* Effect.provide(enableStorage, database.open({}))
    const phase1 = database.moment()
    yield* Effect.provide(cutOver, database.open({}))
    yield* database.expect("positive", convert)
    for (const moment of [phase0, phase1]) {
      database.returnTo(moment)
      for (const options of [required, convert]) yield* database.expect("notCutOver", options)
    }
    database.returnTo(new Map())
    yield* Effect.provide(write, database.open(required))
    assert.isFalse(bytesOf(database.read(log)).includes(name), "an empty log begins sealed")
  })

  scenario("refuses to start on a plaintext snapshot", function* (database) {
    yield* database.fillAtLevel10
    const before = database.moment()
    yield* database.expect("positive", convert)
    const reader = new SnapshotFile.SnapshotFileReader()
    reader.push(Buffer.concat(database.pieces))
    const head = { ...Result.getOrThrow(reader.head())!, slot: undefined }
    database.returnTo(before)
    yield* database.expect("plaintextSnapshot", required)
    const writer = new SnapshotFile.SnapshotFileWriter(head, undefined)
    database.pieces = [
      Buffer.concat([writer.begin, writer.frame(Buffer.concat(database.pieces), true)])
    ]
    yield* database.expect("altered", required)
  })

  scenario(
    "refuses to start on a sealed snapshot that is truncated, altered, outdated or from another cluster",
    function* (database) {
      const other = new Database()
      yield* Effect.all([other.fill(required), database.fill(required)])
      const older = database.pieces
      yield* database.fill(required)
      const { pieces } = database
      for (const [outcome, replacement] of [
        ["truncated", pieces.slice(0, -1)],
        ["altered", pieces.with(2, older[2]!)],
        ["cluster", other.pieces],
        ["AppliedIndexOutsideLog", older],
        ["positive", pieces]
      ] as const) {
        database.pieces = replacement
        yield* database.expect(outcome, required)
      }
    }
  )
})

describe("the audit of a log in a database", () => {
  const count = 30
  const options = { beginSealed: false, settings: { compactionBytes: 2 ** 30 } } as const
  /** The entries take three pages of the audit. */
  const fill = Effect.andThen(
    Effect.replicateEffect(put(name, "x".repeat(100_000)), count),
    encrypt
  )
  const audit = OwnNode.use(({ connect }) =>
    Effect.scoped(Effect.flatMap(connect, (rpc) => rpc.ClusterAudit()))
  ).pipe(Effect.map(({ members }) => members[0]!))
  const clearCount = Effect.map(audit, (member) => member.audit?.entries.clearCount)
  const logOf = (database: MemoryDatabase) =>
    Effect.runSync(Effect.provide(SharedLog, SharedLogMemory.layer({ database, log })))

  type Read = SharedLog["Service"]["read"]
  /** Fills a node, and audits it. From the audit's second page on, `readLater` answers. */
  const auditWith = (database: Database, readLater: Read, patienceMillis?: number) => {
    const shared = logOf(database)
    let readCount = Number.NEGATIVE_INFINITY
    const read: Read = (page) =>
      Effect.suspend(() => (readCount++ < 1 ? shared.read : readLater)(page))
    const node = Layer.provide(SharedNode.layerKv(options), [
      Layer.succeed(SharedLog, { ...shared, read, patienceMillis }),
      kek()
    ])
    return Effect.gen(function* () {
      yield* fill
      readCount = 0
      return yield* Effect.tap(audit, write)
    }).pipe(Effect.provide(node))
  }
  const outage = Effect.fail(new SharedLogUnavailable({ log, operation: "read", cause: "down" }))

  /** Acts like a compaction that saves a plaintext snapshot. */
  const compactThrough = Effect.fnUntraced(function* (database: Database, index: number) {
    const { entries, head } = database.read(log)
    const at = entries.at(index as never)!
    const shared = logOf(database)
    const bytes = Stream.succeed(Buffer.from(name))
    yield* Effect.orDie(shared.saveSnapshot(head.lead, { at, bytes }))
    yield* Effect.orDie(shared.trim(head.lead, at.index))
  })

  scenario("counts each plaintext entry that the node has freed", function* (database) {
    assert.strictEqual(
      yield* Effect.provide(Effect.andThen(fill, clearCount), database.open(options)),
      count
    )
    assert.strictEqual(yield* Effect.provide(clearCount, database.open(options)), count)
  })

  scenario("counts the last entry, even if it is alone on its page", function* (database) {
    const writes = Effect.replicateEffect(put(name, "x".repeat(600_000)), 2)
    const node = database.open(options)
    assert.strictEqual(yield* Effect.provide(Effect.andThen(writes, clearCount), node), 2)
  })

  scenario("reports a begun move while the database does not answer", function* (database) {
    const directory = yield* TemporaryDirectory.make("audit")
    const shared = logOf(database)
    const down = yield* Deferred.make<void>()
    const failing = Layer.succeed(SharedLog, {
      ...shared,
      records: Effect.flatMap(Deferred.isDone(down), (isDown) =>
        isDown ? outage : shared.records
      ),
      saveSnapshot: () => Effect.andThen(Deferred.succeed(down, undefined), Effect.never)
    })
    const node = MovableNode.layerKv({ ...options, directory, nodeName: NodeName.make("n1") })
    const member = yield* write.pipe(
      Effect.andThen(Effect.forkChild(move)),
      Effect.andThen(Deferred.await(down)),
      Effect.andThen(audit),
      Effect.provide(Layer.provide(node, [failing, kek()]))
    )
    assert.strictEqual(member.audit?.begunMove, "unanswered")
  })

  scenario("counts each entry once, before, during and after a move", function* (database) {
    const directory = yield* TemporaryDirectory.make("audit")
    const counts = Effect.all([
      Effect.andThen(fill, clearCount),
      Effect.zipWith(clearCount, move, (during) => during, { concurrent: true }),
      Effect.andThen(write, clearCount)
    ])
    const node = database.openMovable({ ...options, directory })
    assert.deepStrictEqual(yield* Effect.provide(counts, node), [count, count, count])
  })

  scenario("goes on after a short outage, and after a replica that lags", function* (database) {
    const replica = new MemoryDatabase()
    const lagging: Read = (page) => {
      const stored = database.read(log)
      const head = { ...stored.head, last: page.after }
      replica.write(log, { ...stored, head })
      return Effect.map(logOf(replica).read(page), (answer) => ({ ...answer, entries: [] }))
    }
    const faults: Array<Read> = [() => outage, lagging]
    const member = yield* auditWith(database, (page) =>
      (faults.pop() ?? logOf(database).read)(page)
    )
    assert.deepStrictEqual([faults, member.audit?.entries.clearCount], [[], count])
  })

  scenario("has no result after a long outage, and the node serves on", function* (database) {
    const member = yield* auditWith(database, () => outage, 1)
    assert.isUndefined(member.audit)
    assert.include(member.unanswered?.message, "SharedLogUnavailable")
  })

  scenario("counts what a compaction leaves, and reports its snapshot", function* (database) {
    const trimmedCount = 5
    let isCompacted = false
    const member = yield* auditWith(
      database,
      Effect.fnUntraced(function* (page) {
        if (!isCompacted) yield* compactThrough(database, page.after.index + trimmedCount)
        isCompacted = true
        return yield* logOf(database).read(page)
      })
    )
    assert.strictEqual(member.audit?.entries.clearCount, count - trimmedCount)
    assert.strictEqual(member.audit?.database?.snapshot, "plaintext")
  })
})

describe("a node that opens a shared log with the option `sealing`", () => {
  scenario(
    "fails without taking over the log from a running node if the option is invalid or the KEK is missing",
    function* (database) {
      const running = yield* Layer.build(database.open(required))
      yield* database.expect("noKek", required, KekProviderNone.layer)
      yield* database.expect("invalid", { sealing: true as never })
      yield* Effect.provideContext(write, running)
    }
  )

  scenario(
    "fails with EncryptionApplyFailed if its KEK is wrong, instead of reporting the log as plaintext",
    function* (database) {
      yield* Effect.provide(write, database.open(required))
      const error = yield* Effect.flip(Effect.provide(Effect.void, database.open(required, kek(8))))
      assert.strictEqual(error._tag, "EncryptionApplyFailed")
    }
  )
})
