/**
 * The answer of `sealog encryption retire-dek`. A member drops the key only when it applies the retirement,
 * so the command asks the members (SPEC §18).
 * Proof: `test/layers/command/encryption/ClosingSentences.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { KeyId } from "../../../domain/Ids.ts"
import * as RetrySchedule from "../../client/RetrySchedule.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import type * as Output from "../Output.ts"

const applyMillisMax = 5_000

/** Waits until no member has the retired key, and names the members that may still have it. */
export const answerOf = Effect.fnUntraced(function* (
  client: Pick<RpcClientSocket.Client, "call">,
  { keyId, locksOutClients }: { readonly keyId: KeyId; readonly locksOutClients: boolean }
): Effect.fn.Return<Output.Forms> {
  const requireDropped = Effect.flatMap(client.call("EncryptionSurvey"), (nodes) => {
    const waitsFor = nodes
      .filter(({ status }) => status === undefined || status.keys.some(({ id }) => id === keyId))
      .map(({ nodeName }) => nodeName)
    return waitsFor.length === 0 ? Effect.void : Effect.fail({ waitsFor })
  })
  const retired = `key ${keyId} is retired`
  return yield* Effect.match(
    Effect.retry(requireDropped, yield* RetrySchedule.until(applyMillisMax)),
    {
      onSuccess: () => ({
        json: { keyId },
        text: `${retired}${locksOutClients ? "," : ": nothing needs it,"} and no node can decrypt with it any more`
      }),
      onFailure: (failure) =>
        "waitsFor" in failure
          ? {
              json: { keyId, waitsFor: failure.waitsFor },
              text: `${retired}, but ${failure.waitsFor.join(", ")} might still hold it; a member drops the key when it catches up`
            }
          : {
              json: { keyId },
              text: `${retired}; \`sealog encryption status\` shows whether every member has dropped it`
            }
    }
  )
})
