/** SPEC §9, §11: no payload of any operation makes a node propose an entry that it cannot apply. */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Arbitrary from "effect/Arbitrary"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type * as Schema from "effect/Schema"
import type { LeaseId, MemberId } from "../../src/domain/Ids.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import type { SessionId } from "../../src/domain/replication/log/Request.ts"
import * as KvFrame from "../../src/domain/server/api/KvFrame.ts"
import { SealogApi } from "../../src/domain/server/api/SealogApi.ts"
import * as Command from "../../src/domain/store/kv/Command.ts"
import type { ValueStore } from "../../src/domain/store/machine/ValueStore.ts"
import * as RpcConnection from "../../src/layers/base/wire/Connection.ts"
import * as MemberConnectionMemory from "../../src/layers/server/forwarding/MemberConnectionMemory.ts"
import { MemoryMembers } from "../../src/layers/server/forwarding/MemoryMembers.ts"
import * as NodeFront from "../../src/layers/server/forwarding/NodeFront.ts"
import { MemoryDisk } from "../../src/layers/storage/MemoryDisk.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { NodeStatus } from "../../src/services/node/NodeStatus.ts"
import { AppliedState } from "../../src/services/replication/AppliedState.ts"
import { UnprovenRequest } from "../../src/services/server/UnprovenRequest.ts"
import { Replica } from "../../src/services/store/Replica.ts"
import { StateMachine } from "../../src/services/store/StateMachine.ts"
import * as CounterMachine from "../support/CounterMachine.ts"
import { memoryNode, replicaNode } from "../support/MemoryNode.ts"
import { put, ready } from "../support/NodeCalls.ts"
import { seededNumbers } from "../support/SeededNumbers.ts"

/** Operations that propose nothing, or that the test sends separately. */
const withoutEntries = ["KvGetAll", "KvWriteAll", "SnapshotSave", "Watch"]
const runs = 40

type Call = (payload: unknown) => Effect.Effect<unknown, unknown>

/** Starts a node on a memory disk, and sends it requests as another member would. */
const startNodeAt = Effect.fnUntraced(function* (level?: number) {
  const members = new MemoryMembers()
  const connection = MemberConnectionMemory.layer({ members })
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk(), level }))
  yield* Effect.provideContext(ready, node)
  const front = Layer.provideMerge(
    MemberConnectionMemory.served({ members }),
    NodeFront.layerOver(connection)
  )
  yield* Effect.provideContext(Layer.build(Layer.fresh(front)), node)
  const status = Context.get(node, NodeStatus)
  const { clusterId, memberId } = status.read()
  const calls = members.at(memberId as MemberId) as unknown as Record<string, Call>
  return {
    node,
    status: status.read,
    /** Sends a request, ignores the answer, and asserts that the node has not halted. */
    send: (tag: string, payload: unknown) =>
      RpcConnection.marked({ clusterId, memberId }, calls[tag]!(payload)).pipe(
        Effect.timeoutOption(1_000),
        Effect.exit,
        Effect.tap(() =>
          Effect.sync(() => {
            const { halted } = status.read()
            const sent = JSON.stringify(payload, (_, value) =>
              value instanceof Uint8Array ? Buffer.from(value).toString("hex") : value
            )
            assert.isUndefined(halted, `${tag} has halted the node: ${sent}`)
          })
        )
      )
  }
})

/** Generates payloads from the operation's schema. */
const payloadsOf = (tag: string) => {
  const { payloadSchema } = SealogApi.requests.get(tag)!
  const payload = Arbitrary.schema(payloadSchema as unknown as Schema.Codec<unknown>)
  return Arbitrary.sampleEffect(payload, { count: runs, seed: tag })
}

/** What a member reports about a node that it has invited. */
const introduced = {
  ...{ incarnation: "ab".repeat(16), pin: "cd".repeat(32) },
  ...{ hasKek: true, softwareVersion: "2.0.0" }
}

/** Payloads at and beyond the limits of keys, values, numbers and strings. */
const boundaryPayloads: ReadonlyArray<readonly [string, unknown]> = [
  ...[0, 1_024, 1_025, 70_000].flatMap((length) => {
    const key = Buffer.alloc(length, "k")
    const onSuccess = [{ _tag: "Delete", key }]
    return [
      ["KvPut", { key, value: Buffer.alloc(1) }],
      ["KvDelete", { key }],
      ["KvTxn", { compares: [], onSuccess, onFailure: onSuccess }],
      ["KvTxn", { compares: [], onSuccess: [...onSuccess, ...onSuccess], onFailure: [] }]
    ] as const
  }),
  ["KvPut", { key: Buffer.from("k"), value: Buffer.alloc(2 ** 20 + 1) }],
  ...[0, 2 ** 53 - 1, 2 ** 53, 1.5].map((sequence) => {
    const session = { sessionId: "5e".repeat(16), sequence }
    return ["KvDelete", { key: Buffer.from("k"), session }] as const
  }),
  ...[-1, 0, 999, 1_000, 1_000.5, Limits.leaseMillisMax, 2 ** 60, Number.NaN].map(
    (ttlMillis) => ["LeaseGrant", { leaseId: "1e".repeat(16), ttlMillis }] as const
  ),
  ...[
    "",
    "a b:1",
    "\u0120:1",
    "\u20ac:1",
    "$(id):1",
    `${"a".repeat(300)}:1`,
    `${"a".repeat(249)}:65535`
  ].map((address) => ["MemberAdd", { nodeName: "n2", address, learner: true, introduced }] as const)
]

/** Write frames with a few random bytes changed. Only frames that still decode are kept. */
const framesOfWrites = Effect.gen(function* () {
  const numbers = seededNumbers(1)
  const deletion: Command.Command = { _tag: "Delete", key: Buffer.from("a") }
  const put: Command.Command = { _tag: "Put", key: Buffer.from("ab"), value: Buffer.from("v") }
  const leased: Command.Command = { ...put, lease: "1e".repeat(16) as LeaseId }
  const txn: Command.Command = {
    _tag: "Txn",
    compares: [{ _tag: "Exists", key: Buffer.from("a"), exists: true }],
    onSuccess: [put, deletion],
    onFailure: [leased]
  }
  const session = { sessionId: "5e".repeat(16) as SessionId, sequence: 1 }
  const writes = [put, deletion, leased, txn].map((command, at) => ({
    ...{ command, content: Command.encode(command) },
    session: at % 2 === 0 ? undefined : session
  }))
  const valid = KvFrame.encodeWrites(writes)
  return Array.from({ length: 100 * runs }, () => {
    const bytes = Buffer.from(valid)
    for (let edit = 0; edit <= numbers.below(3); edit++) {
      bytes[numbers.below(bytes.length)] = numbers.below(256)
    }
    return Result.getOrUndefined(KvFrame.decodeWrites(bytes))
  }).filter((decoded) => decoded !== undefined)
})

describe("an untrusted request", () => {
  it.live(
    "never halts a node, whichever operation it calls with generated or boundary values",
    () =>
      Effect.gen(function* () {
        const { node, send } = yield* startNodeAt()
        const tags = [...SealogApi.requests.keys()].filter((tag) => !withoutEntries.includes(tag))
        for (const isEncrypted of [false, true]) {
          if (isEncrypted) yield* Context.get(node, EncryptionAdmin).enableStorageEnvelope
          for (const [tag, payload] of boundaryPayloads) yield* send(tag, payload)
          for (const writes of yield* framesOfWrites) yield* send("KvWriteAll", { writes })
          for (const tag of tags) {
            // A page waits for its index, so most generated pages last until the time-out of `send`.
            const concurrency = tag === "CheckPage" ? 10 : 1
            const payloads = yield* payloadsOf(tag)
            yield* Effect.forEach(payloads, (payload) => send(tag, payload), { concurrency })
          }
        }
        yield* Effect.provideContext(put("after", "it"), node)
      }).pipe(Effect.scoped)
  )

  it.live(
    "with a lease is refused, and appends no log entry, if the cluster's format level does not support leases",
    () =>
      Effect.gen(function* () {
        const { node, send, status } = yield* startNodeAt(Level.watchesAndLeases - 1)
        const { lastIndex, level } = status()
        assert.isBelow(level!, Level.watchesAndLeases)
        const write = { key: Buffer.from("k"), value: Buffer.from("v"), lease: "1e".repeat(16) }
        const { lease: leaseId } = write
        const command = { _tag: "Put", ...write } as unknown as Command.Put
        const content = Command.encode(command)
        const unknown = { _tag: "Failure", cause: { reasons: [{ error: { leaseId } }] } }
        expect(yield* send("KvPut", write)).toMatchObject(unknown)
        const onFailure = [command]
        const txn = { compares: [], onSuccess: onFailure, onFailure }
        expect(yield* send("KvTxn", txn)).toMatchObject(unknown)
        yield* send("KvWriteAll", { writes: [{ command, content, session: undefined }] })
        yield* send("ReplicaPropose", { request: content })
        assert.strictEqual(status().lastIndex, lastIndex)
        yield* Effect.provideContext(put("after", "it"), node)
      }).pipe(Effect.scoped)
  )

  it.effect(
    "is tried on a custom state machine without side effects first, and is not proposed if it cannot be applied",
    () =>
      Effect.gen(function* () {
        yield* ready
        const replica = yield* Replica
        const propose = (request: string) =>
          Effect.provideService(replica.propose(Buffer.from(request)), UnprovenRequest, true)
        assert.strictEqual(Buffer.from(yield* propose("5")).toString(), "5")
        const refused = yield* Effect.exit(propose("!"))
        assert.match(String(refused), /cannot apply this request; nothing was proposed/)
        assert.strictEqual(Buffer.from(yield* propose("2")).toString(), "7")
        const { revision } = yield* AppliedState
        assert.strictEqual(revision, 2)
      }).pipe(
        Effect.provide(
          replicaNode({ disk: new MemoryDisk() }).pipe(Layer.provideMerge(strictCounter))
        )
      )
  )
})

/** Throws on an unknown request, as the state machine of a real program would. */
const strictCounter = Layer.effect(
  StateMachine,
  Effect.map(StateMachine, ({ apply, read }) => ({
    read,
    apply: (request: Uint8Array, store: ValueStore) => {
      const sum = apply(request, store)
      if (request[0] === 33) throw new TypeError("not a number")
      return sum
    }
  }))
).pipe(Layer.provide(CounterMachine.layer))
