/** What a browser watches with is valid for a minute, and there are only so many. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import * as HttpTickets from "../../../src/layers/http/Tickets.ts"
import * as HttpTokens from "../../../src/layers/http/Tokens.ts"

it.effect(
  "a watch ticket stands in for its HTTP access token for one minute, and a token's oldest ticket is dropped if it has too many",
  () =>
    Effect.gen(function* () {
      const { find, issue } = yield* HttpTickets.make
      const [one, other] = ["one", "other"].map((name) => ({ token: HttpTokens.make(name, name) }))
      const { seconds, ticket } = issue(one!)
      expect([find(ticket), find(ticket.slice(1)), find("")]).toEqual([one, undefined, undefined])
      yield* TestClock.adjust(`${seconds - 1} seconds`)
      const later = issue(other!).ticket
      expect(find(ticket)).toBe(one)
      yield* TestClock.adjust("1 second")
      expect([find(ticket), find(later)]).toEqual([undefined, other])

      const tickets = Array.from({ length: 257 }, () => issue(one!).ticket)
      expect([find(tickets[0]!), find(tickets[1]!), find(later)]).toEqual([undefined, one, other])
    })
)
