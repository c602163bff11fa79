/**
 * `npm run -s bench -- client --rounds 5`: measures the gain from sending the calls of one event-loop turn
 * as a single frame.
 *
 * A node in a separate process serves 1 KiB puts and gets. Rounds alternate between a client that sends
 * frames and a client that sends each call separately. Compare only ratios within one run.
 */
import { join } from "node:path"
import * as Context from "effect/Context"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Cluster from "../scripts/processes/Cluster.ts"
import * as PlainClient from "../scripts/processes/PlainClient.ts"
import * as TemporaryDirectory from "../scripts/processes/TemporaryDirectory.ts"
import * as ScriptCommand from "../scripts/ScriptCommand.ts"
import * as Endpoint from "../src/domain/Endpoint.ts"
import * as SealogClient from "../src/layers/client/SealogClient.ts"
import { KvStore } from "../src/services/store/KvStore.ts"
import { summaryOf } from "../test/support/Summary.ts"
import * as Fleet from "./Fleet.ts"
import * as Soak from "./soak/Soak.ts"

const roundMillis = 2_000
const keyCount = 10_000
const value = Buffer.alloc(1024, 0x5a)

type Call = (key: Uint8Array) => Effect.Effect<unknown, { readonly message: string }>

/** Runs one round, and returns the calls per second. */
const round = Effect.fnUntraced(function* (call: Call, callers: number) {
  const startedAt = performance.now()
  let calls = 0
  const caller = Effect.suspend(() => call(Buffer.from(`key-${calls++ % keyCount}`))).pipe(
    Effect.repeat({ while: () => performance.now() < startedAt + roundMillis })
  )
  const all = Array.from({ length: callers }, () => caller)
  yield* Effect.all(all, { concurrency: "unbounded", discard: true })
  return (1000 * calls) / (performance.now() - startedAt)
})

const compare = Effect.fnUntraced(function* (
  label: string,
  {
    callers,
    framed,
    lone,
    rounds
  }: Record<"framed" | "lone", Call> & Record<"callers" | "rounds", number>
) {
  const ways = [
    { call: lone, speeds: [] as Array<number> },
    { call: framed, speeds: [] as Array<number> }
  ]
  for (const { call } of ways) yield* round(call, callers)
  for (let at = 0; at < rounds; at += 1) {
    for (const { call, speeds } of at % 2 === 0 ? ways : ways.toReversed()) {
      speeds.push(yield* round(call, callers))
    }
  }
  const [alone, inFrames] = ways.map(({ speeds }) => summaryOf(speeds).median) as [number, number]
  const ratio = (inFrames / alone).toFixed(2)
  yield* Effect.sync(() =>
    console.log(
      `${label}, ${callers} callers: ${alone.toFixed(0)}/s alone, ${inFrames.toFixed(0)}/s in frames, ratio ${ratio}`
    )
  )
})

const run = Effect.fnUntraced(function* (rounds: number) {
  const directory = yield* TemporaryDirectory.make("client-bench")
  const cluster = yield* Cluster.start({ directory: join(directory, "data"), names: ["n1"] })
  const endpoint = cluster.endpointOf(yield* cluster.leader)
  const lone = yield* PlainClient.connect(endpoint)
  const client = SealogClient.layer({ endpoints: [Endpoint.format(endpoint)] })
  const store = Context.get(yield* Layer.build(client), KvStore)
  for (const callers of [1, 64, 256]) {
    const load = { callers, rounds }
    yield* compare("puts", {
      ...load,
      lone: (key) => lone.put(key, value),
      framed: (key) => store.put(key, value)
    })
    yield* compare("gets", {
      ...load,
      lone: (key) => lone.get(key),
      framed: (key) => store.get(key)
    })
  }
}, Effect.scoped)

const command = Command.make(
  "bench client",
  {
    rounds: Flag.Int("rounds").pipe(
      Flag.withDefault(5),
      Flag.withDescription("Number of rounds for each client")
    ),
    fleetSeconds: Flag.Int("fleet-seconds").pipe(
      Flag.withDefault(0),
      Flag.withDescription("Instead, run many instances that share one access file for this long")
    ),
    soakMinutes: Flag.Int("soak-minutes").pipe(
      Flag.withDefault(0),
      Flag.withDescription("Instead, report memory and disk under a mix of all calls for this long")
    )
  },
  ({ fleetSeconds, rounds, soakMinutes }): Effect.Effect<void, { readonly message: string }> => {
    if (soakMinutes > 0) return Soak.run(soakMinutes)
    return fleetSeconds > 0 ? Fleet.run(fleetSeconds) : run(Math.max(1, rounds))
  }
)

ScriptCommand.runMain(command)
