/** A log on a real PostgreSQL, behind a link that needs longer for a large statement than `answerWithin`. */
import { randomBytes } from "node:crypto"
import { afterAll, beforeAll, describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { answered as eventually } from "../../../../scripts/processes/Asking.ts"
import * as Postgres from "../../../../scripts/processes/Postgres.ts"
import { kibibyte, mebibyte } from "../../../../src/domain/Limits.ts"
import * as SharedLogSql from "../../../../src/layers/replication/postgres/SharedLogSql.ts"
import * as Statements from "../../../../src/layers/replication/postgres/Statements.ts"
import { SharedLog } from "../../../../src/services/replication/SharedLog.ts"
import { answered, lead, start } from "../../../contracts/SharedLogWriter.ts"
import * as Link from "../../../nemesis/Link.ts"
import * as Proxy from "../../../nemesis/Proxy.ts"
import * as FaultySql from "../../../support/FaultySql.ts"

const scope = Scope.makeUnsafe()
let server: Postgres.Server

beforeAll(async () => {
  if (Postgres.missing !== undefined) return
  server = (await Effect.runPromise(Scope.provide(Postgres.startAlone, scope))).primary
})
afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))

const answerMillis = 1_000
const metered = (bytesPerSecond: number) =>
  Link.joined({ toTarget: Link.slow(bytesPerSecond), toClient: Link.slow(bytesPerSecond) })
/** Over this link, `large` takes twice `answerMillis`. */
const slow = metered(mebibyte)
const large = "x".repeat(2 * mebibyte)

let testCount = 0

/** Leads a new log through a proxy. Each call of the log is one attempt, and `sent` counts the statements. */
const setUp = Effect.gen(function* () {
  const tablePrefix = `test${testCount++}`
  const proxy = yield* Proxy.open({
    target: { host: "127.0.0.1", port: server.port },
    random: () => 0
  })
  const url = server.url.replace(`:${server.port}`, `:${proxy.address.port}`)
  const statements = Statements.make(tablePrefix)
  const all: Array<string> = []
  const faults = new FaultySql.Faults()
  faults.change = (statement) => {
    all.push(statement)
    return statement
  }
  const layer = SharedLogSql.layer({
    log: "log",
    tablePrefix,
    answerWithin: answerMillis,
    patience: 0
  })
  const sql = FaultySql.layer(yield* FaultySql.connect(url), faults)
  const log = Context.get(yield* answered(Layer.build(Layer.provide(layer, sql))), SharedLog)
  const sent = (name: keyof Statements.Statements) =>
    all.filter((statement) => statement === statements[name]).length
  return { log, proxy, sent, writer: yield* lead(log, "one") }
})

const test = (
  title: string,
  body: (scene: Effect.Success<typeof setUp>) => Effect.fn.Return<void, unknown, Scope.Scope>
) =>
  it.live(title, (context) => {
    context.skip(Postgres.missing !== undefined, Postgres.missing)
    return Effect.flatMap(setUp, Effect.fnUntraced(body))
  })

const usualLimit = `no answer within ${answerMillis} ms`

describe("a slow link to the database", () => {
  test("carries an entry that is larger than its page in one read", function* (scene) {
    const { log, proxy, sent, writer } = scene
    yield* writer.append(large)
    proxy.set(slow)
    const { entries } = yield* answered(log.read({ after: start, bytesMax: 0 }))
    expect(entries.map(({ data }) => data.length)).toEqual([large.length])
    // A starved machine can delay the first byte, but the old limit failed every attempt.
    expect(sent("read")).toBeLessThanOrEqual(2)
  })

  test("repeats only the first of several large appends", function* ({ log, proxy, sent, writer }) {
    proxy.set(slow)
    for (let count = 0; count < 4; count++) yield* writer.append(large)
    expect((yield* answered(log.head)).last.index).toBe(4)
    expect(sent("append")).toBeLessThanOrEqual(4 + 2)
  })

  test("carries a snapshot both ways at 1 Mbit/s", function* ({ log, proxy, writer }) {
    yield* writer.append("entry")
    const bytes = randomBytes(256 * kibibyte)
    proxy.set(metered(119_000))
    yield* answered(log.saveSnapshot(writer.lead, { at: writer.last, bytes: Stream.make(bytes) }))
    const download = Effect.flatMap(log.snapshot, (stored) => Stream.runCollect(stored!.bytes))
    expect(Buffer.concat(yield* answered(download)).equals(bytes)).toBe(true)
  })
})

describe("a connection whose bytes stop", () => {
  test("ends a large read after the usual limit", function* ({ log, proxy, writer }) {
    yield* writer.append(large)
    const passed = () =>
      proxy.status().connections.reduce((sum, one) => sum + one.bytesPassed.toClient, 0)
    const before = passed()
    proxy.set(metered(100_000))
    const hasBegun = () => passed() - before > 32 * kibibyte
    // A starved machine can delay the first byte.
    const reading = Effect.retry(log.read({ after: start, bytesMax: 0 }), { until: hasBegun })
    const read = yield* Effect.forkChild(Effect.flip(reading))
    yield* eventually(Effect.sync(() => (hasBegun() ? true : undefined)))
    proxy.set(Link.blackHole())
    expect((yield* Fiber.join(read)).message).toContain(usualLimit)
    proxy.set(Link.cut)
  })
})
