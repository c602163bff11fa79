/**
 * `npm run -s bench -- expiry --keys 1000000`: measures calls while that many keys are due.
 *
 * The node is encrypted, and runs in this process. The deadline lies a day ahead, and the benchmark sets the
 * process's clock past it. The phases follow each other: 64 callers that put values of 1 KiB, light callers,
 * and the same callers beside a range over the keys that are left.
 */
import { hash, randomInt } from "node:crypto"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as References from "effect/References"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { KvSpan } from "../src/layers/library/values/KvParts.ts"
import { Latencies } from "./Latencies.ts"
import * as Node from "./Node.ts"

const tokenValue = Buffer.alloc(100, 0x5a)
const otherValue = Buffer.alloc(1024, 0x5a)
const loadedAtOnce = 100
const roundMillis = 10_000

setFlagsFromString("--expose-gc")
const collectGarbage: () => void = runInNewContext("gc")

function retainedMebibytes(): number {
  collectGarbage()
  collectGarbage()
  const { external, heapUsed } = process.memoryUsage()
  return Math.round((external + heapUsed) / 2 ** 20)
}

/** Repeats a call until it is interrupted, and then prints its latencies. A failure ends the benchmark. */
const measure = (
  name: string,
  call: Effect.Effect<unknown, unknown>,
  callerCount: number,
  pauseMillis = 0
) =>
  Effect.suspend(() => {
    const latencies = new Latencies()
    const timed = Effect.gen(function* () {
      // The latency counts from the end of the pause, so that it includes a blocked thread.
      const startMillis = performance.now() + pauseMillis
      if (pauseMillis > 0) yield* Effect.sleep(pauseMillis)
      yield* Effect.orDie(call)
      latencies.add(performance.now() - startMillis)
    })
    return Effect.ensuring(
      Effect.replicateEffect(Effect.forever(timed), callerCount, { concurrency: "unbounded" }),
      Effect.sync(() => console.log(`  ${name}: ${latencies.summary()}`))
    )
  })

const run = Effect.fnUntraced(function* (keyCount: number) {
  const { kv } = yield* Effect.provideService(
    Node.open("sealed"),
    References.MinimumLogLevel,
    "Error"
  )
  const expiresAt = Date.now() + 86_400_000
  const keyOf = (at: number) => Buffer.from(`token/${hash("md5", `${at}`)}`)
  const store = (from: number) =>
    kv.txnExpiring!({
      compares: [],
      onSuccess: Array.from({ length: loadedAtOnce }, (_, at) => ({
        _tag: "ExpiringPut",
        key: keyOf(from + at),
        value: tokenValue,
        expiry: { expiresAt }
      })),
      onFailure: []
    })
  for (let from = 0; from < keyCount; from += keyCount / 10) {
    const starts = Array.from(
      { length: keyCount / 10 / loadedAtOnce },
      (_, at) => from + at * loadedAtOnce
    )
    yield* Effect.forEach(starts, store, { concurrency: 8, discard: true })
    console.log(`${from + keyCount / 10} keys: ${retainedMebibytes()} MiB of heap and buffers`)
  }

  let putCount = 0
  const put = Effect.suspend(() => kv.put(Buffer.from(`other/${putCount++ % 10_000}`), otherValue))
  const get = Effect.suspend(() => kv.get(keyOf(randomInt(keyCount)))).pipe(
    Effect.filterOrFail((found) => found === undefined)
  )
  const saturating = measure("puts of 64 callers", put, 64)
  const lightPuts = measure("unrelated puts", put, 1, 10)
  const light = Effect.raceFirst(lightPuts, measure("gets of expired keys", get, 1, 10))
  console.log("before the deadline (the first round warms up):")
  for (const calls of [saturating, saturating, lightPuts])
    yield* Effect.timeoutOption(calls, roundMillis)

  const [realNow, shiftMillis] = [Date.now, expiresAt + 60_000 - Date.now()]
  Date.now = () => realNow() + shiftMillis
  console.log(`with ${keyCount} keys due:`)
  yield* Effect.timeoutOption(saturating, roundMillis)
  yield* Effect.timeoutOption(light, 2 * roundMillis)
  console.log(`  ${retainedMebibytes()} MiB of heap and buffers\nbeside a range over them:`)
  const range = Effect.filterOrFail(
    kv.range({ span: KvSpan.prefix("token/"), limit: 100 }),
    ({ entries }) => entries.length === 0
  )
  const startMillis = performance.now()
  yield* Effect.raceFirst(range, light)
  console.log(`  the range took ${((performance.now() - startMillis) / 1_000).toFixed(1)} s`)
}, Effect.scoped)

const command = Command.make(
  "bench expiry",
  {
    keys: Flag.Int("keys").pipe(
      Flag.withDefault(1_000_000),
      Flag.withDescription("Number of keys, rounded up to thousands")
    )
  },
  ({ keys }) => run(1_000 * Math.max(1, Math.ceil(keys / 1_000)))
)

ScriptCommand.runMain(command)
