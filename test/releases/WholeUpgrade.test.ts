/**
 * SPEC §15, §25: a store of the last release upgrades under load, goes back, and upgrades again. Then it
 * encrypts its plaintext, or replaces its data keys. Every write is applied once.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import * as SessionWriters from "../../scripts/processes/SessionWriters.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as Idempotent from "../../src/layers/client/Idempotent.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import { fresh } from "../support/DatabaseService.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const released = await ReleasedPrograms.commandOf(ReleasedPrograms.previous)
const missingHistory = released === undefined ? "the history lacks the last release" : undefined

/** `replace` starts one process from another release. `undefined` is this release. */
const upgrade = Effect.fnUntraced(function* (
  endpoints: ReadonlyArray<Endpoint.Endpoint>,
  processCount: number,
  replace: (at: number, program: string | undefined) => Effect.Effect<unknown, unknown, unknown>,
  command: string
) {
  const writers = yield* SessionWriters.start([endpoints, endpoints.toReversed()])
  const client = yield* RpcClientSocket.connect(endpoints)
  const level = Effect.map(Idempotent.ask(client.call("AdminStatus")), ({ level }) => level)
  const keys = Effect.map(Idempotent.ask(client.call("EncryptionStatus")), ({ keys }) =>
    keys.filter(({ isActive }) => isActive).map(({ id }) => id)
  )
  const line = (text: string) => [
    ...text.split(" "),
    ...["--endpoint", endpoints.map(Endpoint.format).join()]
  ]
  yield* writers.more(20, "the beginning")
  for (const program of [undefined, released, undefined]) {
    for (let at = 0; at < processCount; at++) {
      yield* replace(at, program)
      yield* writers.more(20, `the start of process ${at} from ${program ?? "this release"}`)
    }
    expect(yield* level).toBe(Level.automatic)
  }
  const before = yield* keys
  const { code, stderr } = yield* Process.sealog(...line(`encryption ${command} --yes`))
  expect(code, stderr).toBe(0)
  expect(stderr).toContain("release 2.0.0 cannot open the store")
  expect(yield* level).toBe(Level.newest)
  expect((yield* keys).filter((id) => !before.includes(id))).toHaveLength(2)
  yield* writers.more(20, command)
  yield* Process.succeed(...line("encryption audit"))
  yield* writers.wroteOnce(client)
})

describe.each([
  { command: "enable", isPlaintext: true },
  { command: "rotate", isPlaintext: false }
])("up, back, up, and `encryption $command`", ({ command, isPlaintext }) => {
  it.live("on three members", (context) =>
    Effect.gen(function* () {
      context.skip(released === undefined, "the history lacks the last release")
      const { all, kek } = yield* ProcessCluster.setUp(3)
      const plaintext = isPlaintext ? ["--begin-in-plaintext"] : []
      const flags = [...ProcessCluster.bootstrapFlags(all), ...kek, ...plaintext]
      const nodes = yield* ProcessCluster.serveAll(all, () => flags, { program: released })
      const restart = Effect.fnUntraced(function* (at: number, program: string | undefined) {
        yield* Process.stop(nodes[at], "SIGTERM")
        nodes[at] = yield* ProcessCluster.serveAt(all[at], flags, { program })
      })
      const endpoints = nodes.map(({ endpoint }) => endpoint)
      yield* upgrade(endpoints, all.length, restart, command)
    })
  )

  it.live("on PostgreSQL", (context) =>
    Effect.gen(function* () {
      const missing = missingHistory ?? Postgres.missing
      context.skip(missing !== undefined, missing)
      const { addresses, holder, kek, path, standby } = yield* fresh
      const cache = (place: number) => ["--data-dir", path(`cache${place}`)]
      let place = 0
      let current = yield* holder(place, [...(isPlaintext ? [] : kek), ...cache(0)], {}, released)
      const takeOver = Effect.fnUntraced(function* (_: number, program: string | undefined) {
        place = (place + 1) % addresses.length
        const next = yield* standby(place, [...kek, ...cache(place)], {}, program)
        expect((yield* Process.stop(current, "SIGTERM")).code).toBe(0)
        current = next
      })
      const endpoints = addresses.map((address) => Endpoint.parse(address)!)
      yield* upgrade(endpoints, 1, takeOver, command)
    })
  )
})
