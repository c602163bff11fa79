/**
 * Makes this new node join an existing cluster (SPEC §3, §15). Until the node has been added, it keeps
 * introducing itself to one member, and also to the leader once the leader is known. Meanwhile the node
 * listens at its own peer address, so that the cluster can test whether the node can decrypt the data keys
 * (see `Challenge`).
 *
 * The node never gives up merely because the cluster is not ready yet.
 * Proof: `test/layers/node/joining/Admission.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { WriterIdentity } from "../../../domain/encryption/WriterIdentity.ts"
import * as Failover from "../../../domain/replication/engine/Failover.ts"
import * as AdmissionAnswer from "../../../domain/replication/peer/AdmissionAnswer.ts"
import type { Introduction } from "../../../domain/replication/peer/Introduction.ts"
import * as ShellCommand from "../../../domain/ShellCommand.ts"
import { version } from "../../../domain/Version.ts"
import type { Telemetry } from "../../../services/base/Telemetry.ts"
import type { Keystore } from "../../../services/encryption/Keystore.ts"
import { Admission } from "../../../services/node/Admission.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import * as MonotonicClock from "../../base/runtime/MonotonicClock.ts"
import * as AdmissionRetry from "./AdmissionRetry.ts"
import * as Challenge from "./Challenge.ts"
import * as IntroductionDial from "./IntroductionDial.ts"

export interface Options {
  /** The peer address of any member. */
  readonly target: Endpoint.Endpoint
  /** The address at which the members will reach this node. */
  readonly address: Endpoint.Endpoint
  /** The address to listen on, if it differs from `address`. */
  readonly listen?: Endpoint.Endpoint | undefined
  readonly hasKek: boolean
  /**
   * The secret from the invitation. Without an invitation, the node must run on the cluster's machine, and an
   * operator must add it with `sealog member add`.
   */
  readonly secret?: IntroductionDial.Secret | undefined
}

const make = Effect.fnUntraced(function* (options: Options) {
  const { address, hasKek, secret, target } = options
  const context = yield* Effect.context<Keystore | NodeConfig | Telemetry>()
  const graceMillis = Failover.millisOf(yield* NodeConfig)
  const reportWaiting = yield* AdmissionRetry.makeWaitReporter
  const admit = Effect.fnUntraced(function* ({ incarnation, nodeName }: WriterIdentity) {
    yield* Challenge.listen(options.listen ?? address, { nodeName, incarnation })
    const introduction: Introduction = {
      nodeName,
      incarnation,
      address,
      hasKek,
      listDigest: undefined,
      softwareVersion: version
    }
    const startedAt = yield* MonotonicClock.nowMillis
    /**
     * True until `graceMillis` has passed. Until then, this node retries if a member answers
     * `invitationUnknown`. That member may have just restarted, and may not know yet that this node was
     * added.
     */
    const isEarly = Effect.map(MonotonicClock.nowMillis, (now) => now - startedAt < graceMillis)
    let leader: Endpoint.Endpoint | undefined
    const ask = Effect.fnUntraced(function* (at: Endpoint.Endpoint) {
      const answer = yield* IntroductionDial.introduce(at, introduction, secret)
      if (answer._tag === "Refused") {
        const shouldRetry = answer.reason === "invitationUnknown" && (yield* isEarly)
        if (shouldRetry)
          return reportWaiting(`${Endpoint.format(at)} ${AdmissionAnswer.invitationNotKnownYet}`)
        return yield* AdmissionRetry.refused(at, answer.reason)
      }
      if (answer._tag === "Admitted") return answer
      if (secret !== undefined) {
        const member = Endpoint.format(at)
        return reportWaiting(
          answer.why === undefined
            ? `${member} is adding this node`
            : `${member} cannot add this node yet: ${answer.why}`
        )
      }
      leader = answer.leader
      const argument = `${nodeName}=${Endpoint.format(address)}`
      const addCommand = ShellCommand.withName("sealog member add", argument)
      reportWaiting(
        `${Endpoint.format(leader ?? at)} received the request to join; to approve the request, run: ${addCommand}`
      )
      return undefined
    })
    const tryAsk = (at: Endpoint.Endpoint) =>
      Effect.catchTag(ask(at), "PeerConnectionFailure", ({ message }) =>
        Effect.sync(() => reportWaiting(message))
      )
    const { clusterId, memberId, pins } = yield* AdmissionRetry.until(
      Effect.gen(function* () {
        const answer = yield* tryAsk(target)
        const isLeaderElsewhere =
          leader !== undefined && Endpoint.format(leader) !== Endpoint.format(target)
        return answer ?? (isLeaderElsewhere ? yield* tryAsk(leader!) : undefined)
      })
    )
    return { clusterId, memberId, pins, founding: undefined }
  }, Effect.scoped)
  return Admission.of({ admit: (node) => Effect.provideContext(admit(node), context) })
})

export const layer = (
  options: Options
): Layer.Layer<Admission, never, Keystore | NodeConfig | Telemetry> =>
  Layer.effect(Admission, make(options))
