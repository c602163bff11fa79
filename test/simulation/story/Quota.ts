/** A client that fills the store up to its quota, and later deletes what it wrote (SPEC §8). */
import * as Effect from "effect/Effect"
import type { SessionId } from "../../../src/domain/replication/log/Request.ts"
import * as Kv from "../../../src/layers/library/values/Kv.ts"
import type { KvStore } from "../../../src/services/store/KvStore.ts"
import type { Scene } from "../damage/Scene.ts"
import type { Damage } from "../damage/StateFaults.ts"
import type { Observer } from "../SimulatedRpc.ts"

/** The encryption reserves 48 KiB even for an empty store, so a smaller quota would always refuse it. */
export const bytesMax = 96_000
const value = "-".repeat(bytesMax / 3)
/** The put that crosses the quota is accepted, so the fourth put must be refused. */
export const keys: ReadonlyArray<string> = ["fill0", "fill1", "fill2", "fill3"]

const isRefused = <R>(write: Effect.Effect<unknown, { readonly _tag: string }, R>) =>
  Effect.delay(write, 50).pipe(
    Effect.retry({ until: ({ _tag }) => _tag === "SpaceLow" }),
    Effect.isFailure
  )

export class Filler {
  private readonly sessionIds = new Set<string>()

  /** Learns the sessions of the client that it observes. */
  readonly observer: Observer = ({ payload, tag }, handling) => {
    if (tag === "KvOpenSession")
      this.sessionIds.add((payload as { sessionId: SessionId }).sessionId)
    return handling
  }

  /** A leader that cannot read the client's session lets a put pass, because it may be a retry. */
  excuses(
    { key, name, table }: Omit<Damage, "state" | "value">,
    leaders: ReadonlyArray<string>
  ): boolean {
    const sessionId = Buffer.from(key, "latin1").toString("hex", 1, 17)
    return table === "sessions" && this.sessionIds.has(sessionId) && leaders.includes(name)
  }

  fill({ damage, world }: Scene): Effect.Effect<void, never, KvStore> {
    const { findings, sim, watch } = world
    return Effect.gen({ self: this }, function* () {
      yield* Effect.sleep(sim.numbers.below(4_000))
      let isKept = false
      for (const key of keys) {
        const [damageSince, leadersSince] = [damage.from(), watch.leaders.from()]
        if (yield* isRefused(Kv.put(key, value))) isKept = true
        else if (key === keys.at(-1))
          isKept ||= damageSince().some((each) => this.excuses(each, leadersSince()))
      }
      findings.expect(isKept, "quota", () => "a full store accepts a put")
      yield* Effect.sleep(sim.numbers.below(3_000))
      for (const key of keys)
        findings.expect(!(yield* isRefused(Kv.delete(key))), "quota", () => "a delete is refused")
      findings.expect(
        !(yield* isRefused(Kv.put("room", "1"))),
        "quota",
        () => "deletes make no room"
      )
      findings.reach("full store")
    })
  }
}
