/**
 * Lets a call on the leader read every member's status, which `NodeKeyWait` needs (SPEC §9).
 *
 * Proof: `test/e2e/RotateKek.test.ts`.
 */
import * as Effect from "effect/Effect"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import { MemberKeyStatus, type StatusOf } from "../../../services/encryption/MemberKeyStatus.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as RunningClock from "../../base/runtime/RunningClock.ts"

/** Provides `MemberKeyStatus` to one call. */
export type Provide = <A, E>(call: Effect.Effect<A, E>) => Effect.Effect<A, E>

export const make: Effect.Effect<Provide, never, EncryptionAdmin | MemberConnection | NodeConfig> =
  Effect.gen(function* () {
    const admin = yield* EncryptionAdmin
    const connection = yield* MemberConnection
    const { surveyTimeoutMillis } = yield* NodeConfig
    const statusOf: StatusOf = (member) =>
      Effect.suspend(() => {
        const own = admin.status()
        if (member === own.memberId) return Effect.succeed(own)
        return connection
          .ask(member, (node) => node.EncryptionStatus())
          .pipe(
            RunningClock.timeout(surveyTimeoutMillis),
            Effect.orElseSucceed(() => undefined)
          )
      })
    return (call) => Effect.provideService(call, MemberKeyStatus, statusOf)
  })
