/** Sends requests to a member as another member would: to the peer port, with that member's key. */
import type { KeyObject } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Handshake from "../../src/domain/peer/Handshake.ts"
import * as PeerDial from "../../src/layers/peer/Dial.ts"
import * as PeerTls from "../../src/layers/peer/Tls.ts"
import * as RpcConnection from "../../src/layers/wire/Connection.ts"
import type { Place } from "./ProcessCluster.ts"
import { json, sealog } from "./ProcessSealog.ts"

/** The identity that a node reports. Every copy of its directory has the same identity. */
export interface Identity {
  readonly memberId: number
  readonly clusterId: string
  readonly incarnation: string
  readonly bootCount: number
}

export const identityOf = ({ listen }: Place) =>
  Effect.map(sealog("status", "--json", "--endpoint", listen), (ended) => json(ended) as Identity)

/** Connects to the member `toId` at `to`. Returns `undefined` if the member rejects the greeting. */
export const connected = Effect.fnUntraced(function* (
  { clusterId, bootCount, incarnation, memberId }: Identity,
  {
    from,
    privateKey,
    to,
    toId
  }: {
    readonly from: Place
    readonly privateKey: KeyObject
    readonly to: Place
    readonly toId: number
  }
) {
  const peer = Endpoint.parse(to.peer)!
  const node = {
    ...{ memberId, nodeName: from.nodeName, incarnation, bootCount: bootCount + 1 },
    ...{ openingId: "ab".repeat(16), endpoint: "", address: from.peer }
  }
  const greeting = { clusterId, groupId: 0, node, to: toId, vouchers: [] } as never
  const socket = yield* PeerDial.dialled(peer, PeerTls.keysOf({ privateKey }))
  const first = { type: "requests", body: Handshake.encode(greeting) } as const
  const answer = yield* PeerDial.asked(peer, socket, first)
  if (answer.type === "refusal") return undefined
  return yield* RpcConnection.open(to.peer, Effect.succeed(socket.release()))
})
