/**
 * The errors of leases and locks.
 *
 * Proof: `test/layers/store/Leases.test.ts`, `test/layers/client/PromiseClient.test.ts`.
 */
import * as Schema from "effect/Schema"
import { LeaseId } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import * as ReadableError from "../../ReadableError.ts"

/** The lease has ended, or never existed. Nothing was changed. */
export class LeaseUnknown extends ReadableError.WithSchema<LeaseUnknown>()("LeaseUnknown", {
  leaseId: LeaseId
}) {
  override get message() {
    return `there is no lease ${this.leaseId} (it has ended or never existed), so nothing was changed; grant a new lease`
  }
}

/** The lease would have more than 1,024 keys. Nothing was changed. */
export class LeaseFull extends ReadableError.WithSchema<LeaseFull>()("LeaseFull", {
  leaseId: LeaseId,
  keysMax: Schema.Int
}) {
  override get message() {
    return `lease ${this.leaseId} has no room for more keys (the limit is ${this.keysMax}); put further keys under another lease`
  }
}

/** Converts the state machine's refusal into an error. */
export const refusalOf = ({
  _tag,
  leaseId
}: {
  readonly _tag: "LeaseFull" | "LeaseUnknown"
  readonly leaseId: LeaseId
}): LeaseUnknown | LeaseFull =>
  _tag === "LeaseFull"
    ? new LeaseFull({ leaseId, keysMax: Limits.leaseKeysMax })
    : new LeaseUnknown({ leaseId })

/**
 * No lease was granted, because the cluster has reached its limit of 16,384 leases, or this client has
 * reached the limit per client.
 */
export class TooManyLeases extends ReadableError.WithSchema<TooManyLeases>()("TooManyLeases", {
  leasesMax: Schema.Int,
  /** True if the per-client limit was reached. If absent or false, the cluster-wide limit was reached. */
  isOwn: Schema.optionalKey(Schema.Boolean)
}) {
  override get message() {
    if (this.isOwn === true) {
      return `this client has ${this.leasesMax} leases, which is the limit per client; revoke a lease, or put more keys under each lease`
    }
    return `the cluster has ${this.leasesMax} leases, which is the limit; revoke a lease, or put more keys under each lease`
  }
}

/** The time to live of a lease is not between 1 second and 30 days, or a key's expiry is out of range. */
export class LeaseTimeOutOfRange extends ReadableError.WithSchema<LeaseTimeOutOfRange>()(
  "LeaseTimeOutOfRange",
  {
    ttlMillis: Schema.Number,
    millisMin: Schema.Int,
    millisMax: Schema.Int,
    /** Present if the time belongs to a key. Names the option of the put that is out of range. */
    keyOption: Schema.optionalKey(Schema.Literals(["ttl", "expiresAt"]))
  }
) {
  override get message() {
    if (this.keyOption === "expiresAt") {
      return "expiresAt must be a whole number of milliseconds (not seconds) since 1970, at most 20 years before or after now"
    }
    if (this.keyOption === "ttl" && Number.isNaN(this.ttlMillis)) {
      return 'the ttl of a key must be a number of milliseconds, or a duration such as "90 days"'
    }
    return `the ttl of a ${this.keyOption === undefined ? "lease" : "key"} must be ${this.millisMin / 1_000} to ${this.millisMax / 1_000} seconds, ${Number.isNaN(this.ttlMillis) ? "but this ttl is not a duration" : `not ${this.ttlMillis / 1_000}`}`
  }
}

/** The lock is lost, and another process may hold it by now. */
export class LockLost extends ReadableError.WithSchema<LockLost>()("LockLost", {
  name: Schema.String
}) {
  override get message() {
    return `lock ${this.name} is lost: its lease has ended, its client was closed, or an outage, a blocked thread or a suspend prevented its renewal. Another process might hold the lock now. The work that the lock protects may have completed; if it still runs, stop it before you take the lock again. For a longer lifetime, raise the option \`lockTtl\` or \`ttl\``
  }
}

/**
 * Another client holds the lock. The caller stays in the lock's queue for as long as the caller's lease is
 * renewed.
 */
export class LockHeld extends ReadableError.WithSchema<LockHeld>()("LockHeld", {
  name: Schema.String
}) {
  override get message() {
    return `lock ${this.name} is held by another client; ask again with the same lease. Each request renews your lease and keeps your place in the queue`
  }
}
