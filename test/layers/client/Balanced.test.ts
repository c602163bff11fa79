/** The access files of a database service outlast its holder, and their clients wait for the next one. */
import { readFileSync, writeFileSync } from "node:fs"
import { createConnection } from "node:net"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Redacted from "effect/Redacted"
import * as TestClock from "effect/testing/TestClock"
import { grantAccess, Kv, runProcedure, SealogClient } from "../../../src/client.ts"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import { EndpointUnreachable } from "../../../src/domain/server/api/Errors.ts"
import * as Connection from "../../../src/layers/base/wire/Connection.ts"
import * as Endpoints from "../../../src/layers/client/Endpoints.ts"
import { NodeStatus } from "../../../src/services/node/NodeStatus.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { identityOf } from "../../support/NodeIdentities.ts"
import { assertRefused, sealog, temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNode, serving } from "../../support/ServedNode.ts"
import { rogue } from "../../support/SocketMembers.ts"

const fieldsOf = (path: string): Record<string, unknown> => JSON.parse(readFileSync(path, "utf8"))

/** A node that reports a log in a database. Its balancer drops the next `refusals` connections. */
const service = Effect.gen(function* () {
  const directory = yield* temporaryDirectory
  const { address: onDisk, node } = yield* servedNode
  const status = Context.get(node, NodeStatus)
  const read = () => ({ ...status.read(), isInDatabase: true })
  const socket = join(directory, "SOCKET")
  const holder = yield* serving(Context.add(node, NodeStatus, { ...status, read }), socket)
  const { port } = yield* rogue((near) => {
    if (balancer.refusals-- > 0) return void near.destroy()
    const far = createConnection(holder.endpoint).on("error", () => near.destroy())
    near.on("close", () => far.destroy())
    near.pipe(far).pipe(near)
  })
  const balancer: { address: string; refusals: number } = {
    address: `127.0.0.1:${port}`,
    refusals: 0
  }
  const add = Effect.fnUntraced(function* (name: string, ...flags: ReadonlyArray<string>) {
    const out = join(directory, name)
    const { code, stderr } = yield* sealog(
      "access",
      "add",
      name,
      "--role",
      "admin",
      "--out",
      out,
      ...flags
    )
    expect(code, stderr).toBe(0)
    return fieldsOf(out)
  })
  yield* sealog("encryption", "enable-storage-envelope", "--endpoint", socket)
  const first = yield* add("admin", "--endpoint", `${socket},${balancer.address}`)
  /** Returns the first file with only the balancer's address, and with `changes`. */
  const fileWith = (changes: object = {}) => {
    const text = JSON.stringify({ ...first, endpoints: [balancer.address], ...changes })
    const path = join(directory, "changed")
    writeFileSync(path, text, { mode: 0o600 })
    return { access: Redacted.make(text), path }
  }
  return { add, balancer, fileWith, first, holder, onDisk, socket }
})

it.live("a new file gets a wait and every address of its creator, but only on a database", () =>
  Effect.gen(function* () {
    const { add, balancer, fileWith, first, holder, onDisk, socket } = yield* service
    const { access, path } = fileWith()
    const granted = yield* Effect.provide(
      runProcedure(grantAccess({ name: "program", role: "backup" })),
      SealogClient.layer({ access, endpoints: [holder.address] })
    )
    const byCommand = yield* add("command", "--access", path, "--endpoint", holder.address)
    for (const file of [first, byCommand, JSON.parse(Redacted.value(granted.access))]) {
      expect(file.endpoints).toContain(balancer.address)
      expect(file.waitSeconds).toBe(30)
    }
    const ofDisk = yield* add("disk", "--access", path, "--endpoint", onDisk)
    expect(ofDisk).not.toHaveProperty("waitSeconds")
    const atSocket = yield* add("socket", "--endpoint", `${socket},${onDisk}`)
    for (const file of [ofDisk, atSocket]) expect(file.endpoints).not.toContain(balancer.address)
  })
)

it.live("a program and the commands wait for the holder, and a command says so once", () =>
  Effect.gen(function* () {
    const { balancer, fileWith } = yield* service
    const { access, path } = fileWith()
    balancer.refusals = 3
    yield* Effect.provide(Kv.put("a", "1"), SealogClient.layer({ access }))

    balancer.refusals = Number.POSITIVE_INFINITY
    const commands = [
      yield* CommandInProcess.start(["kv", "put", "a", "2", "--access", path]),
      yield* CommandInProcess.start(["access", "pem", path, "--out", `${path}.pem`])
    ]
    for (const { errorLines } of commands) yield* errorLines(1)
    balancer.refusals = 0
    const stderr = expect.stringMatching(/^sealog: .*waiting up to 30 s.*\n$/)
    for (const { end } of commands) expect(yield* end).toMatchObject({ code: 0, stderr })
  })
)

it.live("an old file, another address, a deadline of 0 and a refusal cause no wait", () =>
  Effect.gen(function* () {
    const { balancer, fileWith, holder, socket } = yield* service
    const refused = Effect.fnUntraced(function* (reason: RegExp, ...line: ReadonlyArray<string>) {
      const ended = yield* sealog(...line)
      assertRefused(ended, reason)
      expect(ended.stderr).not.toContain("waiting")
    })
    const status = (changes?: object) => ["status", "--access", fileWith(changes).path]
    balancer.refusals = 1
    yield* refused(/Unreachable/, ...status({ waitSeconds: undefined }))
    balancer.refusals = 1
    const elsewhere = ["--endpoint", balancer.address]
    yield* refused(/Unreachable/, ...status({ endpoints: [holder.address] }), ...elsewhere)
    balancer.refusals = 2
    const hasty = SealogClient.layer({ access: fileWith().access, deadline: 0 })
    expect((yield* Effect.flip(Effect.provide(Effect.void, hasty))).message).toContain("`deadline`")

    const { path } = fileWith({ fingerprint: "ab".repeat(32) })
    yield* refused(/fingerprint/, "status", "--access", path)
    yield* refused(/fingerprint/, "access", "pem", path, "--out", `${path}.pem`)
    yield* sealog("access", "remove", "admin", "--endpoint", socket)
    yield* refused(/AccessDenied/, ...status())
  })
)

const endpoints = [{ host: "balancer", port: 7070 }]
const { pin: fingerprint, privateKey: key } = identityOf(1)
const credentials = { endpoints, fingerprint, key, waitMillis: 30_000 }

it.effect("the wait ends, is reported once, and its error names the address once", () =>
  Effect.gen(function* () {
    const reports: Array<number> = []
    const start = yield* Endpoints.make(endpoints, {
      credentials,
      open: (endpoint) => Effect.fail(new EndpointUnreachable({ endpoint, cause: "refused" })),
      onWait: (millis) => Effect.sync(() => void reports.push(millis))
    }).pipe(Effect.flip, Effect.forkChild)
    yield* TestClock.adjust(100)
    expect(reports).toEqual([])
    yield* TestClock.adjust(29_899)
    expect(start.pollUnsafe()).toBeUndefined()
    yield* TestClock.adjust(501)
    expect(yield* Fiber.join(start)).toMatchObject({ endpoint: "balancer:7070" })
    expect(reports).toEqual([30_000])
  })
)

it.effect("behind one address, a client passes a dead machine, and leaves a former holder", () =>
  Effect.gen(function* () {
    const instances = ["dead", "former", "former", "former", "holder"]
    const opened: Array<string> = []
    const open = Effect.fnUntraced(function* (endpoint: string) {
      const instance = instances.shift()!
      if (instance === "dead") return yield* Effect.never
      opened.push(instance)
      yield* Effect.addFinalizer(() =>
        Effect.sync(() => opened.splice(opened.indexOf(instance), 1))
      )
      const connection: Connection.RpcConnection = {
        endpoint,
        ask: (call) => Connection.answered(endpoint, call(instance as never)),
        answers: Effect.void,
        ended: Effect.never,
        isAnswering: () => true,
        isOpen: () => true,
        silence: Effect.never
      }
      return connection
    })
    const soon = <A, E, R>(effect: Effect.Effect<A, E, R>) =>
      Effect.forkChild(effect).pipe(Effect.tap(TestClock.adjust(1_000)), Effect.flatMap(Fiber.join))
    const start = Endpoints.make(endpoints, { credentials, open })
    const { ask } = yield* soon(Effect.timeout(start, 1_000))
    const answer = yield* Deferred.make<void>()
    const slow = ask("ifNotProposed", () => Deferred.await(answer))
    yield* Effect.forkChild(slow, { startImmediately: true })
    const write = (instance: unknown) =>
      instance === "holder" ? Effect.void : Effect.fail(new NotLeader({ leader: undefined }))
    yield* soon(ask("ifNotProposed", write))
    expect(opened, "the slow call keeps its connection").toEqual(["former", "holder"])
    yield* soon(Deferred.succeed(answer, undefined))
    expect(opened).toEqual(["holder"])
  })
)
