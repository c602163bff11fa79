/**
 * `sealog encryption rewrite`: seals anew what the state has in clear or under an old key, and waits until
 * nothing is left (SPEC §18).
 *
 * The cluster does it by itself: who stops the command stops nothing, and who gives it again sees how far it
 * is. Proof: `test/e2e/Rewrite.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import type { RewriteStatus } from "../../../domain/api/AdminApi.ts"
import * as RpcIdempotent from "../../client/Idempotent.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as Client from "../Client.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Tables from "./Tables.ts"

const lookMillis = 1_000

/** Tells how far it is until it is over. */
const over = (client: RpcClientSocket.Client) =>
  client.encryptionStatus.pipe(
    Effect.map(({ rewrite }) => rewrite),
    Effect.tap((rewrite) =>
      rewrite?.endedIndex === 0
        ? Effect.andThen(Output.log(lineOf(rewrite)), Effect.sleep(lookMillis))
        : Effect.void
    ),
    // The node that answers may not have applied its beginning yet.
    Effect.repeat({ until: (rewrite) => rewrite !== undefined && rewrite.endedIndex !== 0 })
  )

const lineOf = (rewrite: RewriteStatus): string => {
  const { rowCount, rowsPerSecond, seenCount } = rewrite
  const pace =
    rowsPerSecond === undefined
      ? ""
      : `, ${Tables.rateOf(rowsPerSecond)}/s, left: ${Tables.timeLeftOf(rewrite)}`
  return `${seenCount} of about ${rowCount} values and results${pace}`
}

type Begun = Effect.Success<RpcClientSocket.Client["rewrite"]>

/** Waits until it is over. */
export const ended = (client: RpcClientSocket.Client, begun: Begun) =>
  Effect.map(over(client), (rewrite) => ({
    json: { ...begun, ...rewrite },
    // Somebody may have rotated the key meanwhile.
    text: `nothing in the state is in clear or under an old key since index ${rewrite?.endedIndex}; all is under key ${rewrite?.keyId}`
  }))

export const command = Command.make(
  "rewrite",
  {
    ...Client.flags,
    detach: Flag.Boolean("detach").pipe(
      Flag.withDescription("Begin it, and do not wait until it is over"),
      Flag.withDefault(false)
    )
  },
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const begun = yield* Progress.untilAnswered(RpcIdempotent.ask(client.rewrite))
    if (given.detach) {
      return yield* Output.answer({
        json: begun,
        text: `begun: everything comes under key ${begun.keyId}; \`encryption status\` says how far it is`
      })
    }
    yield* Output.answer(yield* ended(client, begun))
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Seal anew whatever is stored in clear or under an old key, while the cluster serves"
  )
)
