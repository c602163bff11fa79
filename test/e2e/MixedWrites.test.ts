/** SPEC §7, §9: a distant client mixes puts and transactions with gets, while leaders die and freeze. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import { Kv, KvOperation, SealogClient } from "../../src/client.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Link from "../nemesis/Link.ts"
import * as Proxy from "../nemesis/Proxy.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"

const callerCount = 64

/** Returns an address that reaches `target` with a round trip of 10 ms. */
const behindDelay = Effect.fnUntraced(function* (target: Endpoint.Endpoint) {
  const proxy = yield* Proxy.open({ target, random: () => 0 })
  proxy.set(Link.joined({ toTarget: Link.delay(5), toClient: Link.delay(5) }))
  return Endpoint.format(proxy.address)
})

it.live(
  "a distant client's mixed writes apply exactly once through killed and frozen leaders",
  () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.start()
      const endpoints = yield* Effect.forEach(cluster.endpoints, behindDelay)
      const revisions = Array.from({ length: callerCount }, (): Array<number> => [])
      let isOver = false

      /** Alternates puts and transactions. A transaction also reads the caller's previous write. */
      const write = Effect.fnUntraced(function* (own: Array<number>, caller: number) {
        const [key, other] = [`${caller}/put`, `${caller}/txn`]
        yield* Effect.sleep(caller)
        while (!isOver) {
          const put = yield* Kv.put(key, "v")
          const txn = yield* Kv.txn({
            onSuccess: [KvOperation.get(key), KvOperation.put(other, "v")]
          })
          expect(txn.results[0]).toMatchObject({ found: { revision: put.revision } })
          own.push(put.revision, txn.revision)
        }
        expect((yield* Kv.find(other))?.revision).toBe(own.at(-1))
      })
      const progress = Effect.suspend(() => {
        const counts = revisions.map(({ length }) => length)
        const until = () => revisions.every(({ length }, at) => length > counts[at]! + 4)
        return Effect.repeat(Effect.void, { until, schedule: Schedule.spaced(20) })
      })
      const faults = Effect.gen(function* () {
        yield* progress
        const killed = yield* cluster.leader
        yield* cluster.end(killed, "SIGKILL")
        yield* progress
        yield* cluster.restart(killed)
        yield* cluster.quiet
        const frozen = yield* cluster.leader
        cluster.signal(frozen, "SIGSTOP")
        yield* progress
        cluster.signal(frozen, "SIGCONT")
        yield* progress
        isOver = true
      })

      yield* Effect.gen(function* () {
        const writing = Effect.forEach(revisions, write, { concurrency: "unbounded" })
        yield* Effect.all([writing, faults], { concurrency: 2 })
        const { revision } = yield* Kv.put("last", "v")
        // Every write takes one revision. A doubled write leaves a gap, and a lost one a repetition.
        expect(revisions.flat().toSorted((a, b) => a - b)).toEqual(
          Array.from({ length: revision - 1 }, (_, at) => at + 1)
        )
      }).pipe(Effect.provide(SealogClient.layer({ endpoints, deadline: hangMillis })))
    })
)
