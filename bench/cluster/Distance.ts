/** Puts servers behind relays that delay their traffic. The relays run in this process. */
import * as Effect from "effect/Effect"
import type * as Cluster from "../../scripts/processes/Cluster.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as Link from "../../test/nemesis/Link.ts"
import * as Proxy from "../../test/nemesis/Proxy.ts"

const host = "127.0.0.1"
/** More than a link carries in a round trip, so that the relay does not limit the rate. */
const bufferBytesMax = 64 * Limits.mebibyte

/** Returns an address that is so far from `target`. A round trip of 0 needs no relay. */
export const relayTo = Effect.fnUntraced(function* (target: Endpoint, roundTripMillis: number) {
  if (roundTripMillis === 0) return target
  const oneWay = Link.delay(roundTripMillis / 2)
  const relay = yield* Proxy.open({ target, random: () => 0, bufferBytesMax })
  relay.set(Link.joined({ toTarget: oneWay, toClient: oneWay }))
  return relay.address
})

/** The members are so far from each other. Clients reach each member directly. */
export const places = Effect.fnUntraced(function* (
  names: ReadonlyArray<string>,
  roundTripMillis: number
) {
  const byName = new Map<string, Cluster.Place>()
  for (const name of names) {
    const [clientPort, peerPort] = yield* keptPorts(2)
    const peerListen = { host, port: peerPort! }
    const peer = yield* relayTo(peerListen, roundTripMillis)
    byName.set(name, { peer, peerListen, client: { host, port: clientPort! } })
  }
  return byName
})
