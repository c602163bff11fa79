/**
 * Waits until a listen address can be bound. After a power cut, a machine may be up before its resolver, or
 * before DHCP or a VPN has given it its address.
 *
 * Proof: `test/layers/base/socket/ListenWait.test.ts`, `test/e2e/LateAddress.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Schedule from "effect/Schedule"
import { ListenFailure } from "../../../domain/server/api/Errors.ts"
import * as UrgentWarning from "../runtime/UrgentWarning.ts"

const pauseMillis = 1_000
/**
 * How long to retry. If all retries fail, the process exits with a code that makes a service manager restart
 * it.
 */
const waitMillisMax = 60_000

/** Whether an address that the machine lacks counts as late. Otherwise it counts as mistyped. */
export const IsAddressExpected: Context.Reference<boolean> = Context.Reference(
  "sealog/IsAddressExpected",
  { defaultValue: () => false }
)

/** The machine lacks an expected address. The operator sees an ordinary `ListenFailure`. */
class AddressLate extends ListenFailure {}

/** Returns true if the address is late, or the resolver reported a temporary failure. */
export const isForNow = (failure: ListenFailure): boolean =>
  failure instanceof AddressLate || failure.cause.includes("EAI_AGAIN")

/** Retries a temporary failure for a minute, and logs each failure at once. */
export const awaited = <A, R>(
  listening: Effect.Effect<A, ListenFailure, R>
): Effect.Effect<A, ListenFailure, R> =>
  listening.pipe(
    Effect.catch(markIfLate),
    Effect.tapError((failure) =>
      isForNow(failure) ? UrgentWarning.log(`${failure.message}; retrying`) : Effect.void
    ),
    Effect.retry({
      while: isForNow,
      schedule: Schedule.spaced(pauseMillis),
      times: waitMillisMax / pauseMillis
    })
  )

const markIfLate = (failure: ListenFailure): Effect.Effect<never, ListenFailure> =>
  Effect.flatMap(IsAddressExpected, (isExpected) => {
    const { cause, listen } = failure
    const isLate = isExpected && cause.includes("EADDRNOTAVAIL")
    return Effect.fail(isLate ? new AddressLate({ cause, listen }) : failure)
  })
