/** Sends requests to a member as another member would: to the peer port, with that member's key. */
import type { KeyObject } from "node:crypto"
import { globSync, readFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { answered } from "../../scripts/processes/Asking.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Handshake from "../../src/domain/replication/peer/Handshake.ts"
import * as RpcConnection from "../../src/layers/base/wire/Connection.ts"
import * as PeerDial from "../../src/layers/replication/peer/Dial.ts"
import * as PeerTls from "../../src/layers/replication/peer/Tls.ts"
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

/** Finds a member's current opening id in the local record of a peer (SPEC §8), once the two have met. */
function openingIdAt(
  { directory }: Place,
  { bootCount, incarnation }: Identity
): string | undefined {
  const prefix = Buffer.from(incarnation + bootCount.toString(16).padStart(16, "0"), "hex")
  const files = globSync(join(directory, "log/**/*.mdb"))
  const log = Buffer.concat(files.map((path) => readFileSync(path)))
  const at = log.indexOf(prefix)
  return at < 0 ? undefined : log.subarray(at + prefix.length).toString("hex", 0, 16)
}

/**
 * Connects to the member `toId` at `to`, or fails with its refusal. The greeting equals the running member's,
 * so it is not ignored as a clone's, and only the key decides.
 */
export const connected = Effect.fnUntraced(function* (
  identity: Identity,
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
  const { clusterId, bootCount, incarnation, memberId } = identity
  const openingId = yield* answered(Effect.sync(() => openingIdAt(to, identity)))
  const peer = Endpoint.parse(to.peer)!
  const node = {
    ...{ memberId, nodeName: from.nodeName, incarnation, bootCount },
    ...{ openingId, endpoint: "", address: from.peer }
  }
  const greeting = { clusterId, groupId: 0, node, to: toId, vouchers: [] } as never
  const socket = yield* PeerDial.dialled(peer, PeerTls.keysOf({ privateKey }))
  const first = { type: "requests", body: Handshake.encode(greeting) } as const
  const answer = yield* PeerDial.asked(peer, socket, first)
  if (answer.type === "refusal")
    return yield* Result.getOrThrow(Handshake.decodeRefusal(answer.body))
  return yield* RpcConnection.open(to.peer, Effect.succeed(socket.release()))
})
