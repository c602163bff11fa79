/** Places the members of a cluster behind relays, which delay what the members send to each other. */
import * as Effect from "effect/Effect"
import type * as Cluster from "../../scripts/processes/Cluster.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as Link from "../../test/nemesis/Link.ts"
import * as Proxy from "../../test/nemesis/Proxy.ts"

const host = "127.0.0.1"
/** More than a link carries in a round trip, so that the relay does not limit the rate. */
const bufferBytesMax = 64 * Limits.mebibyte

/** The relays run in this process. Clients reach each member directly. */
export const places = Effect.fnUntraced(function* (
  names: ReadonlyArray<string>,
  roundTripMillis: number
) {
  const byName = new Map<string, Cluster.Place>()
  const oneWay = Link.delay(roundTripMillis / 2)
  for (const name of names) {
    const [clientPort, peerPort] = yield* keptPorts(2)
    const peerListen = { host, port: peerPort! }
    const relay = yield* Proxy.open({ target: peerListen, random: () => 0, bufferBytesMax })
    relay.set(Link.joined({ toTarget: oneWay, toClient: oneWay }))
    byName.set(name, { peer: relay.address, peerListen, client: { host, port: clientPort! } })
  }
  return byName
})
