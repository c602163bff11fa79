/**
 * Sends the requests of a check to any member, including this one (SPEC §26).
 *
 * Proof: `test/layers/replication/integrity/Check.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { RpcClientError } from "effect/rpc/RpcClientError"
import type { MemberId } from "../../../domain/Ids.ts"
import type { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import type { Health } from "../../../domain/server/api/CheckApi.ts"
import type { FailureOf } from "../../../domain/server/api/Operations.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import type { MemberCheck } from "../../../services/replication/Integrity.ts"
import { MemberConnection } from "../../../services/server/MemberConnection.ts"
import * as Survey from "../../base/runtime/Survey.ts"
import * as MemberFailure from "../../base/wire/MemberFailure.ts"

type Failure = FailureOf<"CheckScan"> | AccessDenied | RpcClientError

type Request<A> = (check: MemberCheck<Failure>) => Effect.Effect<A, Failure>

export interface Unanswered {
  readonly message: string
}

export interface CheckCalls {
  /** Has no time limit of its own, but the connection to a silent member times out. */
  readonly ask: <A>(
    member: MemberId,
    request: Request<A>
  ) => Effect.Effect<A, Unanswered, MemberConnection>
  /** The health of each member that answers. */
  readonly healths: Effect.Effect<ReadonlyMap<MemberId, Health>, never, MemberConnection>
}

function reasonOf(failure: Unanswered): string {
  const { cause, kind } = MemberFailure.of(failure)
  return {
    unconnected: "there is no connection to it",
    silent: `it does not answer (${cause})`,
    other: cause
  }[kind]
}

export const make = Effect.fnUntraced(function* (own: MemberCheck) {
  const applied = yield* AppliedState
  const { memberId: self } = yield* Boot
  const { surveyTimeoutMillis } = yield* NodeConfig
  const ask = <A>(member: MemberId, request: Request<A>) =>
    MemberConnection.use((connection) =>
      Effect.suspend(
        (): Effect.Effect<A, Unanswered> =>
          member === self ? request(own) : connection.ask(member, request)
      )
    ).pipe(
      Effect.mapError((failure) => ({ message: reasonOf(failure) })),
      Effect.catchDefect((defect) => Effect.fail({ message: String(defect) }))
    )
  const healths = Effect.gen(function* () {
    const replies = yield* Survey.run(
      [...applied.members.byId.keys()],
      (id) =>
        Effect.map(
          ask(id, (member) => member.CheckHealth()),
          (health) => [id, health] as const
        ),
      surveyTimeoutMillis
    )
    return new Map(Survey.answersOf(replies))
  })
  return { ask, healths } satisfies CheckCalls
})
