/**
 * `sealog lease …`: keys that go with whoever has put them. Proof: `test/e2e/Leases.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { LeaseId } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import { Leases } from "../../services/requests/Leases.ts"
import * as HeldLease from "../locks/HeldLease.ts"
import * as Outage from "../Outage.ts"
import * as Client from "./Client.ts"
import * as Output from "./Output.ts"

const decode = Schema.decodeUnknownOption(LeaseId)
const expected = () => "Expected what `lease grant` has printed: 32 hexadecimal digits"

export const leaseId = Argument.String("LEASE").pipe(
  Argument.withDescription("As `lease grant` has printed it"),
  Argument.filterMap(decode, expected)
)

/** Of `kv put`. */
export const flag = Client.given(
  Flag.String("lease").pipe(
    Flag.withMetavar("LEASE"),
    Flag.withDescription("The key is removed when this lease ends"),
    Flag.filterMap(decode, expected)
  )
)

const seconds = Argument.String("SECONDS").pipe(
  Argument.withDescription(
    `How long it lives without being kept alive, ${Limits.leaseMillisMin / 1_000} at least`
  ),
  Argument.withSchema(Schema.FiniteFromString)
)

const grant = Command.make(
  "grant",
  { seconds, ...Client.flags },
  Effect.fnUntraced(function* (given) {
    const leases = yield* Client.service(given, Leases)
    const ttlMillis = Math.round(1_000 * given.seconds)
    const granted = yield* leases.grant({ leaseId: HeldLease.drawId(), ttlMillis })
    yield* Output.answer({ json: { ...granted, ttlMillis }, text: granted.leaseId })
  }, Effect.scoped)
).pipe(Command.withDescription("Grant a lease, and print its name"))

const keep = Command.make(
  "keep",
  {
    leaseId,
    isOnce: Flag.Boolean("once").pipe(
      Flag.withDescription("Give it its full time again, and return"),
      Flag.withDefault(false)
    ),
    ...Client.flags
  },
  Effect.fnUntraced(function* ({ isOnce, leaseId, ...given }) {
    const leases = yield* Client.service(given, Leases)
    let hasBegun = false
    const kept = Effect.gen(function* () {
      // The cluster keeps the lease through an outage: time in which nobody leads does not count.
      const asked = Outage.outlasting(leases.keepAlive(leaseId), () => hasBegun)
      const { ttlMillis } = yield* asked
      hasBegun = !isOnce
      const text = `${leaseId} lives for ${ttlMillis / 1_000} s`
      yield* Output.answer({ json: { leaseId, ttlMillis }, text })
      if (!isOnce) yield* Effect.sleep(ttlMillis / HeldLease.timesPerLife)
    })
    yield* isOnce ? kept : Effect.forever(kept)
  }, Effect.scoped)
).pipe(Command.withDescription("Keep a lease alive until this command is stopped"))

const revoke = Command.make(
  "revoke",
  { leaseId, ...Client.flags },
  Effect.fnUntraced(function* ({ leaseId, ...given }) {
    const leases = yield* Client.service(given, Leases)
    const { wasThere } = yield* leases.revoke(leaseId)
    const text = wasThere ? "ended, and its keys are removed" : "no such lease, nothing was changed"
    yield* Output.answer({ json: { wasThere }, text })
  }, Effect.scoped)
).pipe(Command.withDescription("End a lease, and remove its keys"))

const list = Command.make(
  "list",
  { ...Client.flags },
  Effect.fnUntraced(function* (given) {
    const leases = yield* (yield* Client.service(given, Leases)).list
    const rows = leases.map(({ keyCount, leaseId, remainingMillis, ttlMillis }) => [
      leaseId,
      `${ttlMillis / 1_000} s`,
      `${(remainingMillis / 1_000).toFixed(1)} s`,
      keyCount
    ])
    const text = Output.columns([["lease", "lives", "left", "keys"], ...rows])
    yield* Output.answer({ json: { leases }, text })
  }, Effect.scoped)
).pipe(Command.withDescription("Print the leases, how long each has left, and how many keys"))

export const command = Command.make("lease").pipe(
  Command.withDescription("Have keys removed when nobody keeps them alive"),
  Command.withSubcommands([grant, keep, revoke, list])
)
