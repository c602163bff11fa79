/**
 * Asks another node for its capabilities, on a separate connection to its peer address (SPEC §14).
 *
 * An answer must repeat the request id of its challenge. Answers with any other id are ignored.
 * Proof: `test/contracts/MemberChallenge.ts`, and for misbehaving peers
 * `test/layers/replication/peer/MemberChallengeSocket.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type * as Endpoint from "../../../domain/Endpoint.ts"
import * as CapabilityAnswer from "../../../domain/encryption/capability/CapabilityAnswer.ts"
import * as Challenge from "../../../domain/encryption/capability/Challenge.ts"
import type { UnreachableDetail } from "../../../domain/encryption/capability/Reason.ts"
import type { Pin } from "../../../domain/Ids.ts"
import * as Handshake from "../../../domain/replication/peer/Handshake.ts"
import { MemberChallenge } from "../../../services/replication/MemberChallenge.ts"
import * as Dial from "./Dial.ts"
import * as Tls from "./Tls.ts"

/**
 * The maximum number of attempts to send a challenge. An attempt is repeated if the peer closes the
 * connection without answering. The peer may be too busy, or may expect a different TLS key: during a key
 * change, this node has two keys. The attempts therefore alternate between the two keys. Each key is tried
 * twice, because the peer may apply the key change between attempts.
 */
const attemptsMax = 4

const noConnection = (): UnreachableDetail => "noConnection"

const sendChallenge = (
  { address, pin }: { readonly address: Endpoint.Endpoint; readonly pin?: Pin | undefined },
  challenge: Challenge.Challenge,
  keys: Tls.Keys | undefined
): Effect.Effect<CapabilityAnswer.CapabilityAnswer, UnreachableDetail> =>
  Effect.gen(function* () {
    const socket = yield* Effect.mapError(
      Dial.dialled(address, pin && keys && Tls.diallingFor(keys, pin)),
      noConnection
    )
    if (!Handshake.isKeyOf({ pin }, socket.pin)) return yield* Effect.fail("otherKey" as const)
    socket.trust(CapabilityAnswer.bytesMax + 1)
    const awaitAnswer = Effect.callback<CapabilityAnswer.CapabilityAnswer, UnreachableDetail>(
      (resume) => {
        socket.onFrame = ({ body, type }) => {
          const answer = type === "capability" ? CapabilityAnswer.decode(body) : undefined
          if (answer === undefined || Result.isFailure(answer)) {
            resume(Effect.fail("unreadable"))
          } else if (answer.success.requestId === challenge.requestId) {
            resume(Effect.succeed(answer.success))
          }
        }
        socket.send("challenge", Challenge.encode(challenge))
      }
    )
    const failOnClose = Effect.andThen(socket.closed, Effect.fail("silent" as const))
    return yield* Effect.raceFirst(awaitAnswer, failOnClose)
  }).pipe(Effect.scoped)

export const make: Effect.Effect<MemberChallenge["Service"]> = Effect.map(Tls.ownKeys, (keys) => ({
  resolve: (address) => Effect.mapError(Dial.resolved(address), noConnection),
  ask: ({ address: at, pin }, challenge) => {
    if (at === undefined) return Effect.fail("noAddress")
    return Effect.flatMap(Effect.mapError(Dial.resolved(at, pin), noConnection), (address) => {
      // Read both keys before the first attempt. If each attempt read them again, a key change could swap
      // the two keys between attempts, and every attempt could use the same key.
      const [current, other = current] = [keys?.current(), keys?.other()]
      let attempts = 0
      const attempt = Effect.suspend(() => {
        attempts += 1
        return sendChallenge({ address, pin }, challenge, attempts % 2 === 1 ? current : other)
      })
      return Effect.retry(attempt, {
        while: (detail) => detail === "silent",
        times: attemptsMax - 1
      })
    })
  }
}))

export const layer: Layer.Layer<MemberChallenge> = Layer.effect(MemberChallenge, make)
