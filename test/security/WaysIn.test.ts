/**
 * SPEC §21: tries every operation through every way into a node, with no rights, too few, and enough.
 *
 * The node is a stub, so an operation counts as allowed unless it fails with `AccessDenied`.
 */
import { createServer, type Socket as NetSocket } from "node:net"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as RpcClient from "effect/rpc/RpcClient"
import * as Stream from "effect/Stream"
import * as SocketServer from "effect/socket/SocketServer"
import type { Caller } from "../../src/domain/membership/access/AccessPolicy.ts"
import * as CallerHeader from "../../src/domain/membership/access/CallerHeader.ts"
import { type Grant, type Role, roles } from "../../src/domain/membership/grants/Access.ts"
import { NotLeader } from "../../src/domain/replication/engine/Errors.ts"
import * as NodeKey from "../../src/domain/replication/peer/NodeKey.ts"
import * as DirectMessage from "../../src/domain/server/api/DirectMessage.ts"
import type { PayloadOf, Tag } from "../../src/domain/server/api/Operations.ts"
import * as SocketDial from "../../src/layers/base/socket/Dial.ts"
import * as LocalSocket from "../../src/layers/base/socket/LocalSocket.ts"
import * as PeerRequests from "../../src/layers/base/socket/PeerRequests.ts"
import * as ClientTls from "../../src/layers/base/wire/ClientTls.ts"
import * as RpcConnection from "../../src/layers/base/wire/Connection.ts"
import * as NodeFront from "../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../src/layers/server/rpc/ServerSocket.ts"
import { ClusterKey } from "../../src/services/encryption/ClusterKey.ts"
import * as DirectFrames from "../support/DirectFrames.ts"
import { temporaryDirectory } from "../support/ProcessSealog.ts"
import * as Stub from "../support/ProcessStubServices.ts"
import * as Sockets from "../support/Sockets.ts"

const bytes = (text: string) => new TextEncoder().encode(text)
const key = bytes("own/a")
const hex = (digits: number) => "ab".repeat(digits / 2) as never
const span = { _tag: "Prefix", prefix: bytes("own/") } as const
const nodeName = "n9" as never

/** One request per operation. This table does not compile if an operation is missing. */
const payloads: { readonly [T in Tag]: PayloadOf<T> } = {
  KvGet: { key, stale: true },
  KvRange: { span, limit: 1, stale: true },
  KvPut: { key, value: key },
  KvDelete: { key },
  KvTxn: { compares: [], onSuccess: [{ _tag: "Delete", key }], onFailure: [] },
  KvTxnExpiring: {
    compares: [],
    onSuccess: [],
    onFailure: [{ _tag: "ExpiringPut", key, value: key, expiry: { ttlMillis: 1_000 } }]
  },
  KvRaiseRevision: { atLeast: 1 },
  KvOpenSession: { sessionId: hex(32) },
  KvCloseSession: { sessionId: hex(32) },
  KvWriteAll: { writes: [] },
  KvGetAll: { keys: [], stale: true },
  Watch: { span },
  WatchKeep: { isRenewed: false },
  WatchLimit: { bytes: 1 },
  LeaseGrant: { leaseId: hex(32), ttlMillis: 1_000 },
  LeaseKeepAlive: { leaseId: hex(32) },
  LeaseList: undefined,
  LeaseRevoke: { leaseId: hex(32) },
  AdminStatus: undefined,
  CutoverProgress: undefined,
  EncryptionStatus: undefined,
  MemberList: undefined,
  EncryptionSurvey: undefined,
  StatusSurvey: undefined,
  CatchUp: undefined,
  NodeReport: undefined,
  MemberAudit: undefined,
  ClusterAudit: undefined,
  EnableStorageEnvelope: undefined,
  EnableRaftEnvelope: undefined,
  CutoverDryRun: undefined,
  RotateDek: { purpose: "raft", replaces: 1 as never },
  RetireDek: { keyId: 1 as never },
  Rewrite: undefined,
  RewriteByCopy: undefined,
  RotationBegin: { previousIndex: 1 as never },
  RotationFinish: { begunIndex: 1 as never },
  SlotAdd: { slot: { name: "a" as never, kind: "node", publicKey: hex(64) } },
  SlotsRemove: { names: [] },
  ScrubReadiness: undefined,
  EncryptionPreflight: undefined,
  EncryptionRoom: { memberId: 2 as never },
  ScrubPlan: { again: false },
  ScrubMember: { memberId: 2 as never, again: false },
  SnapshotSave: undefined,
  SnapshotProve: { begin: new Uint8Array(1) },
  MemberAdd: { nodeName, address: "127.0.0.1:9", learner: true },
  MemberInvite: undefined,
  MemberPromote: { nodeName },
  MemberRemove: { nodeName },
  LeaderTransfer: { nodeName },
  UpgradeFinish: undefined,
  UpgradeToNewest: undefined,
  MemberAccept: { nodeName },
  ClusterCheck: undefined,
  PurgeBegin: { graceMillis: 0 },
  PurgeStatus: undefined,
  PurgeFinish: { begunIndex: 1 as never },
  CheckHealth: undefined,
  CheckScan: undefined,
  CheckPage: { id: "a", index: 0 as never, table: "kv", from: new Uint8Array() },
  CheckVerdict: { id: "a" },
  MemberClock: undefined,
  MemberExpire: { keys: [] },
  MemberRoom: undefined,
  MemberStanding: { id: 2 as never, incarnation: hex(32), pin: hex(64) },
  AccessList: undefined,
  AccessAdd: { name: "b", role: "read", prefix: new Uint8Array(), pin: hex(64) },
  AccessAddSeveral: { name: "b", role: "read", prefix: new Uint8Array(), pin: hex(64) },
  AccessChange: { name: "b", rights: { role: "read", prefix: new Uint8Array() } },
  AccessRemove: { name: "b" },
  AccessOpen: undefined,
  AccessRenewKey: { keyId: 1 as never },
  AccessSeen: { pin: hex(64), keyId: 1 as never },
  AccessUsers: { keyId: 1 as never },
  ReplicaPropose: { request: key },
  ReplicaProposeOnce: { request: key, sessionId: hex(32), sequence: 1 },
  ReplicaOpenSession: { sessionId: hex(32) },
  ReplicaRead: { query: new Uint8Array(1), stale: true },
  ReplicaCloseSession: { sessionId: hex(32) }
}
const tags = Object.keys(payloads) as ReadonlyArray<Tag>

/** Required roles, listed independently of the product; the default is admin. Frames are checked per call. */
const requiredRoles: Readonly<Partial<Record<Tag, Role | "call" | "members" | "operator">>> = {
  ...{ AdminStatus: "metrics", CutoverProgress: "metrics", EncryptionStatus: "metrics" },
  ...{ EncryptionSurvey: "metrics", ClusterAudit: "metrics", MemberAudit: "metrics" },
  ...{ MemberList: "metrics", StatusSurvey: "metrics", CatchUp: "metrics", SnapshotSave: "backup" },
  ...{ KvGet: "read", KvRange: "read", Watch: "read", WatchKeep: "read" },
  ...{ KvCloseSession: "write", KvDelete: "write", KvOpenSession: "write", KvPut: "write" },
  ...{ KvTxn: "write", KvTxnExpiring: "write", LeaseGrant: "write", LeaseList: "write" },
  ...{ KvGetAll: "call", KvWriteAll: "call", AccessOpen: "operator", MemberAccept: "operator" },
  ...{ ReplicaPropose: "members", ReplicaProposeOnce: "members" },
  ...{ ReplicaOpenSession: "members", ReplicaCloseSession: "members", ReplicaRead: "members" }
}
/** These operations name a lease that no client here owns. Only administrators may use another's lease. */
const isOfOtherLease = (tag: Tag) => tag === "LeaseKeepAlive" || tag === "LeaseRevoke"

const includes: Readonly<Record<Role, ReadonlyArray<string>>> = {
  metrics: ["metrics", "call"],
  read: ["metrics", "read", "call"],
  write: ["metrics", "read", "write", "call"],
  backup: ["metrics", "backup", "call"],
  admin: [...roles, "call"]
}
const mayClient = (role: Role, tag: Tag) =>
  includes[role].includes(requiredRoles[tag] ?? "admin") &&
  (role === "admin" || !isOfOtherLease(tag))

const cluster = NodeKey.ofSeed(Buffer.alloc(32, 200))
const keyOf = (seed: number) => NodeKey.ofSeed(Buffer.alloc(32, seed))

const startServerWith = Effect.fnUntraced(function* (script: Partial<Stub.Script>) {
  const access = new Map<string, Grant>()
  const socketPath = join(yield* temporaryDirectory, "SOCKET")
  const context = yield* Layer.build(
    RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }, { socketPath }).pipe(
      Layer.provide(NodeFront.layer),
      Layer.provide(
        Stub.layer({
          script: { beforeWrite: Effect.void, access: () => access, ...script },
          proposalTimeoutMillis: 50
        })
      ),
      Layer.provide(
        Layer.succeed(ClusterKey, {
          current: () => cluster,
          all: () => [cluster],
          keyIdOf: () => undefined
        })
      ),
      Layer.provideMerge(PeerRequests.layer)
    )
  )
  const { address } = Context.get(context, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  const at = { host: "127.0.0.1", port: address.port }
  const { accept } = Context.get(context, PeerRequests.PeerRequests)
  const memberPort = yield* Effect.acquireRelease(
    Effect.callback<{ readonly port: number; readonly close: () => void }>((resume) => {
      const take = (socket: NetSocket) => void Effect.runFork(accept(socket))
      const server = createServer(take).listen(0, "127.0.0.1", () =>
        resume(
          Effect.succeed({
            port: (server.address() as { readonly port: number }).port,
            close: () => void server.close()
          })
        )
      )
    }),
    ({ close }) => Effect.sync(close)
  )
  return {
    access,
    grant: (name: string, seed: number, role: Role, prefix = "") => {
      const pin = NodeKey.pinOf(keyOf(seed))
      access.set(name, { name, role, prefix: bytes(prefix), pin })
      return pin
    },
    asClient: (seed: number) => {
      const credentials = { key: keyOf(seed), fingerprint: NodeKey.pinOf(cluster) }
      return RpcConnection.open("client", ClientTls.dialled(credentials, at))
    },
    memberAt: { host: "127.0.0.1", port: memberPort.port },
    inClear: RpcConnection.open("clear", SocketDial.withoutTls(at)),
    atSocket: RpcConnection.open("socket", LocalSocket.dialled(socketPath)),
    asMember: RpcConnection.open(
      "member",
      SocketDial.withoutTls({ host: "127.0.0.1", port: memberPort.port })
    )
  }
})

const startServer = startServerWith({})

/** Sends every operation, and returns the failure of each, or `undefined` for a success. */
const failuresAt = (connection: RpcConnection.RpcConnection, forwardedFor?: Caller) => {
  const headers =
    forwardedFor === undefined ? {} : { [CallerHeader.name]: CallerHeader.encode(forwardedFor) }
  return Effect.forEach(
    tags,
    (tag) =>
      connection
        .ask((rpc) => {
          const call = rpc[tag] as unknown as (
            payload: unknown
          ) => Effect.Effect<unknown, never> | Stream.Stream<unknown, never>
          const answer = call(payloads[tag])
          const response = Effect.isEffect(answer) ? answer : Stream.runHead(answer)
          return RpcClient.withHeaders(Effect.timeoutOption(response, 1_000), headers)
        })
        .pipe(
          Effect.match({
            onSuccess: () => undefined,
            onFailure: (failure: { readonly _tag: string; readonly message: string }) => failure
          })
        ),
    { concurrency: 2 }
  )
}

/** The operations that the node does not reject as forbidden. */
const allowed = (connection: RpcConnection.RpcConnection, forwardedFor?: Caller) =>
  Effect.map(failuresAt(connection, forwardedFor), (failures) =>
    tags.filter((_, at) => failures[at]?._tag !== "AccessDenied").toSorted()
  )

const where = (predicate: (tag: Tag) => boolean) => tags.filter(predicate).toSorted()

describe("every RPC operation", () => {
  it.live(
    "is allowed only to clients with the required role, whether it is sent directly or forwarded by a member",
    () =>
      Effect.gen(function* () {
        const { asClient, asMember, grant } = yield* startServer
        for (const [at, role] of roles.entries()) {
          const pin = grant(role, at + 1, role)
          const expected = where((tag) => mayClient(role, tag))
          assert.deepStrictEqual(yield* allowed(yield* asClient(at + 1)), expected, role)
          const forwarded = yield* allowed(yield* asMember, { _tag: "Client", pin })
          const expectedForwarded = where(
            (tag) => mayClient(role, tag) || (role === "admin" && requiredRoles[tag] === "members")
          )
          assert.deepStrictEqual(forwarded, expectedForwarded, `${role}, by way of a member`)
        }
      })
  )

  it.live("is sent elsewhere by a node that finds no grant and may be behind", () =>
    Effect.gen(function* () {
      const accessConfirmed = Effect.fail(new NotLeader({ leader: undefined }))
      const { asClient, asMember } = yield* startServerWith({ accessConfirmed })
      const pin = NodeKey.pinOf(keyOf(1))
      const direct = yield* failuresAt(yield* asClient(1))
      const forwarded = yield* failuresAt(yield* asMember, { _tag: "Client", pin })
      for (const [at, tag] of tags.entries()) {
        for (const failure of [direct[at]!, forwarded[at]!]) {
          assert.oneOf(failure._tag, ["NotLeader", "EndpointUnreachable"], tag)
          assert.include(failure.message, "cannot check this access file", tag)
        }
      }
      // Earlier releases take an interruption for an unknown outcome.
      for (const failures of [direct, forwarded])
        assert.strictEqual(failures[tags.indexOf("KvWriteAll")]?._tag, "NotLeader")
      assert.strictEqual(direct[tags.indexOf("SnapshotSave")]?._tag, "NotLeader")
    })
  )

  it.live("that touches keys is refused if they lie outside the client's key prefix", () =>
    Effect.gen(function* () {
      const { asClient, grant } = yield* startServer
      grant("own", 1, "write", "own/")
      grant("other", 2, "write", "other/")
      const keyOperations = [
        "KvTxnExpiring",
        "KvDelete",
        "KvGet",
        "KvPut",
        "KvRange",
        "KvTxn",
        "Watch"
      ]
      const all = where((tag) => mayClient("write", tag))
      assert.deepStrictEqual(yield* allowed(yield* asClient(1)), all)
      assert.deepStrictEqual(
        yield* allowed(yield* asClient(2)),
        all.filter((tag) => !keyOperations.includes(tag))
      )
    })
  )

  it.live(
    "is refused to unauthenticated callers as soon as the first client is granted access",
    () =>
      Effect.gen(function* () {
        const { asClient, asMember, atSocket, grant, inClear } = yield* startServer
        const open = where((tag) => !["members", "operator"].includes(requiredRoles[tag] ?? ""))
        assert.deepStrictEqual(yield* allowed(yield* inClear), open)
        grant("app", 1, "admin")
        // These frames are empty. `KvFrames.test.ts` shows that each call in a frame is rejected.
        const frames = where((tag) => requiredRoles[tag] === "call")
        assert.deepStrictEqual(yield* allowed(yield* inClear), frames)
        assert.deepStrictEqual(yield* allowed(yield* asClient(9)), frames)
        const anybody = yield* allowed(yield* asMember, { _tag: "Anybody" })
        assert.deepStrictEqual(anybody, frames)
        const atOwnSocket = where((tag) => requiredRoles[tag] !== "members")
        assert.deepStrictEqual(yield* allowed(yield* atSocket), atOwnSocket)
        const operator = yield* allowed(yield* asMember, { _tag: "Operator" })
        assert.deepStrictEqual(
          operator,
          where((tag) => tag !== "MemberAccept")
        )
      })
  )
})

describe("a put or get that bypasses the RPC layer (the direct path)", () => {
  const { outcomesOf, putOf } = DirectFrames
  const [done, denied] = ["done", "AccessDenied"]
  const startWithFrames = startServerWith({ together: Stub.framesAccepted })
  /** Returns a probe that writes and then reads a key below `own/`, and a key below `other/`. */
  const probeOf = Effect.fnUntraced(function* (connection: RpcConnection.RpcConnection) {
    const { get, write } = yield* DirectFrames.on(connection)
    return Effect.map(
      Effect.all([write(putOf("own/a"), putOf("other/a")), get("own/a", "other/a")]),
      (answers) => outcomesOf(answers.flat())
    )
  })

  it.live(
    "is allowed only if the client has the required role and a prefix that covers the key",
    () =>
      Effect.gen(function* () {
        const { asClient, grant } = yield* startWithFrames
        for (const [at, role] of roles.entries()) {
          grant(role, at + 1, role)
          const expected = (["KvPut", "KvPut", "KvGet", "KvGet"] as const).map((tag) =>
            mayClient(role, tag) ? done : denied
          )
          assert.deepStrictEqual(yield* yield* probeOf(yield* asClient(at + 1)), expected, role)
        }
        grant("own", 9, "write", "own/")
        assert.deepStrictEqual(yield* yield* probeOf(yield* asClient(9)), [
          done,
          denied,
          done,
          denied
        ])
      })
  )

  it.live("is refused on an open connection once its caller has lost access", () =>
    Effect.gen(function* () {
      const { access, asClient, atSocket, grant, inClear } = yield* startWithFrames
      const [allDone, allDenied] = [Array(4).fill(done), Array(4).fill(denied)]
      const local = yield* probeOf(yield* inClear)
      assert.deepStrictEqual(yield* local, allDone)
      grant("app", 1, "write")
      grant("other", 2, "write")
      const app = yield* probeOf(yield* asClient(1))
      assert.deepStrictEqual([yield* local, yield* app], [allDenied, allDone])
      access.delete("app")
      assert.deepStrictEqual(yield* app, allDenied)
      assert.deepStrictEqual(yield* yield* probeOf(yield* asClient(9)), allDenied)
      assert.deepStrictEqual(yield* yield* probeOf(yield* atSocket), allDone)
    })
  )

  it.live(
    "is not executed if it comes from another member, because a forwarded request must name its caller",
    () =>
      Effect.gen(function* () {
        let writeCount = 0
        const writeAll = () => Effect.sync(() => (writeCount += 1)).pipe(Effect.as([]))
        const { memberAt } = yield* startServerWith({
          together: { ...Stub.framesAccepted, writeAll }
        })
        const { socket } = yield* Sockets.connecting(memberAt)
        socket.write(DirectMessage.encode({ _tag: "Writes", id: 1, writes: [putOf("own/a")] }))
        // The RPC parser rejects the bytes.
        yield* Sockets.until(() => socket.bytesRead > 0)
        assert.strictEqual(writeCount, 0)
      })
  )
})
