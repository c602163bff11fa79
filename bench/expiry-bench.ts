/**
 * `npm run -s expiry-bench -- --keys 1000000`: measures the memory of a node whose keys all expire in one
 * minute, and how much their deletion slows down other puts.
 *
 * The node is encrypted, and runs in this process. The minute lies a day ahead, and the benchmark sets the
 * process's clock forward to it. 64 callers put values of 1 KiB before, during and after the sweep.
 */
import { hash } from "node:crypto"
import { setFlagsFromString } from "node:v8"
import { runInNewContext } from "node:vm"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as References from "effect/References"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import { KvSpan } from "../src/layers/program/KvParts.ts"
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

const run = Effect.fnUntraced(function* (keyCount: number) {
  const { kv } = yield* Effect.provideService(
    Node.open("sealed"),
    References.MinimumLogLevel,
    "Error"
  )
  const minute = Date.now() + 86_400_000
  const keyOf = (at: number) => Buffer.from(`token/${hash("md5", `${at}`)}`)
  const store = (from: number) =>
    kv.txnExpiring!({
      compares: [],
      onSuccess: Array.from({ length: loadedAtOnce }, (_, at) => ({
        _tag: "ExpiringPut",
        key: keyOf(from + at),
        value: tokenValue,
        expiry: { expiresAt: minute + Math.floor((60_000 * (from + at)) / keyCount) }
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
  for (let caller = 0; caller < 64; caller++) yield* Effect.forkScoped(Effect.forever(put))
  const round = Effect.gen(function* () {
    const [countBefore, startMillis] = [putCount, performance.now()]
    yield* Effect.sleep(roundMillis)
    return Math.round((1_000 * (putCount - countBefore)) / (performance.now() - startMillis))
  })
  const before = yield* Effect.andThen(round, round)

  const [realNow, shiftMillis] = [Date.now, minute - Date.now()]
  Date.now = () => realNow() + shiftMillis
  const rates: Array<number> = []
  let peakMebibytes = 0
  // A page reports whether any deadline is left, without meeting an expired key.
  const probe = kv.range({ span: KvSpan.prefix("other/"), limit: 1, withExpiry: true })
  do {
    rates.push(yield* round)
    peakMebibytes = Math.max(peakMebibytes, retainedMebibytes())
    console.log(`${rates.at(-1)} other puts/s, against ${before} before the sweep`)
  } while ((yield* probe).hasDeadlines)
  const sweepSeconds = Math.round((Date.now() - minute) / 1_000)
  const after = yield* round
  const { entries } = yield* kv.range({ span: KvSpan.prefix("token/"), limit: 1 })
  if (entries.length > 0) return yield* Effect.die(new Error("an expired key is left"))

  const ratioOf = (rate: number) =>
    `${Math.round(rate)} (${((2 * rate) / (before + after)).toFixed(2)})`
  // The sweep ends within the last round.
  const whole = rates.slice(0, -1)
  console.log(`the sweep ended within ${sweepSeconds} s, with at most ${peakMebibytes} MiB`)
  console.log(`other puts/s: ${before} before, ${after} after`)
  console.log(
    `during the sweep: mean ${ratioOf(whole.reduce((a, b) => a + b) / whole.length)}, slowest round ${ratioOf(Math.min(...whole))}`
  )
}, Effect.scoped)

const command = Command.make(
  "expiry-bench",
  {
    keys: Flag.Int("keys").pipe(
      Flag.withDefault(1_000_000),
      Flag.withDescription("Rounded up to thousands")
    )
  },
  ({ keys }) => run(1_000 * Math.max(1, Math.ceil(keys / 1_000)))
)

ScriptCommand.runMain(command)
