/**
 * Adds a key's lifetime to the result of a compare-and-swap that has failed, so that its caller can try again
 * without a read (SPEC §7).
 *
 * The leader reads the lifetime after it has applied the entry. If the key has changed again by then, the
 * result stays as it is. Proof: `test/layers/library/values/KeptLifetime.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as KvFrame from "../../domain/server/api/KvFrame.ts"
import * as KvResult from "../../domain/store/kv/Result.ts"
import type * as ReplicaLive from "./ReplicaLive.ts"

type View = Effect.Success<typeof ReplicaLive.make>["view"]

/** Returns the key of a transaction whose only operation after a failed comparison is a get. */
function keyOf({ command }: KvFrame.Write): Uint8Array | undefined {
  if (command._tag !== "Txn" || command.onFailure.length !== 1) return undefined
  const [operation] = command.onFailure
  return operation!._tag === "Get" ? operation!.key : undefined
}

/** Returns the answers, one for each write. It never fails, because the writes have their outcomes. */
export function addTo<Answer extends KvFrame.Answer>(
  view: View,
  writes: ReadonlyArray<KvFrame.Write>,
  answers: ReadonlyArray<Answer>
): Effect.Effect<ReadonlyArray<Answer | Uint8Array>> {
  if (!writes.some(keyOf)) return Effect.succeed(answers)
  return view((applied) =>
    answers.map((answer, at) => {
      const key = keyOf(writes[at]!)
      if (key === undefined || !(answer instanceof Uint8Array)) return answer
      const found = KvFrame.conflictIn(Result.getOrUndefined(KvResult.decode(answer)))
      if (found === undefined) return answer
      const lifetime = applied.lifetimeOf(key)
      return lifetime.revision === found.revision ? KvFrame.withLifetime(answer, lifetime) : answer
    })
  ).pipe(Effect.orElseSucceed(() => answers))
}
