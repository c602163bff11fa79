/**
 * What a browser watches with: it cannot send a token with `EventSource`, and a token must not stand in a
 * URL.
 *
 * A ticket is for watching alone, with the rights of the token that has asked for it, and begins no watch
 * after its minute. What must never happen: one that outlives that, or more of them than there may be. Proof:
 * `test/layers/http/Tickets.test.ts`, `test/e2e/HttpGateway.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as MonotonicClock from "../MonotonicClock.ts"
import * as Tokens from "./Tokens.ts"

export const lifeSeconds = 60
/** Of one token; then the oldest goes. */
export const countMax = 64

interface Ticket {
  readonly token: Tokens.Token
  readonly untilMillis: number
}

export class HttpTickets extends Context.Service<
  HttpTickets,
  {
    readonly issue: (token: Tokens.Token) => { ticket: string; seconds: number }
    /** Whose it is, while it is valid. */
    readonly find: (shown: string) => Tokens.Token | undefined
  }
>()("sealog/http/HttpTickets") {}

const make = Effect.map(MonotonicClock.now, (nowMillis) => {
  /** By their hashes, the oldest first. */
  const tickets = new Map<string, Ticket>()
  const keyOf = (ticket: string) => Tokens.hashOf(ticket).toString("hex")
  const forget = (token: Tokens.Token) => {
    const now = nowMillis()
    for (const [key, { untilMillis }] of tickets) if (untilMillis <= now) tickets.delete(key)
    const own = [...tickets].filter(([, ticket]) => ticket.token === token)
    for (const [key] of own.slice(0, Math.max(0, own.length - countMax + 1))) tickets.delete(key)
  }
  return HttpTickets.of({
    issue: (token) => {
      forget(token)
      const ticket = Tokens.draw()
      tickets.set(keyOf(ticket), { token, untilMillis: nowMillis() + 1_000 * lifeSeconds })
      return { ticket, seconds: lifeSeconds }
    },
    find: (shown) => {
      const found = tickets.get(keyOf(shown))
      return found !== undefined && nowMillis() < found.untilMillis ? found.token : undefined
    }
  })
})

export const layer: Layer.Layer<HttpTickets> = Layer.effect(HttpTickets, make)
