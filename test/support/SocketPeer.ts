/** The dependencies of a socket transport, for a fake member. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { NodeEvent } from "../../src/domain/base/telemetry/NodeEvent.ts"
import type { Incarnation } from "../../src/domain/Ids.ts"
import type * as Handshake from "../../src/domain/replication/peer/Handshake.ts"
import * as TelemetryLive from "../../src/layers/base/telemetry/TelemetryLive.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as NewcomersLive from "../../src/layers/replication/peer/NewcomersLive.ts"
import { Telemetry } from "../../src/services/base/Telemetry.ts"
import { Capability } from "../../src/services/encryption/Capability.ts"
import { Boot } from "../../src/services/node/Boot.ts"
import { Introductions } from "../../src/services/node/Introductions.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import { PeerBoots } from "../../src/services/node/PeerBoots.ts"
import { type Ask, Newcomers } from "../../src/services/replication/Newcomers.ts"
import { NodeIdentity } from "../../src/services/storage/NodeIdentity.ts"
import { PeerKeys } from "../../src/services/storage/PeerKeys.ts"
import { identityOf } from "./NodeIdentities.ts"
import { openingOf } from "./PeerIdentities.ts"

export interface SocketPeerOptions {
  readonly opening?: Partial<Boot["Service"]>
  readonly settings?: Partial<NodeSettings>
  /** The id of the member whose key this member uses. By default it has no key. */
  readonly keyOf?: number
  /** The id of the member whose key this member had before a key change. */
  readonly previousKeyOf?: number
  /** The keys that the member knows for its peers. */
  readonly keys?: PeerKeys["Service"]
  /** The cluster's verdict on a newcomer. Defaults to "member". */
  readonly answer?: Ask
  /** Answers capability checks. */
  readonly capability?: Capability["Service"]
}

const keysLayer = (keys: PeerKeys["Service"], answer: Ask) => {
  const peerKeys = Layer.succeed(PeerKeys, keys)
  const asking = Layer.effectDiscard(
    Effect.map(Newcomers, (newcomers) => newcomers.askedBy(answer))
  )
  return asking.pipe(
    Layer.provideMerge(Layer.fresh(NewcomersLive.layer)),
    Layer.provideMerge(peerKeys)
  )
}

/** Returns the layers, the events that the member reports, and the peer openings that it has seen. */
export function socketPeer(id: number, options: SocketPeerOptions = {}) {
  const events: Array<NodeEvent> = []
  const seen = new Map<Incarnation, Handshake.SeenOpening>()
  const opening = openingOf(id, options.opening)
  const telemetry = Layer.effect(
    Telemetry,
    Effect.map(Telemetry, (live) => ({ ...live, report: (event) => void events.push(event) }))
  ).pipe(Layer.provide(TelemetryLive.layer(opening)))
  const other = options.previousKeyOf === undefined ? undefined : identityOf(options.previousKeyOf)
  const identity =
    options.keyOf === undefined
      ? Layer.empty
      : Layer.succeed(NodeIdentity, { ...identityOf(options.keyOf), other })
  const { answer = () => Effect.succeed("member"), capability, keys } = options
  const settings = NodeConfigLive.layer({
    peerBackoffMillis: { min: 1, max: 20 },
    ...options.settings
  })
  const parts = Layer.mergeAll(
    identity,
    capability === undefined ? Layer.empty : Layer.succeed(Capability, capability),
    keys === undefined ? Layer.empty : keysLayer(keys, answer).pipe(Layer.provide(settings)),
    Layer.succeed(Boot, opening),
    Layer.succeed(PeerBoots, {
      seenOf: (incarnation) => seen.get(incarnation),
      know: () => {},
      remember: ({ incarnation, seen: opened }) =>
        Effect.sync(() => void seen.set(incarnation, opened))
    }),
    Layer.succeed(Introductions, {
      answer: () => ({ _tag: "Waiting", leader: undefined }),
      newest: () => undefined,
      waiting: () => [],
      forget: () => {},
      attach: () => {}
    }),
    settings,
    telemetry
  )
  return { parts, events, seen }
}
