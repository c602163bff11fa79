/**
 * What this program was given of the messages that are to be done, so that nothing is given to it twice.
 *
 * Only who has a shard asks for its messages, so nobody else need know: another program that takes it over
 * begins anew, as does this one once it asks for that. What must never happen: a request that is given again
 * because it was answered while somebody looked, or to nobody because that look has failed. Proof:
 * `test/layers/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type * as Envelope from "effect/cluster/Envelope"
import type { AddressParts, Place } from "./MessageRecords.ts"
import * as MessageRecords from "./MessageRecords.ts"

/** After this it is given once more, as by Effect's own storages. */
const claimMillis = 10 * 60_000

interface Claim {
  readonly place: Place
  /** By the id of what was given: the request, or what came for it since. */
  readonly givenAt: Map<string, number>
}

type Address = Envelope.PartialRequestEncoded["address"]

export const idOf = (envelope: Envelope.Encoded): string =>
  envelope._tag === "Request" ? envelope.requestId : envelope.id

/** Mutable: of one program. */
export class MessageClaims {
  private readonly claims = new Map<string, Claim>()
  /** Answered, or removed: whoever looks already may still see them as something that is to be done. */
  private readonly over = new Set<string>()
  private looks = 0
  private forgottenAtMillis = 0
  private readonly onForgotten: () => void

  /** `onForgotten`: something may be given that was given before. */
  constructor(onForgotten: () => void) {
    this.onForgotten = onForgotten
  }

  /** Where the request stands, if this program was given it. */
  placeOf(requestId: string): Place | undefined {
    return this.claims.get(requestId)?.place
  }

  isGiven(requestId: string, envelopeId: string, nowMillis: number): boolean {
    const givenAt = this.claims.get(requestId)?.givenAt.get(envelopeId)
    return this.over.has(requestId) || (givenAt !== undefined && !isOld(givenAt, nowMillis))
  }

  give(requestId: string, envelope: Envelope.Encoded, place: Place, nowMillis: number): void {
    const claim = this.claims.get(requestId) ?? { place, givenAt: new Map() }
    claim.givenAt.set(idOf(envelope), nowMillis)
    this.claims.set(requestId, claim)
  }

  /** It was found, but did not arrive. */
  takeBack(envelope: Envelope.Encoded): void {
    this.claims.get(envelope.requestId)?.givenAt.delete(idOf(envelope))
    this.onForgotten()
  }

  beginLook(nowMillis: number): void {
    if (this.looks === 0) this.over.clear()
    this.looks += 1
    if (nowMillis < this.forgottenAtMillis + claimMillis) return
    this.forgottenAtMillis = nowMillis
    this.forgetWhere(({ givenAt }) => [...givenAt.values()].every((at) => isOld(at, nowMillis)))
  }

  endLook(): void {
    this.looks -= 1
  }

  end(requestId: string): void {
    this.claims.delete(requestId)
    if (this.looks > 0) this.over.add(requestId)
  }

  /** It is to be done once more, though it was answered. */
  reopen(requestId: string): void {
    this.over.delete(requestId)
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

  private forgetWhere(isMeant: (claim: Claim) => boolean): void {
    const ids = [...this.claims].flatMap(([id, claim]) => (isMeant(claim) ? [id] : []))
    this.forget(ids)
  }
}

const isOld = (givenAt: number, nowMillis: number): boolean => givenAt <= nowMillis - claimMillis
const addressOf = ({ pending }: Place): AddressParts => pending.address
