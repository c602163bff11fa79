/**
 * A new directory becomes a member of a cluster that exists (SPEC §3, §15): it introduces itself to one
 * member, and to the leader as soon as it is told who that is, until somebody has added it. Meanwhile it
 * answers at its own peer address whether it could use the keys of the cluster.
 *
 * What must never happen: a start that ends because the cluster is not ready yet.
 * Proof: `test/layers/admission/Admission.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../domain/Endpoint.ts"
import type { WriterIdentity } from "../../domain/encryption/WriterIdentity.ts"
import * as AdmissionAnswer from "../../domain/peer/AdmissionAnswer.ts"
import type { Introduction } from "../../domain/peer/Introduction.ts"
import * as ShellCommand from "../../domain/ShellCommand.ts"
import { version } from "../../domain/Version.ts"
import { Admission } from "../../services/admission/Admission.ts"
import type { Keystore } from "../../services/encryption/Keystore.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import type { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as Challenge from "./Challenge.ts"
import * as IntroductionDial from "./IntroductionDial.ts"
import * as Wait from "./Wait.ts"

export interface Options {
  /** The peer address of any member. */
  readonly target: Endpoint.Endpoint
  /** Where the members will reach this node. */
  readonly address: Endpoint.Endpoint
  /** Where it listens, if that is not where they reach it. */
  readonly listen?: Endpoint.Endpoint | undefined
  readonly hasKek: boolean
  /** By which it was invited; without it somebody adds it, on this machine. */
  readonly secret?: IntroductionDial.Secret | undefined
}

/** Longer than an election takes. */
const learnsMillis = 4_000

const make = Effect.fnUntraced(function* (options: Options) {
  const { address, hasKek, secret, target } = options
  const context = yield* Effect.context<Keystore | NodeConfig | Telemetry>()
  const tell = yield* Wait.makeTell
  const admit = Effect.fnUntraced(function* ({ incarnation, nodeName }: WriterIdentity) {
    yield* Challenge.listen(options.listen ?? address, { nodeName, incarnation })
    const introduction: Introduction = {
      ...{ nodeName, incarnation, address, hasKek },
      ...{ listDigest: undefined, softwareVersion: version }
    }
    const startedAt = yield* MonotonicClock.nowMillis
    /** A member that was started again may have yet to learn that this node has been let in. */
    const isEarly = Effect.map(MonotonicClock.nowMillis, (now) => now - startedAt < learnsMillis)
    let leader: Endpoint.Endpoint | undefined
    const ask = Effect.fnUntraced(function* (at: Endpoint.Endpoint) {
      const answer = yield* IntroductionDial.introduce(at, introduction, secret)
      if (answer._tag === "Refused") {
        const isNew = answer.reason === "invitationUnknown" && (yield* isEarly)
        if (isNew) return tell(`${Endpoint.format(at)} ${AdmissionAnswer.invitationNotKnownYet}`)
        return yield* Wait.refused(at, answer.reason)
      }
      if (answer._tag === "Admitted") return answer
      if (secret !== undefined) {
        const by = Endpoint.format(at)
        return tell(
          answer.why === undefined
            ? `${by} lets this node in`
            : `${by} cannot let this node in yet: ${answer.why}`
        )
      }
      leader = answer.leader
      const named = `${nodeName}=${Endpoint.format(address)}`
      const add = ShellCommand.of("sealog", "member", "add", named)
      tell(`${Endpoint.format(leader ?? at)} knows this node; add it: ${add}`)
      return undefined
    })
    const tried = (at: Endpoint.Endpoint) =>
      Effect.catchTag(ask(at), "PeerConnectionFailure", ({ message }) =>
        Effect.sync(() => tell(message))
      )
    return yield* Wait.until(
      Effect.gen(function* () {
        const answer = yield* tried(target)
        const isElsewhere =
          leader !== undefined && Endpoint.format(leader) !== Endpoint.format(target)
        return answer ?? (isElsewhere ? yield* tried(leader!) : undefined)
      })
    )
  }, Effect.scoped)
  return Admission.of({
    admit: (node) =>
      Effect.provideContext(admit(node), context).pipe(
        Effect.map(({ clusterId, memberId, pins }) => ({
          ...{ clusterId, memberId, pins },
          founding: undefined
        }))
      )
  })
})

export const layer = (
  options: Options
): Layer.Layer<Admission, never, Keystore | NodeConfig | Telemetry> =>
  Layer.effect(Admission, make(options))
