/** A client that fills the store up to its quota, and later deletes what it wrote (SPEC §8). */
import * as Effect from "effect/Effect"
import * as Kv from "../../../src/layers/program/Kv.ts"
import type { World } from "../World.ts"

/** The encryption reserves 48 KiB even for an empty store, so a smaller quota would always refuse it. */
export const bytesMax = 96_000
const value = "-".repeat(bytesMax / 3)
/** The put that crosses the quota is accepted, so the fourth put must be refused. */
export const keys: ReadonlyArray<string> = ["fill0", "fill1", "fill2", "fill3"]

export const fill = Effect.fnUntraced(function* ({ findings, sim }: World) {
  const isRefusal = ({ _tag }: { readonly _tag: string }) => _tag === "SpaceLow"
  const isRefused = <R>(write: Effect.Effect<unknown, { readonly _tag: string }, R>) =>
    Effect.delay(write, 50).pipe(Effect.retry({ until: isRefusal }), Effect.isFailure)
  yield* Effect.sleep(sim.numbers.below(4_000))
  const puts = yield* Effect.forEach(keys, (key) => isRefused(Kv.put(key, value)))
  findings.expect(puts.includes(true), "quota", () => "a full store accepts a put")
  yield* Effect.sleep(sim.numbers.below(3_000))
  for (const key of keys)
    findings.expect(!(yield* isRefused(Kv.delete(key))), "quota", () => "a delete is refused")
  findings.expect(!(yield* isRefused(Kv.put("room", "1"))), "quota", () => "deletes make no room")
  findings.reach("full store")
})
