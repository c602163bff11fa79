/**
 * Measures how much one client's burst of work disturbs a bystander, and compares with etcd.
 *
 * Both clients use the leader. The bystander runs from a second before the burst until a second after it.
 * Each row runs once. `--callers` scales the first three rows, and `--seconds` the last.
 */
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as AskedProcess from "../AskedProcess.ts"
import * as Bursts from "./Bursts.ts"
import type { Reads } from "./Bystander.ts"
import * as Callers from "./Callers.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"

interface Disturbance extends Reads {
  readonly lostTerms: number
  /** The duration of the burst. An expiry lasts from the first deadline until no key is returned. */
  readonly seconds: number
}

function burstsOf({ callers, seconds }: Options): ReadonlyArray<readonly [string, Bursts.Burst]> {
  // The bystander's lock needs a lease too.
  const leases = Math.min(32 * callers, Limits.leasesMax - 1)
  const revoked = Math.ceil(callers / 8)
  const keys = Math.ceil(1_000 * seconds)
  const expiring = (count: number) => ({ count, seconds: 4 + count / 400 })
  return [
    [`${leases} leases with a key each expire together`, { call: "leases", ...expiring(leases) }],
    [`${revoked} leases with 1000 keys each are revoked`, { call: "revocations", count: revoked }],
    [`${callers} transactions of 128 puts`, { call: "transactions", count: callers }],
    ["1000 keys expire each second", { call: "lifetimes", gapMillis: 1, ...expiring(keys) }]
  ]
}

const startSealog = Effect.fnUntraced(function* (program: string | undefined, warmSeconds: number) {
  const { admin, endpointOf, leaderName, store } = yield* SealogCluster.start(
    "members over TLS",
    program
  )
  const endpoint = endpointOf(leaderName)
  const withClient = Effect.provideContext(yield* SealogCluster.clientAt(endpoint))
  const { ask } = yield* AskedProcess.start<Reads>(
    join(import.meta.dirname, "Bystander.ts"),
    Endpoint.format(endpoint)
  )
  yield* ask("start")
  yield* Callers.runFor(warmSeconds, { callers: 64, call: Callers.puttingTo(store) })
  yield* ask("stop")
  const measure = Effect.fnUntraced(function* (burst: Bursts.Burst) {
    const work = yield* Bursts.prepare(burst)
    const { term } = yield* admin.call("AdminStatus")
    yield* Effect.andThen(ask("start"), Effect.sleep(1_000))
    const begunAt = performance.now()
    const hasFailed = yield* Effect.isFailure(Effect.tapError(work, Effect.logError))
    const seconds = (performance.now() - begunAt) / 1_000
    const reads = yield* Effect.andThen(Effect.sleep(1_000), ask("stop"))
    const lostTerms = (yield* admin.call("AdminStatus")).term - term
    const result: Disturbance = { ...reads, lostTerms, seconds }
    return hasFailed ? { ...result, errors: result.errors + 1 } : result
  }, withClient)
  return { name: program ?? "sealog", measure }
})

const lineOf = (name: string, result: Disturbance): string => {
  const { errors, longestMillis, lostLocks, lostTerms, p99Millis, seconds } = result
  const errorNote = errors === 0 ? "" : `, ${errors} errors`
  return `  ${name}: p99 ${p99Millis.toFixed(0)} ms, longest read ${longestMillis.toFixed(0)} ms, ${lostLocks} locks and ${lostTerms} terms lost, burst ${seconds.toFixed(1)} s${errorNote}`
}

export const run = Effect.fnUntraced(function* (options: Options, say: Tell) {
  const etcd = yield* EtcdCluster.startIfThere
  const builds = yield* Effect.forEach([undefined, ...options.beside], (program) =>
    startSealog(program, options.warmSeconds)
  )
  const inGo = (burst: Bursts.Burst) =>
    etcd!.ask<Disturbance>({ operation: "neighbours", ...burst })
  const sides = [...(etcd === undefined ? [] : [{ name: "etcd", measure: inGo }]), ...builds]
  const rows: Array<object> = []
  let errors = 0
  let firstFailure: string | undefined
  for (const [title, burst] of burstsOf(options)) {
    yield* say(title)
    const results: Array<object> = []
    for (const { measure, name } of sides) {
      const result: Disturbance = yield* measure(burst)
      yield* say(lineOf(name, result))
      results.push({ name, ...result })
      errors += result.errors
      if (result.errors > 0) firstFailure ??= `${title}, at ${name}`
    }
    rows.push({ call: burst.call, count: burst.count, sides: results })
  }
  return { rows, errors, firstFailure }
})
