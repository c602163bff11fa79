/** SPEC §25: a `MovableNode` is not clean while the database may hold rows of an unfinished move. */
import { expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import type * as Scope from "effect/Scope"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as MemberAudit from "../../../src/domain/encryption/audit/MemberAudit.ts"
import { SharedLogUnavailable } from "../../../src/domain/replication/postgres/Errors.ts"
import { auditReasons, Kv, NodeName, NodeProcedures, runProcedure } from "../../../src/index.ts"
import { OwnNode } from "../../../src/layers/node/OwnNode.ts"
import {
  LogMove,
  MemoryDatabase,
  MovableNode,
  SharedLog,
  SharedLogMemory
} from "../../../src/shared.ts"
import { copied } from "../../support/CopiedDirectory.ts"
import { kek } from "../../support/MemoryNode.ts"

const log = "orders"
const secret = "tested positive"
const write = Kv.put("patients/jane-doe", secret)
const move = LogMove.use((service) => service.move)
const encrypt = runProcedure(NodeProcedures.encryptEverything())
const audit = OwnNode.use(({ connect }) =>
  Effect.scoped(Effect.flatMap(connect, (rpc) => rpc.ClusterAudit()))
)
const reasons = Effect.map(audit, auditReasons)
const unfinished = [expect.stringMatching(/rows of an unfinished move.*`LogMove.move`/)]
const unanswered = [expect.stringMatching(/the database does not answer.*audit again/)]

class World {
  readonly database = new MemoryDatabase()
  readonly folder: string
  answers = true
  /** Runs before each read of the records. */
  beforeRecords: Effect.Effect<void> = Effect.void
  /** Runs before each save of a snapshot, which follows the copy of the entries. */
  beforeSnapshot: Effect.Effect<void> = Effect.void

  constructor(folder: string) {
    this.folder = folder
  }

  get hasPlaintext(): boolean {
    const { entries, head, snapshot } = this.database.read(log)
    const first = (head.trimmed.index + 1) as typeof head.last.index
    const bodies = entries.slice(first, head.last.index).map(({ data }) => data)
    return Buffer.concat([...bodies, ...(snapshot?.pieces ?? [])]).includes(secret)
  }

  open(name = "node") {
    const outage = new SharedLogUnavailable({ log, operation: "read", cause: "an outage" })
    const gated = Effect.map(SharedLog, (shared) =>
      SharedLog.of({
        ...shared,
        patienceMillis: 0,
        records: Effect.suspend(() =>
          this.answers ? Effect.andThen(this.beforeRecords, shared.records) : Effect.fail(outage)
        ),
        saveSnapshot: (lead, snapshot) =>
          Effect.andThen(this.beforeSnapshot, shared.saveSnapshot(lead, snapshot))
      })
    )
    const memory = SharedLogMemory.layer({ database: this.database, log })
    const directory = `${this.folder}/${name}`
    return Effect.provide(
      MovableNode.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: false }).pipe(
        Layer.provide([Layer.provide(Layer.effect(SharedLog, gated), memory), kek()])
      )
    )
  }

  /** Starts a move, and returns once it has copied the entries. The move then waits for `resume`. */
  readonly startMove = Effect.gen({ self: this }, function* () {
    const [reached, resumed] = [yield* Deferred.make<void>(), yield* Deferred.make<void>()]
    this.beforeSnapshot = Effect.andThen(
      Deferred.succeed(reached, undefined),
      Deferred.await(resumed)
    )
    const fiber = yield* Effect.forkChild(move)
    yield* Deferred.await(reached)
    this.beforeSnapshot = Effect.void
    expect(this.hasPlaintext).toBe(true)
    return { resume: Effect.andThen(Deferred.succeed(resumed, undefined), Fiber.join(fiber)) }
  })

  /** Closes the node in the middle of its move. */
  abandonMove() {
    return this.open()(Effect.andThen(write, this.startMove))
  }
}

const scenario = (
  title: string,
  body: (world: World) => Effect.fn.Return<void, unknown, Scope.Scope>
) =>
  it.live(title, () =>
    Effect.flatMap(TemporaryDirectory.make("move"), (folder) =>
      Effect.gen(() => body(new World(folder)))
    ).pipe(Effect.provideService(References.MinimumLogLevel, "None"))
  )

scenario(
  "the encryption audit reports the rows of an unfinished move to a database until the move is done",
  function* (world) {
    yield* world.abandonMove()
    yield* Effect.gen(function* () {
      const result = yield* encrypt
      expect(result.isClean).toBe(false)
      expect(auditReasons(result.audit)).toEqual(unfinished)
      expect(result.outOfReach).toBeDefined()
      const { begunMove: _, ...ofOlderClient } = result.audit.members[0]!.audit!
      expect(MemberAudit.leftOf(ofOlderClient)).toEqual([{ what: "logFile", reason: "holdsClear" }])
      yield* move
      expect((yield* encrypt).isClean).toBe(true)
    }).pipe(world.open())
    expect(world.hasPlaintext).toBe(false)
  }
)

scenario(
  "the encryption audit is clean once the rows of an unfinished move to a database are deleted, but the result warns of copies such as backups",
  function* (world) {
    const empty = world.database.moment()
    yield* world.abandonMove()
    world.database.returnTo(empty)
    const { isClean, outOfReach } = yield* world.open()(encrypt)
    expect(isClean).toBe(true)
    expect(outOfReach).toBeDefined()
  }
)

scenario(
  "once a log has begun to move to a database, the encryption audit is not clean while that database is unreachable",
  function* (world) {
    yield* world.abandonMove()
    world.answers = false
    expect((yield* world.open()(encrypt)).isClean).toBe(false)
    expect(yield* world.open()(reasons), "the note outlives a scrub").toEqual(unanswered)
  }
)

scenario(
  "if a log has never begun to move to a database, the encryption audit is clean even if that database is unreachable",
  function* (world) {
    for (const answers of [true, false]) {
      world.answers = answers
      const { isClean, outOfReach } = yield* world.open()(Effect.andThen(write, encrypt))
      expect({ isClean, outOfReach }).toEqual({ isClean: true, outOfReach: undefined })
    }
  }
)

for (const moment of ["start", "audit"]) {
  scenario(
    `at its ${moment}, a node detects and records that an earlier release began to move its log to a database`,
    function* (world) {
      // Like the directory of an earlier release, this copy has no note of the move.
      yield* world.open()(write)
      copied(`${world.folder}/node`, `${world.folder}/copy`)
      yield* world.abandonMove()
      world.answers = moment === "start"
      yield* Effect.gen(function* () {
        if (moment === "start") return
        world.answers = true
        yield* audit
      }).pipe(world.open("copy"))
      world.answers = false
      expect(auditReasons((yield* world.open("copy")(encrypt)).audit)).toEqual(unanswered)
    }
  )
}

scenario(
  "the encryption audit reports a plaintext snapshot in the database even if the log finishes moving there during the audit",
  function* (world) {
    yield* Effect.gen(function* () {
      yield* write
      const { resume } = yield* world.startMove
      world.beforeRecords = Effect.asVoid(Effect.orDie(resume))
      expect((yield* audit).members[0]?.audit?.database?.snapshot).toBe("plaintext")
    }).pipe(world.open())
  }
)

scenario(
  "a node with an empty directory founds no log while the database does not answer, or has an unfinished move",
  function* (world) {
    const refusal = Effect.map(Effect.flip(world.open("new")(write)), ({ _tag }) => _tag)
    yield* world.open()(
      Effect.gen(function* () {
        yield* write
        const { resume } = yield* world.startMove
        for (const answers of [false, false, true, true]) {
          world.answers = answers
          expect(yield* refusal).toBe(answers ? "SharedLogMoving" : "SharedLogUnavailable")
        }
        yield* resume
      })
    )
    expect(yield* world.open("new")(LogMove.useSync(({ isDone }) => isDone()))).toBe(true)
  }
)
