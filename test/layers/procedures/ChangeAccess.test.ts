/** SPEC §21, §22: several prefixes and `changeAccess`, as a program meets them on one open connection. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Queue from "effect/Queue"
import * as Stream from "effect/Stream"
import {
  ClusterOperations,
  changeAccess,
  type GrantAccessOptions,
  SealogClient
} from "../../../src/client.ts"
import { LeaseId, type Revision } from "../../../src/domain/Ids.ts"
import * as Span from "../../../src/domain/store/kv/Span.ts"
import {
  Kv,
  KvCompare,
  KvOperation,
  KvStore,
  Leases,
  Member,
  NodeName,
  NodeProcedures,
  runProcedure,
  Watch
} from "../../../src/index.ts"
import * as LocksLive from "../../../src/layers/library/locks/LocksLive.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { kek } from "../../support/MemoryNode.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"

type Keys = Omit<GrantAccessOptions, "name">
const quiet = Logger.layer([])

const started = Effect.fnUntraced(function* (directory?: string) {
  const layer = Member.layerKv({
    directory: directory ?? (yield* temporaryDirectory),
    nodeName: NodeName.make("n1"),
    listen: "127.0.0.1:0",
    beginSealed: true
  })
  const member = yield* Layer.build(Layer.provide(layer, kek()))
  const own = <A, E>(effect: Effect.Effect<A, E, Layer.Success<typeof layer>>) =>
    Effect.provideContext(effect, member)
  const grant = (name: string, keys: Keys) =>
    own(runProcedure(NodeProcedures.grantAccess({ name, ...keys })))
  const connect = Effect.fnUntraced(function* (name: string, keys: Keys) {
    const { access } = yield* grant(name, keys)
    const services = yield* Layer.build(SealogClient.layer({ access }))
    return <A, E>(effect: Effect.Effect<A, E, SealogClient.AllServices>) =>
      Effect.provideContext(effect, services)
  })
  const change = (name: string, keys: Keys) =>
    own(runProcedure(NodeProcedures.changeAccess({ name, ...keys })))
  return { change, connect, grant, own }
})

const spanOf = (prefix: string) => Span.of({ prefix: Buffer.from(prefix) })

const outcomeOf = <A, E extends { readonly _tag: string }, R>(effect: Effect.Effect<A, E, R>) =>
  Effect.match(effect, { onFailure: ({ _tag }) => _tag, onSuccess: () => "ok" })

const pastOf = (prefix: string, from: Revision) =>
  outcomeOf(Watch.use(({ changes }) => Stream.runHead(changes({ span: spanOf(prefix), from }))))

it.live("a lock that a narrowing strands passes on when the program's other lock ends", () =>
  Effect.gen(function* () {
    const { change, connect } = yield* started()
    const team = yield* connect("team", { role: "write", prefix: ["a/", "b/"] })
    const other = yield* connect("other", { role: "write", prefix: "b/" })
    // This lease outlives the test, so only its revocation frees the lock.
    const locks = yield* team(Layer.build(LocksLive.layer({ ttl: "1 hour" })))
    const narrow = change("team", { role: "write", prefix: "a/" })
    yield* narrow.pipe(
      LocksLive.withLock("b/job"),
      LocksLive.withLock("a/long"),
      Effect.provideContext(locks)
    )
    const next = LocksLive.withLock(Effect.succeed("held"), "b/job")
    expect(yield* other(Effect.provide(next, LocksLive.layer()))).toBe("held")
  }).pipe(Effect.provide(quiet))
)

it.live("a change ends only what the new rights forbid", () =>
  Effect.gen(function* () {
    const { change, connect, own } = yield* started()
    const team = yield* connect("team", { role: "write", prefix: ["a/", "b/"], readPrefix: "s/" })
    const copy = (to: string) =>
      Kv.txn({ compares: [KvCompare.missing("s/k")], onSuccess: [KvOperation.put(to, "1")] })
    expect(yield* team(copy("b/k"))).toMatchObject({ succeeded: true })
    expect((yield* Effect.flip(team(copy("s/k")))).message).toContain("may only read")
    expect((yield* Effect.flip(team(Kv.put("c/k", "")))).message).toContain("its 3 prefixes")
    const { leaseId: lease } = yield* team(
      Leases.use((leases) =>
        leases.grant({ leaseId: LeaseId.make("a".repeat(32)), ttlMillis: 60_000 })
      )
    )
    const watch = Effect.fnUntraced(function* (prefix: string) {
      const sets = yield* Queue.bounded<number>(16)
      const run = Watch.use(({ changes }) =>
        Stream.runForEach(changes({ span: spanOf(prefix), marks: true }), (set) =>
          Queue.offer(sets, set.changes.length)
        )
      )
      const fiber = yield* Effect.forkScoped(outcomeOf(team(run)))
      yield* Queue.take(sets)
      return { fiber, changed: Effect.repeat(Queue.take(sets), { until: (count) => count > 0 }) }
    })
    const [kept, lost] = [yield* watch("a/"), yield* watch("b/")]

    const keys = { role: "write", prefix: "a/x/", readPrefix: "a/" } as const
    const { after, before } = yield* change("team", keys)
    expect(before.prefixes.map(({ mayWrite }) => mayWrite)).toEqual([true, true, false])
    expect(after.prefixes).toEqual([
      { prefix: "a/x/", mayWrite: true },
      { prefix: "a/", mayWrite: false }
    ])
    expect(yield* change("team", keys)).toEqual({ before: after, after, wasAlready: true })
    expect(yield* Fiber.join(lost.fiber)).toBe("AccessDenied")
    yield* team(Kv.put("a/x/k", "1", { lease }))
    yield* kept.changed
    expect(yield* team(outcomeOf(Kv.put("a/k", "")))).toBe("AccessDenied")
    expect(yield* team(outcomeOf(Kv.find("b/k")))).toBe("AccessDenied")
    const promotion = runProcedure(changeAccess({ name: "team", role: "admin" }))
    expect(yield* Effect.flip(team(promotion))).toMatchObject({ reason: "role" })
    expect(yield* own(Kv.getText("a/x/k"))).toBe("1")
  }).pipe(Effect.provide(quiet))
)

it.live("a widening hides the past only of the gained keys, and only from that client", () =>
  Effect.gen(function* () {
    const { change, connect, own } = yield* started()
    const team = yield* connect("team", { role: "read", prefix: ["a/", "b/x/"] })
    const admin = yield* connect("admin", { role: "admin" })
    yield* own(Watch.use(({ keep }) => keep({ bytes: 2 ** 24 })))
    const { revision } = yield* own(Kv.put("first", ""))
    for (const key of ["a/k", "b/k", "b/x/k", "c/k"])
      yield* own(Effect.andThen(Kv.put(key, "secret"), Kv.delete(key)))
    yield* change("team", { role: "read", prefix: ["a/", "b/"] })
    const later = (yield* own(Kv.put("b/k", "new"))).revision
    yield* admin(runProcedure(changeAccess({ name: "team", role: "read", all: true })))
    const pasts = Effect.forEach(["a/", "b/x/", "b/", "c/", ""], (at) => pastOf(at, revision))
    expect(yield* team(pasts)).toEqual(["ok", "ok", "Compacted", "Compacted", "Compacted"])
    expect(yield* team(pastOf("b/", later))).toBe("ok")
    expect(yield* admin(pastOf("c/", revision))).toBe("ok")

    // A client from which a past is hidden does not open that past to a new client.
    yield* change("team", { role: "read", prefix: "c/" })
    const next = yield* connect("next", { role: "write", prefix: "d/", readPrefix: "c/" })
    expect(yield* next(pastOf("c/", revision))).toBe("Compacted")
  }).pipe(Effect.provide(quiet))
)

it.live("a view from before a widening shows no deleted value of the gained keys", () =>
  Effect.gen(function* () {
    const { change, connect, own } = yield* started()
    const team = yield* connect("team", { role: "read", prefix: "a/" })
    for (const key of ["a/1", "a/2", "a/3", "b/k"]) yield* own(Kv.put(key, "secret"))
    const keysAfter = (prefix: string, after?: string) =>
      KvStore.use(({ range }) =>
        range({
          span: spanOf(prefix),
          limit: 1,
          viewId: "view",
          ...(after !== undefined && { continuation: Buffer.from(after) })
        })
      ).pipe(Effect.map(({ entries }) => entries.map(({ key }) => Buffer.from(key).toString())))
    expect(yield* team(keysAfter("a/"))).toEqual(["a/1"])
    for (const key of ["a/2", "b/k"]) yield* own(Kv.delete(key))
    yield* change("team", { role: "read", prefix: ["a/", "b/"] })
    expect(yield* team(keysAfter("a/", "a/1"))).toEqual(["a/2"])
    expect(yield* team(keysAfter("b/", "b/"))).toEqual([])
  }).pipe(Effect.provide(quiet))
)

it.live("the rights survive a restart", () =>
  Effect.gen(function* () {
    const directory = yield* temporaryDirectory
    const { after } = yield* Effect.scoped(
      Effect.flatMap(started(directory), ({ change, grant }) =>
        Effect.andThen(
          grant("team", { role: "metrics" }),
          change("team", { role: "write", prefix: ["a/", "b/"], readPrefix: "*" })
        )
      )
    )
    const { change } = yield* started(directory)
    expect((yield* change("team", { role: "metrics" })).before).toEqual(after)
  }).pipe(Effect.provide(quiet))
)

it.live("unclear rights, and an unknown name, are refused", () =>
  Effect.gen(function* () {
    const { change } = yield* started()
    const many = Array.from({ length: 32 }, (_, at) => `${at}/`)
    const refusals: Readonly<Record<string, Keys>> = {
      keysNotNamed: { role: "write", prefix: [], readPrefix: [] },
      keysUseless: { role: "admin", readPrefix: "a/" },
      nothingToWrite: { role: "write", readPrefix: "a/" },
      prefixAndAll: { role: "read", readPrefix: "a/", all: true },
      prefixUnclear: { role: "write", prefix: "", readPrefix: "a/" },
      readPrefixWritable: { role: "write", prefix: "a/", readPrefix: "a/x/" },
      tooManyPrefixes: { role: "write", prefix: many, readPrefix: "a/" },
      nameUnknown: { role: "write", prefix: many }
    }
    for (const [reason, keys] of Object.entries(refusals))
      expect(yield* Effect.flip(change("team", keys))).toMatchObject({ reason })
  }).pipe(Effect.provide(quiet))
)

it.live("below level 13, only a grant with one prefix works", () =>
  Effect.gen(function* () {
    const { change, grant } = yield* started()
    yield* grant("one", { role: "read", readPrefix: ["a/", "a/x/"] })
    const several = grant("two", { role: "read", prefix: ["a/", "b/"] })
    expect(yield* Effect.flip(several)).toMatchObject({ reason: "needsLevel" })
    const refusal = yield* Effect.flip(change("one", { role: "metrics" }))
    expect(refusal.message).toContain("sealog upgrade finish")
  }).pipe(Effect.provide(quiet), Effect.provideService(LevelLimit, 12))
)

it.live("a grant is refused before the list of clients outgrows a frame", () =>
  Effect.gen(function* () {
    const { connect, grant } = yield* started()
    const admin = yield* connect("admin", { role: "admin" })
    const prefix = Array.from({ length: 32 }, (_, at) => `${at}/`.padStart(1024, "x"))
    const count = Math.floor(4096 / 31)
    for (let at = 0; at < count; at++) yield* grant(`c${at}`, { role: "write", prefix })
    const refusal = yield* Effect.flip(grant("last", { role: "write", prefix }))
    expect(refusal).toMatchObject({ reason: "prefixesTooLong" })
    const clients = yield* admin(ClusterOperations.use(({ accessList }) => accessList()))
    expect(clients.filter(({ otherPrefixes }) => otherPrefixes?.length === 31)).toHaveLength(count)
  }).pipe(Effect.provide(quiet))
)
