/** `grantAccess` and `revokeAccess`, as a program calls them on an embedded member and on a client. */
import { join } from "node:path"
import { inspect } from "node:util"
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import * as Stream from "effect/Stream"
import * as Tracer from "effect/Tracer"
import {
  ClusterOperations,
  ConnectionLost,
  connect,
  type GrantAccessOptions,
  type GrantAccessResult,
  grantAccess,
  revokeAccess,
  SealogClient
} from "../../../src/client.ts"
import {
  Kv,
  Member,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  runProcedure,
  Sealog
} from "../../../src/index.ts"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import { LogLines } from "../../support/LogLines.ts"
import { kek } from "../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { clientAt } from "./Program.ts"

const nodeName = NodeName.make("n1")
const quiet = Logger.layer([])
const acme = { name: "acme", role: "write", prefix: "acme/" } as const

const started = Effect.gen(function* () {
  const directory = yield* temporaryDirectory
  const layer = Member.layerKv({ directory, nodeName, listen: "127.0.0.1:0", beginSealed: true })
  const member = yield* Layer.build(Layer.provide(layer, kek()))
  const onMember = <A, E>(effect: Effect.Effect<A, E, Layer.Success<typeof layer>>) =>
    Effect.provideContext(effect, member)
  const grant = (options: GrantAccessOptions) =>
    onMember(runProcedure(NodeProcedures.grantAccess(options)))
  const revoke = (name: string) => onMember(runProcedure(NodeProcedures.revokeAccess(name)))
  return { grant, revoke, onMember, socket: clientAt(join(directory, "SOCKET")) }
})

const as = <A, E>(
  { access }: GrantAccessResult,
  effect: Effect.Effect<A, E, SealogClient.AllServices>
) => Effect.provide(effect, SealogClient.layer({ access }))

const listed = ClusterOperations.use(({ accessList }) =>
  Effect.map(accessList(), (grants) =>
    grants.map(({ name, prefix, role }) => `${name} ${role} ${Buffer.from(prefix)}`.trim())
  )
)

describe("a tenant", () => {
  it.live("is told of `keepExpiry: false` if it modifies a key under another client's lease", () =>
    Effect.gen(function* () {
      const member = yield* started
      const { access } = yield* member.grant(acme)
      const other = yield* member.grant({ ...acme, name: "other" })
      yield* Effect.promise(async () => {
        await using client = await connect({ access: Redacted.value(access) })
        await using owner = await connect({ access: Redacted.value(other.access) })
        const { leaseId: lease } = await owner.leases.grant("1 hour")
        await owner.put("acme/a", "1", { lease })
        await expect(client.modify("acme/a", () => "2")).rejects.toThrow("`keepExpiry: false`")
        await expect(client.modify("acme/a", () => "2", { lease })).rejects.toThrow("new lease")
        expect(await owner.modify("acme/a", (text) => `${text}!`)).toBe("1!")
        expect(await client.modify("acme/a", () => "2", { keepExpiry: false })).toBe("2")
      })
    })
  )

  it.live.each(["member", "SOCKET", "administrator"])(
    "can use only its prefix, and only until its access is revoked (through the %s)",
    (way) =>
      Effect.gen(function* () {
        const member = yield* started
        const admin = way === "administrator" && (yield* member.grant({ name: "a", role: "admin" }))
        const socket = yield* member.socket
        const run = <A, E>(effect: Effect.Effect<A, E, SealogClient.AllServices>) =>
          admin ? as(admin, effect) : socket(effect)
        const isOwn = way === "member"
        const tenant = yield* isOwn ? member.grant(acme) : run(runProcedure(grantAccess(acme)))
        const revoke = isOwn ? member.revoke("acme") : run(runProcedure(revokeAccess("acme")))

        yield* as(tenant, Kv.put("acme/plan", "gold"))
        expect(yield* member.onMember(Kv.getText("acme/plan"))).toBe("gold")
        expect(yield* Effect.flip(as(tenant, Kv.put("other", "")))).toMatchObject({
          reason: "prefix"
        })
        expect(yield* Effect.flip(as(tenant, runProcedure(grantAccess(acme))))).toMatchObject({
          reason: "role"
        })
        expect(yield* Effect.flip(member.grant(acme))).toMatchObject({ reason: "nameTaken" })

        const counts = { clientCount: admin ? 1 : 0, leaseCount: 0, leasedKeyCount: 0 }
        expect(yield* revoke).toEqual({ wasAlready: false, ...counts })
        expect(yield* revoke).toEqual({ wasAlready: true, ...counts })
        expect(yield* Effect.flip(as(tenant, Kv.find("acme/plan")))).toMatchObject({
          reason: "unknown"
        })
      }).pipe(Effect.provide(quiet))
  )
})

it.live(
  "the first grant returns its file to an anonymous caller, and then locks that caller out",
  () =>
    Effect.gen(function* () {
      const socket = yield* (yield* started).socket
      const [own] = yield* socket(ClusterOperations.use(({ memberList }) => memberList()))
      const anonymous = yield* clientAt(own!.endpoint!)
      const tenant = yield* anonymous(runProcedure(grantAccess(acme)))
      expect(tenant.endpoints).toEqual([own!.endpoint])
      yield* as(tenant, Kv.put("acme/plan", "gold"))
      const second = anonymous(runProcedure(grantAccess({ ...acme, name: "second" })))
      expect(yield* Effect.flip(second)).toMatchObject({
        _tag: "AccessDenied",
        reason: "notProven"
      })
    }).pipe(Effect.provide(quiet))
)

it.live("only `all: true` opens every key, and invalid options grant nothing", () =>
  Effect.gen(function* () {
    const { grant, revoke, socket } = yield* started
    const untyped = (options: object) => grant({ name: "n", ...options } as GrantAccessOptions)
    const refusals = {
      roleUnknown: [{}, { role: "owner", all: true }],
      keysNotNamed: ["read", "write"].flatMap((role) =>
        [
          {},
          { prefix: "" },
          { prefix: undefined },
          { prefix: null },
          { prefix: [] },
          { all: false }
        ].map((keys) => ({ role, ...keys }))
      ),
      keysUseless: ["admin", "backup", "metrics"].flatMap((role) =>
        [{ prefix: "a/" }, { prefix: "" }, { all: true }].map((keys) => ({ role, ...keys }))
      ),
      prefixAndAll: [{ role: "read", prefix: "a/", all: true }],
      prefixInvalid: [`${"é".repeat(512)}/`, "\ud800/", 7, [7], new Uint8Array()].map((prefix) => ({
        role: "read",
        prefix
      }))
    }
    for (const [reason, samples] of Object.entries(refusals)) {
      for (const options of samples) {
        const failure = yield* Effect.flip(untyped(options))
        expect(failure, inspect(options)).toMatchObject({ _tag: "GrantInvalid", reason })
      }
    }
    for (const name of ["", "a b", "a".repeat(65), undefined as never]) {
      expect((yield* Effect.flip(grant({ ...acme, name })))._tag).toBe("ClientNameInvalid")
      expect((yield* Effect.flip(revoke(name)))._tag).toBe("ClientNameInvalid")
    }
    for (const slip of [{ all: "false" }, { all: true, prefx: "a/" }, { all: true, ttl: 60 }]) {
      const cause = yield* Effect.flip(Effect.sandbox(untyped({ role: "read", ...slip })))
      expect(Cause.squash(cause)).toBeInstanceOf(TypeError)
    }
    const operator = yield* socket
    expect(yield* operator(listed)).toEqual([])

    const longest = `${"a".repeat(1023)}/`
    yield* grant({ name: "all", role: "read", all: true })
    yield* grant({ name: "long", role: "read", prefix: longest, all: false })
    yield* grant({ name: "nightly", role: "backup", prefix: undefined })
    expect(yield* operator(listed)).toEqual(["all read", `long read ${longest}`, "nightly backup"])
  }).pipe(Effect.provide(quiet))
)

it.live("a prefix opens its neighbours only if it ends in `*`", () =>
  Effect.gen(function* () {
    const { grant, socket } = yield* started
    const refusal = yield* Effect.flip(grant({ ...acme, prefix: "tenants/1" }))
    expect(refusal).toMatchObject({ _tag: "GrantInvalid", reason: "prefixUnclear" })
    const longest = "a".repeat(1024)
    yield* grant({ name: "long", role: "read", prefix: `${longest}*` })
    yield* grant({ name: "one", role: "read", prefix: "tenants/1*" })
    expect(yield* (yield* socket)(listed)).toEqual([`long read ${longest}`, "one read tenants/1"])
  }).pipe(Effect.provide(quiet))
)

it.live("a grant whose answer is lost returns a file that works, and a revocation succeeds", () =>
  Effect.gen(function* () {
    const socket = yield* (yield* started).socket
    const transport = yield* socket(Effect.service(ClientTransport))
    const losses = new Set(["fingerprint", "clientCount"])
    const lost = new ConnectionLost({ endpoint: "n1", cause: "it was cut" })
    const ask: typeof transport.way.ask = (repeat, call) =>
      Effect.filterOrFail(
        transport.way.ask(repeat, call),
        (answer) => !Object.keys(answer as object).some((field) => losses.delete(field)),
        () => lost
      )
    const lossy = Effect.provideService(ClientTransport, {
      ...transport,
      way: { ...transport.way, ask }
    })
    yield* as(yield* lossy(runProcedure(grantAccess(acme))), Kv.put("acme/plan", "gold"))
    expect(yield* lossy(runProcedure(revokeAccess("acme")))).toMatchObject({ clientCount: 0 })
    expect([...losses]).toEqual([])
  }).pipe(Effect.provide(quiet))
)

it.live("the access file appears in no log, span, event or error", () => {
  const log = new LogLines()
  const spans: Array<Tracer.Span> = []
  const tracer = Tracer.make({
    span: (options) => spans[spans.push(new Tracer.NativeSpan(options)) - 1]!
  })
  return Effect.gen(function* () {
    const { grant, revoke, socket } = yield* started
    const operator = yield* socket
    const own = yield* Effect.withSpan(grant(acme), "grant")
    const events = yield* operator(Stream.runCollect(grantAccess({ ...acme, name: "second" })))
    yield* Effect.log(own, events)
    yield* as(own, Kv.put("acme/plan", "gold"))
    yield* revoke("acme")
    const errors = [
      yield* Effect.flip(grant({ ...acme, name: "second" })),
      yield* Effect.flip(as(own, Kv.find("acme/plan"))),
      // A program can mistake the file for the name.
      yield* Effect.flip(revoke(Redacted.value(own.access)))
    ]
    const traced = spans.map(({ attributes, name, status }) => ({ attributes, name, status }))
    const all = [log.all, traced, own, events, errors]
    const unlimited = { depth: null, maxArrayLength: null, maxStringLength: null }
    const text = inspect(all, unlimited) + JSON.stringify([own, events, errors])
    expect(text).toMatch(/name: 'grant'.*<redacted>.*nameTaken/s)
    for (const { access } of [own, events[0]!.result])
      expect(text).not.toContain(JSON.parse(Redacted.value(access)).secret)
  }).pipe(
    Effect.withTracer(tracer),
    Effect.provideService(References.MinimumLogLevel, "All"),
    Effect.provide(Logger.layer([log.logger]))
  )
})

it.live("a node without a client address grants nothing, and names the option that it lacks", () =>
  Effect.gen(function* () {
    const failure = yield* Effect.flip(runProcedure(NodeProcedures.grantAccess(acme)))
    expect(failure._tag).toBe("NoClientAddress")
    expect(failure.message).toContain("`listen`")
    const revoked = yield* runProcedure(NodeProcedures.revokeAccess("acme"))
    expect(revoked.wasAlready).toBe(true)
  }).pipe(
    Effect.provide(
      Layer.provide(Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName }), [kek(), quiet])
    )
  )
)
