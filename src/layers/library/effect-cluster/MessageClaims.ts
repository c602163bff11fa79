/**
 * Remembers which pending messages were delivered to this program, so that the next poll does not deliver
 * them again. The record of a delivery is called a claim.
 *
 * Claims are kept in memory, because only the owner of a shard polls for that shard's messages. A new owner
 * starts without claims.
 *
 * A claim is dropped if its request is reset, or if the poll that made the claim fails. The message can then
 * be delivered again. A poll skips any request that is answered while the poll runs.
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type * as Envelope from "effect/cluster/Envelope"
import type { Address, AddressParts, Place } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"

/**
 * A message that is still pending this long after its delivery is delivered again. Effect's own storage
 * implementations do the same.
 */
const claimMillis = 10 * 60_000

interface Claim {
  readonly place: Place
  /** The delivery times of the request and of its control messages, by envelope id. */
  readonly givenAt: Map<string, number>
}

export const idOf = (envelope: Envelope.Encoded): string =>
  envelope._tag === "Request" ? envelope.requestId : envelope.id

/** Tracks the messages that were delivered to this program. Each program has one mutable instance. */
export class MessageClaims {
  private readonly claims = new Map<string, Claim>()
  /**
   * The ids of the requests that were answered or removed during a poll. The poll skips those requests, even
   * if they look pending.
   */
  private readonly finishedIds = new Set<string>()
  private activePolls = 0
  private forgottenAtMillis = 0
  private readonly onForgotten: () => void

  /** `onForgotten` is called when claims are dropped. The unclaimed messages can then be delivered again. */
  constructor(onForgotten: () => void) {
    this.onForgotten = onForgotten
  }

  /**
   * Returns the key of the request's `Pending` record and the request's address. Returns `undefined` if this
   * program has no claim on the request.
   */
  placeOf(requestId: string): Place | undefined {
    return this.claims.get(requestId)?.place
  }

  isGiven(requestId: string, envelopeId: string, nowMillis: number): boolean {
    const givenAt = this.claims.get(requestId)?.givenAt.get(envelopeId)
    return this.finishedIds.has(requestId) || (givenAt !== undefined && !isOld(givenAt, nowMillis))
  }

  give(requestId: string, envelope: Envelope.Encoded, place: Place, nowMillis: number): void {
    const claim = this.claims.get(requestId) ?? { place, givenAt: new Map() }
    claim.givenAt.set(idOf(envelope), nowMillis)
    this.claims.set(requestId, claim)
  }

  /** Releases the claim on a message. Call this if the poll failed before delivering the message. */
  takeBack(envelope: Envelope.Encoded): void {
    this.claims.get(envelope.requestId)?.givenAt.delete(idOf(envelope))
    this.onForgotten()
  }

  beginLook(nowMillis: number): void {
    if (this.activePolls === 0) this.finishedIds.clear()
    this.activePolls += 1
    if (nowMillis < this.forgottenAtMillis + claimMillis) return
    this.forgottenAtMillis = nowMillis
    this.forgetWhere(({ givenAt }) => [...givenAt.values()].every((at) => isOld(at, nowMillis)))
  }

  endLook(): void {
    this.activePolls -= 1
  }

  end(requestId: string): void {
    this.claims.delete(requestId)
    if (this.activePolls > 0) this.finishedIds.add(requestId)
  }

  /** Makes an answered request deliverable again. */
  reopen(requestId: string): void {
    this.finishedIds.delete(requestId)
    this.forget([requestId])
  }

  forget(requestIds: ReadonlyArray<string>): void {
    for (const id of requestIds) this.claims.delete(id)
    this.onForgotten()
  }

  forgetShards(shardIds: ReadonlyArray<string>): void {
    const shards = new Set(shardIds)
    this.forgetWhere(({ place }) => shards.has(addressOf(place)[0]))
  }

  forgetAddresses(addresses: ReadonlyArray<Address>): void {
    const texts = new Set(addresses.map(MessageRecords.addressText))
    this.forgetWhere(({ place }) => texts.has(JSON.stringify(addressOf(place))))
  }

  private forgetWhere(matches: (claim: Claim) => boolean): void {
    const ids = [...this.claims].flatMap(([id, claim]) => (matches(claim) ? [id] : []))
    this.forget(ids)
  }
}

const isOld = (givenAt: number, nowMillis: number): boolean => givenAt <= nowMillis - claimMillis
const addressOf = ({ pending }: Place): AddressParts => pending.address
