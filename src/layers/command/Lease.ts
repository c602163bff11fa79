/**
 * `sealog lease …`: manages leases. When a lease expires, the keys attached to it are deleted.
 * Proof: `test/e2e/Leases.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { LeaseId } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { Leases } from "../../services/store/Leases.ts"
import * as OutageRetry from "../base/runtime/OutageRetry.ts"
import * as HeldLease from "../library/locks/HeldLease.ts"
import * as Client from "./Client.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

const decode = Schema.decodeUnknownOption(LeaseId)
const expected = () => "Expected a lease id from `lease grant`: 32 hexadecimal digits"

export const leaseId = Argument.String("LEASE").pipe(
  Argument.withDescription("Lease id, as printed by `lease grant`"),
  Argument.filterMap(decode, expected)
)

/** The `--lease` flag of `kv put`. */
export const flag = Flags.given(
  Flag.String("lease").pipe(
    Flag.withMetavar("LEASE"),
    Flag.withDescription("Attach the key to this lease; the key is deleted when the lease ends"),
    Flag.filterMap(decode, expected)
  )
)

const ttlMillis = Argument.String("DURATION").pipe(
  Argument.withDescription(
    `Time to live in seconds, at least ${Limits.leaseMillisMin / 1_000}, or with a unit, such as 1h. The lease expires unless it is renewed within this time`
  ),
  Argument.filterMap(Flags.millisOf, Flags.durationExpected)
)

const grant = Command.make(
  "grant",
  { ttlMillis, ...Client.flags },
  Effect.fnUntraced(function* ({ ttlMillis, ...options }) {
    const leases = yield* Client.service(options, Leases)
    const lease = yield* leases.grant({ leaseId: HeldLease.drawId(), ttlMillis })
    yield* Output.answer({ json: { ...lease, ttlMillis }, text: lease.leaseId })
  }, Effect.scoped)
).pipe(Command.withDescription("Grant a lease and print its id"))

const keep = Command.make(
  "keep",
  {
    leaseId,
    isOnce: Flags.plainToggle("once", "Renew the lease once and exit"),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ isOnce, leaseId, ...options }) {
    const leases = yield* Client.service(options, Leases)
    let hasBegun = false
    const renew = Effect.gen(function* () {
      // After the first successful renewal, keep retrying through an outage. The lease can survive the
      // outage, because leases do not expire while the cluster has no leader.
      const renewal = OutageRetry.retryDuringOutage(leases.keepAlive(leaseId), () => hasBegun)
      const { ttlMillis } = yield* renewal
      hasBegun = !isOnce
      const text = `${leaseId} lives for ${ttlMillis / 1_000} s`
      yield* Output.answer({ json: { leaseId, ttlMillis }, text })
      if (!isOnce) yield* Effect.sleep(ttlMillis / HeldLease.timesPerLife)
    })
    yield* isOnce ? renew : Effect.forever(renew)
  }, Effect.scoped)
).pipe(Command.withDescription("Keep a lease alive until this command is stopped"))

const revoke = Command.make(
  "revoke",
  { leaseId, ...Client.flags },
  Effect.fnUntraced(function* ({ leaseId, ...options }) {
    const leases = yield* Client.service(options, Leases)
    const { wasThere } = yield* leases.revoke(leaseId)
    const text = wasThere
      ? "lease ended, and its keys were deleted"
      : "no such lease, nothing was changed"
    yield* Output.answer({ json: { wasThere }, text })
  }, Effect.scoped)
).pipe(Command.withDescription("Revoke a lease and delete its keys"))

const list = Command.make(
  "list",
  { ...Client.flags },
  Effect.fnUntraced(function* (options) {
    const leases = yield* (yield* Client.service(options, Leases)).list
    const rows = leases.map(({ keyCount, leaseId, remainingMillis, ttlMillis }) => [
      leaseId,
      `${ttlMillis / 1_000} s`,
      `${(remainingMillis / 1_000).toFixed(1)} s`,
      keyCount
    ])
    const text = Output.columns([["lease", "lives", "left", "keys"], ...rows])
    yield* Output.answer({ json: { leases }, text })
  }, Effect.scoped)
).pipe(Command.withDescription("List the leases with their remaining time and number of keys"))

export const command = Command.make("lease").pipe(
  Command.withDescription("Manage leases. If a lease is not renewed in time, its keys are deleted"),
  Command.withSubcommands([grant, keep, revoke, list])
)
