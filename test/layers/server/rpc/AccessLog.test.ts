/** SPEC §21: the access log records every way into a member once, after the authorization. */
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as References from "effect/References"
import * as Stream from "effect/Stream"
import * as SocketServer from "effect/socket/SocketServer"
import * as Tracer from "effect/Tracer"
import type { LeaseId, NodeName } from "../../../../src/domain/Ids.ts"
import type { Grant } from "../../../../src/domain/membership/grants/Access.ts"
import * as NodeKey from "../../../../src/domain/replication/peer/NodeKey.ts"
import * as KvFrame from "../../../../src/domain/server/api/KvFrame.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import * as Dial from "../../../../src/layers/base/socket/Dial.ts"
import * as LocalSocket from "../../../../src/layers/base/socket/LocalSocket.ts"
import * as ClientTls from "../../../../src/layers/base/wire/ClientTls.ts"
import * as Connection from "../../../../src/layers/base/wire/Connection.ts"
import * as Member from "../../../../src/layers/node/Member.ts"
import { OwnNode } from "../../../../src/layers/node/OwnNode.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import * as ServerSocket from "../../../../src/layers/server/rpc/ServerSocket.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { ClusterKey } from "../../../../src/services/encryption/ClusterKey.ts"
import { AccessAdmin } from "../../../../src/services/membership/AccessAdmin.ts"
import { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import * as DirectFrames from "../../../support/DirectFrames.ts"
import { LogLines } from "../../../support/LogLines.ts"
import { kek, memoryNode } from "../../../support/MemoryNode.ts"
import { ready } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const bytes = (text: string) => Buffer.from(text)
const [key, value] = [bytes("in/a"), bytes("value")]
const cluster = NodeKey.ofSeed(Buffer.alloc(32, 9))
const { putOf } = DirectFrames

/** Removes the lines of the access log from `log`, and returns each as its fields' values. */
const take = (log: LogLines, ...hidden: ReadonlyArray<string>): ReadonlyArray<string> =>
  log.all
    .splice(0)
    .filter(({ fields }) => /^Key(Requested|Changed)$/.test(String(fields.event)))
    .map(({ fields }) =>
      Object.entries(fields)
        .flatMap(([name, text]) => (["node", "event", ...hidden].includes(name) ? [] : [text]))
        .join(" ")
        .replace(/^(.*127\.0\.0\.1):\d+/, "$1")
    )

/** A node that logs `in/`. It reports `level`, and serves the clients to which the test grants access. */
const served = Effect.fnUntraced(function* ({
  level = 12,
  logAccess = ["in/"],
  loggers = [] as ReadonlyArray<Logger.Logger<unknown, void>>
} = {}) {
  const log = new LogLines()
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk() }))
  yield* Effect.provideContext(ready, node)
  const access = new Map<string, Grant>()
  const status = Context.get(node, NodeStatus)
  const socketPath = join(yield* temporaryDirectory, "SOCKET")
  const server = ServerSocket.layer({ host: "127.0.0.1", port: 0 }, { logAccess, socketPath }).pipe(
    Layer.provide(NodeFront.layer),
    Layer.provide([
      Logger.layer([log.logger, ...loggers]),
      Layer.succeed(AccessAdmin, { ...Context.get(node, AccessAdmin), current: () => access }),
      Layer.succeed(NodeStatus, { ...status, brief: () => ({ ...status.brief!(), level }) }),
      Layer.succeed(ClusterKey, {
        current: () => cluster,
        all: () => [cluster],
        keyIdOf: () => undefined
      })
    ])
  )
  const context = yield* Effect.provideContext(Layer.build(server), node)
  const { address } = Context.get(context, SocketServer.SocketServer)
  assert(address._tag === "InetAddressV4")
  const at = { host: "127.0.0.1", port: address.port }
  return {
    log,
    node,
    lines: () => take(log, "caller", "address"),
    local: Connection.open("local", Dial.withoutTls(at)),
    operator: Connection.open("socket", LocalSocket.dialled(socketPath)),
    client: (name: string, prefix = "") => {
      const key = NodeKey.ofSeed(Buffer.alloc(32, access.size + 1))
      access.set(name, { name, role: "write", prefix: bytes(prefix), pin: NodeKey.pinOf(key) })
      const credentials = { key, fingerprint: NodeKey.pinOf(cluster) }
      return Connection.open(name, ClientTls.dialled(credentials, at))
    }
  }
})

describe("the access log of a server", () => {
  it.live("names the caller and the address of each request, and the revision of each change", () =>
    Effect.gen(function* () {
      const { client, log, operator } = yield* served()
      const [ada, root] = [yield* client("ada"), yield* operator]
      yield* ada.ask((rpc) => rpc.KvPut({ key, value }))
      yield* ada.ask((rpc) => rpc.KvPut({ key: bytes("out"), value }))
      yield* root.ask((rpc) => rpc.KvDelete({ key }))
      yield* ada.ask((rpc) => rpc.KvDelete({ key }))
      const unknownSession = { sessionId: "cd".repeat(16) as never, sequence: 1 }
      yield* Effect.flip(ada.ask((rpc) => rpc.KvPut({ key, value, session: unknownSession })))
      expect(take(log)).toEqual([
        "ada 127.0.0.1 KvPut in/a",
        "ada 127.0.0.1 written in/a 1",
        "the operator of a node SOCKET KvDelete in/a",
        "the operator of a node SOCKET deleted in/a 3",
        "ada 127.0.0.1 KvDelete in/a",
        "ada 127.0.0.1 KvPut in/a"
      ])
    })
  )

  it.live("records a stream when it opens, and a revocation whatever its keys", () =>
    Effect.gen(function* () {
      const { lines, operator } = yield* served()
      const { ask } = yield* operator
      const leaseId = "ab".repeat(16) as LeaseId
      yield* ask((rpc) => Stream.runHead(rpc.SnapshotSave()))
      yield* Effect.exit(ask((rpc) => Stream.runHead(rpc.Watch({ span: Span.all }))))
      yield* Effect.exit(ask((rpc) => rpc.LeaseRevoke({ leaseId })))
      expect(lines()).toEqual(["SnapshotSave", "Watch in/", `LeaseRevoke ${leaseId}`])
    })
  )

  it.live.each(["RPC", "the direct path"])(
    "records each allowed call of a frame that arrives by %s, and no denied call",
    (way) =>
      Effect.gen(function* () {
        const { client, lines } = yield* served()
        const connection = yield* client("tenant", "in/own/")
        const command = {
          _tag: "Txn",
          compares: [{ _tag: "Exists", key: bytes("in/own/a"), exists: false }],
          onSuccess: [{ _tag: "Put", key: bytes("in/own/b"), value }],
          onFailure: [{ _tag: "Delete", key: bytes("in/own/a") }]
        } as const
        const txn = { command, content: KvFrame.contentOf(command), session: undefined }
        const writes = [putOf("out"), putOf("in/denied"), putOf("in/own/a"), txn]
        const keys = ["in/denied", "in/own/a"]
        if (way === "RPC") {
          const other = yield* client("second", "in/own/")
          yield* connection.ask((rpc) => rpc.KvWriteAll({ writes }))
          yield* other.ask((rpc) => rpc.KvGetAll({ keys: keys.map(bytes), stale: false }))
        } else {
          const { get, write } = yield* DirectFrames.on(connection)
          yield* Effect.andThen(write(...writes), get(...keys))
        }
        yield* Effect.flip(connection.ask((rpc) => rpc.KvGet({ key, stale: false })))
        expect(lines()).toEqual([
          "KvPut in/own/a",
          "KvTxn compare in/own/a",
          "KvTxn then.put in/own/b",
          "KvTxn else.delete in/own/a",
          "written in/own/a 1",
          "deleted in/own/a 2",
          "KvGet in/own/a"
        ])
      })
  )

  it.live(
    "records a range on the direct path, unless it exceeds the client's prefix and is denied",
    () =>
      Effect.gen(function* () {
        const { client, lines } = yield* served()
        const { answers, ask } = yield* client("tenant", "in/own/")
        const list = (prefix: string) =>
          ask((rpc) =>
            rpc.KvRange({ span: Span.of({ prefix: bytes(prefix) }), limit: 1, stale: false })
          )
        yield* answers
        expect(yield* list("in/own/")).toMatchObject({ isOwn: true })
        expect(yield* Effect.flip(list("in/"))).toMatchObject({ _tag: "AccessDenied" })
        expect(lines()).toEqual(["KvRange in/own/"])
      })
  )

  it.live.each([
    [1, []],
    [2, ["KvGet in/a"]]
  ] as const)(
    "takes a header for proof of forwarding only below level 2: level %i",
    ([level, all]) =>
      Effect.gen(function* () {
        const { lines, local, node } = yield* served({ level })
        const addressee = Context.get(node, NodeStatus).read()
        const { ask } = yield* local
        yield* ask((rpc) => Connection.marked(addressee, rpc.KvGet({ key, stale: true })))
        expect(lines()).toEqual(all)
      })
  )

  it.live("ignores the minimum level, and stays out of spans and of the report", () =>
    Effect.gen(function* () {
      const span = yield* Effect.makeSpan("start")
      assert(span instanceof Tracer.NativeSpan)
      const { lines, local, node } = yield* served({ loggers: [Logger.tracerLogger] }).pipe(
        Effect.withParentSpan(span),
        Effect.provideService(References.MinimumLogLevel, "None")
      )
      yield* (yield* local).ask((rpc) => rpc.KvGet({ key, stale: true }))
      expect(lines()).toEqual(["KvGet in/a"])
      expect(span.events).toEqual([])
      expect(Context.get(node, Telemetry).recentEvents().join()).not.toContain("in/a")
    })
  )

  it.live("counts a line whose logger throws, answers the request, and shows the loss once", () =>
    Effect.gen(function* () {
      let isBroken = true
      const broken = Logger.make(() => assert(!isBroken))
      const { lines, local, node } = yield* served({ loggers: [broken] })
      const get = (yield* local).ask((rpc) => rpc.KvGet({ key, stale: true }))
      yield* get
      isBroken = false
      yield* Effect.andThen(get, get)
      expect(Context.get(node, Telemetry).counters.lostAccessLines).toBe(1)
      expect(lines()).toEqual(["KvGet in/a", "1 KvGet in/a", "KvGet in/a"])
    })
  )

  it.live.each([
    [[], [], 0],
    [["in/"], [], 2],
    [[""], [/name of every requested key/], 2],
    [["in/,out/"], [/comma/], 1],
    [["in/*"], [/exactly 'in\/\*', including the \*;/], 1],
    [["in/ out/", "x"], [/exactly 'in\/ out\/' and 'x', including the space;/], 1],
    [['"in/"', "^in/;x"], [/the \^ and the semicolon and the quote;/], 1]
  ] as const)("with the prefixes %j warns of %s", ([prefixes, warnings, count]) =>
    Effect.gen(function* () {
      const { lines, local, log } = yield* served({ logAccess: [...prefixes] })
      expect(log.warnings.map(({ message }) => message)).toEqual(
        warnings.map((pattern) => expect.stringMatching(pattern))
      )
      const { ask } = yield* local
      yield* ask((rpc) => rpc.KvGet({ key, stale: true }))
      yield* ask((rpc) => Stream.runHead(rpc.SnapshotSave()))
      expect(lines()).toHaveLength(count)
    })
  )
})

describe("the option logAccess of an embedded member", () => {
  const memberOf = (directory: string, logAccess: ReadonlyArray<string>) =>
    Member.layerKv({ directory, nodeName: "n1" as NodeName, beginSealed: true, logAccess }).pipe(
      Layer.provide(kek())
    )

  it.live("logs the requests of clients, but not the program's own calls", () =>
    Effect.gen(function* () {
      const [log, directory] = [new LogLines(), yield* temporaryDirectory]
      const member = yield* Layer.build(
        Layer.provide(memberOf(directory, ["in/"]), Logger.layer([log.logger]))
      )
      expect(log.warnings).toEqual([])
      yield* Context.get(member, KvStore).put(key, value)
      yield* (yield* Context.get(member, OwnNode).connect).KvGet({ key, stale: false })
      const { ask } = yield* Connection.open("", LocalSocket.dialled(join(directory, "SOCKET")))
      yield* ask((rpc) => rpc.KvDelete({ key }))
      expect(take(log, "caller", "revision")).toEqual([
        "SOCKET KvDelete in/a",
        "SOCKET deleted in/a"
      ])
    })
  )

  it.live.each([["in/"], [[1]], [["\ud800"]]])("refuses %j", ([logAccess]) =>
    Effect.gen(function* () {
      const member = memberOf(yield* temporaryDirectory, logAccess as never)
      const failure = yield* Effect.flip(Layer.build(member))
      expect(failure).toMatchObject({ _tag: "OptionInvalid", option: "logAccess" })
    })
  )
})
