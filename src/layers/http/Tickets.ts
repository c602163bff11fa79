/**
 * Short-lived tickets that let a browser open a watch. Browsers need tickets because `EventSource` cannot
 * send a token in a header, and a token must not appear in a URL.
 *
 * A ticket is valid only for starting a watch, and only for one minute. A caller needs a token to get a
 * ticket, and the ticket's scope limits the watch. The number of tickets per token is limited.
 * Proof: `test/layers/http/Tickets.test.ts`, `test/e2e/HttpGateway.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Revision } from "../../domain/Ids.ts"
import type { Span } from "../../domain/store/kv/Span.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import * as Tokens from "./Tokens.ts"

export const lifeSeconds = 60
/** The maximum number of tickets per token. At the limit, a new ticket replaces the token's oldest ticket. */
export const countMax = 256

/** The keys that the holder of a ticket may watch, and the lowest revision. */
export interface Scope {
  readonly span: Span
  readonly from: Revision
}

/** The rights of a caller. Only the holder of a ticket has a scope. */
export interface Rights {
  readonly token: Tokens.Token
  readonly scope?: Scope | undefined
}

interface Ticket {
  readonly rights: Rights
  readonly untilMillis: number
}

export type Tickets = Effect.Success<typeof make>

export const make = Effect.map(MonotonicClock.now, (nowMillis) => {
  /** The rights and expiry time of each ticket, keyed by the ticket's hash. The oldest ticket comes first. */
  const tickets = new Map<string, Ticket>()
  const keyOf = (ticket: string) => Tokens.hashOf(ticket).toString("hex")
  const evict = (token: Tokens.Token) => {
    const now = nowMillis()
    for (const [key, { untilMillis }] of tickets) if (untilMillis <= now) tickets.delete(key)
    const ownTickets = [...tickets].filter(([, ticket]) => ticket.rights.token === token)
    for (const [key] of ownTickets.slice(0, Math.max(0, ownTickets.length - countMax + 1)))
      tickets.delete(key)
  }
  return {
    issue: (rights: Rights) => {
      evict(rights.token)
      const ticket = Tokens.draw()
      tickets.set(keyOf(ticket), { rights, untilMillis: nowMillis() + 1_000 * lifeSeconds })
      return { ticket, seconds: lifeSeconds }
    },
    /** Returns the rights of the ticket, or `undefined` for an unknown or expired ticket. */
    find: (ticket: string): Rights | undefined => {
      const entry = tickets.get(keyOf(ticket))
      return entry !== undefined && nowMillis() < entry.untilMillis ? entry.rights : undefined
    }
  }
})
