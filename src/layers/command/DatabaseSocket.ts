/**
 * Opens a command's TCP connections to its database, also while the name's look-up is slow.
 *
 * A dead name server delays each look-up by 5 s or more, and Node runs only two at once. A longer time-out
 * would not be enough: the seat would lapse whenever its holder reconnects.
 * Proof: `test/e2e/DatabaseUrls.test.ts`.
 */
import dns, { type LookupAddress } from "node:dns"
import { connect, type LookupFunction, type Socket } from "node:net"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as LatestAnswer from "../base/runtime/LatestAnswer.ts"

/** Returns the driver's `stream` option. The driver limits the time to connect. */
export const opener = Effect.fnUntraced(function* (
  host: string,
  port: number
): Effect.fn.Return<() => Socket, never, Scope.Scope> {
  const addresses = yield* LatestAnswer.make(
    Effect.callback<Array<LookupAddress>, Error>((resume) =>
      dns.lookup(host, { all: true, hints: dns.ADDRCONFIG }, (error, all) =>
        resume(error === null ? Effect.succeed(all) : Effect.fail(error))
      )
    ),
    "the look-up of the database's host is slow; check this machine's name servers"
  )
  const lookup: LookupFunction = (_host, _options, reply) =>
    Effect.runFork(
      Effect.match(addresses, {
        onSuccess: (all) => reply(null, all),
        onFailure: (error) => reply(error, [])
      })
    )
  // With `autoSelectFamily`, Node expects the list of all addresses.
  return () => connect({ host, port, lookup, autoSelectFamily: true, noDelay: true })
})
