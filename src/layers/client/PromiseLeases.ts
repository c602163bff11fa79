/** The leases of the promise client. Proof: `test/layers/client/PromiseClient.test.ts`. */
import type * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Scope from "effect/Scope"
import { type DurationText, millisOfInput } from "../../domain/DurationText.ts"
import type { LeaseId } from "../../domain/Ids.ts"
import { type LeaseStatus, Leases } from "../../services/store/Leases.ts"
import * as ByteArguments from "../base/calls/ByteArguments.ts"
import * as OptionArguments from "../base/calls/OptionArguments.ts"
import * as HeldLease from "../library/locks/HeldLease.ts"
import * as SealogLeases from "../library/locks/SealogLeases.ts"

/** The `signal` aborts the wait for a call. A request that was already sent may still be applied. */
type Options = Pick<Effect.RunOptions, "signal">

/** A lease that the promise client renews in the background. */
export interface ClientKeptLease extends AsyncDisposable {
  /** The id to pass as the `lease` option of `put`. */
  readonly leaseId: LeaseId
  /** Is aborted once the lease may have expired, or is closed. A lost lease is not replaced. */
  readonly signal: AbortSignal
  /** Stops the renewals and revokes the lease. If the cluster is unreachable, the lease expires instead. */
  readonly close: () => Promise<void>
}

/** The leases of the promise client. A `ttl` is from 1 second to 30 days; a number means milliseconds. */
export interface ClientLeases {
  /** Grants a lease, and renews it until you close the lease or the client. */
  readonly keep: (ttl: Duration.Input | DurationText, options?: Options) => Promise<ClientKeptLease>
  /** Grants a lease that expires unless you call `keepAlive` in time. It can outlive the client. */
  readonly grant: (
    ttl: Duration.Input | DurationText,
    options?: Options
  ) => Promise<{ readonly leaseId: LeaseId }>
  /** Renews a lease once. Rejects with `LeaseUnknown` if the lease has ended. */
  readonly keepAlive: (
    leaseId: LeaseId,
    options?: Options
  ) => Promise<{ readonly ttlMillis: number }>
  /** Ends a lease and deletes its keys. `wasThere` is false if the lease had already ended. */
  readonly revoke: (leaseId: LeaseId, options?: Options) => Promise<{ readonly wasThere: boolean }>
  /** Lists the client's own leases, or all leases for an administrator. */
  readonly list: (options?: Options) => Promise<ReadonlyArray<LeaseStatus>>
}

type Run = <A, E>(call: Effect.Effect<A, E>, options?: Options) => Promise<A>

interface Runners {
  readonly run: Run
  /** The client's `close` waits for such a call, and refuses a later one. */
  readonly write: Run
  /** Like `write`, but also runs while the client closes. */
  readonly cleanUp: (call: Effect.Effect<void>) => Promise<void>
}

export function make(
  leases: Leases["Service"],
  clientScope: Scope.Scope,
  { cleanUp, run, write }: Runners
): ClientLeases {
  const keep = Effect.fnUntraced(function* (ttl: Duration.Input | DurationText) {
    const scope = yield* Scope.fork(clientScope)
    const { leaseId, lost } = yield* SealogLeases.keep(ttl).pipe(
      Effect.provideService(Leases, leases),
      Scope.provide(scope),
      Effect.onError((cause) => Scope.close(scope, Exit.failCause(cause)))
    )
    const controller = new AbortController()
    const abort = Effect.sync(() => controller.abort())
    yield* Effect.forkIn(Effect.andThen(lost, abort), scope)
    yield* Scope.addFinalizer(scope, abort)
    const close = () =>
      scope.state._tag === "Closed" ? Promise.resolve() : cleanUp(Scope.close(scope, Exit.void))
    return { leaseId, signal: controller.signal, close, [Symbol.asyncDispose]: close }
  })
  return {
    keep: async (ttl, options) => write(keep(ttl), options),
    grant: async (ttl, options) => {
      const ttlMillis = Math.ceil(millisOfInput(ttl))
      return write(leases.grant({ leaseId: HeldLease.drawId(), ttlMillis }), options)
    },
    keepAlive: async (leaseId, options) => write(leases.keepAlive(idOf(leaseId)), options),
    revoke: async (leaseId, options) => write(leases.revoke(idOf(leaseId)), options),
    list: async (options) => run(leases.list, options)
  }
}

function idOf(leaseId: LeaseId): LeaseId {
  if (ByteArguments.isId(leaseId)) return leaseId.toLowerCase() as LeaseId
  throw OptionArguments.refusal("pass the `leaseId` of a granted lease, which has 32 hex digits")
}
