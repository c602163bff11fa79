/**
 * SPEC §9: a member is killed before it applies the entry that sets the pins. It must catch up from members
 * at the newest level, although it knows no pins and has no vouchers.
 */

import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Scope from "effect/Scope"
import { keptPorts } from "../../../../scripts/processes/KeptPort.ts"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import * as BootstrapList from "../../../../src/domain/replication/peer/BootstrapList.ts"
import * as TelemetryLive from "../../../../src/layers/base/telemetry/TelemetryLive.ts"
import * as KekProviderNone from "../../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as CsprngNode from "../../../../src/layers/node/CsprngNode.ts"
import * as AdmissionBootstrap from "../../../../src/layers/node/joining/AdmissionBootstrap.ts"
import * as Node from "../../../../src/layers/node/Node.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as NodeMemory from "../../../../src/layers/node/NodeMemory.ts"
import * as MemberChallengeSocket from "../../../../src/layers/replication/peer/MemberChallengeSocket.ts"
import * as TransportSocket from "../../../../src/layers/replication/peer/TransportSocket.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Applier } from "../../../../src/services/replication/Applier.ts"
import { RaftEngine } from "../../../../src/services/replication/RaftEngine.ts"
import { Transport } from "../../../../src/services/replication/Transport.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { until } from "../../../contracts/Transport.ts"
import { heldAt, replicaKvOver } from "../../../support/MemoryNode.ts"
import { raiseLevel } from "../../../support/NodeCalls.ts"
import { identityOf } from "../../../support/NodeIdentities.ts"

const settings = NodeConfigLive.layer({ peerBackoffMillis: { min: 1, max: 50 } })

/** While `isDeaf` is true, messages from members are dropped. Capability challenges are still answered. */
interface Hearing {
  isDeaf: boolean
}

const transportAt = (listen: BootstrapList.BootstrapList[number]["address"], hearing: Hearing) =>
  Layer.effect(
    Transport,
    Effect.map(Transport, (transport) => ({
      ...transport,
      attach: (receiver) =>
        transport.attach({
          ...receiver,
          message: (message) => (hearing.isDeaf ? undefined : receiver.message(message))
        })
    }))
  ).pipe(
    Layer.provide(TransportSocket.layer({ listen, clientEndpoint: Effect.succeed(undefined) }))
  )

const nodeLayer = (
  list: BootstrapList.BootstrapList,
  at: number,
  disk: MemoryDisk,
  hearing: Hearing
) => {
  const { address, nodeName } = list[at]!
  const telemetry = TelemetryLive.layer({ nodeName, groupId: Node.groupId })
  const admission = AdmissionBootstrap.layer({ list, own: nodeName, hasKek: false })
  const peers = Layer.merge(transportAt(address, hearing), MemberChallengeSocket.layer)
  return replicaKvOver({ nodeName, peers }).pipe(
    Layer.provide(Layer.provide(admission, telemetry)),
    Layer.provide(NodeMemory.stores({ disk })),
    Layer.provide(Layer.succeed(NodeIdentity, identityOf(at + 1))),
    Layer.provide(Layer.mergeAll(KekProviderNone.layer, CsprngNode.layer, settings)),
    Layer.provide(heldAt(Level.first)),
    Layer.provide(Logger.layer([])),
    Node.isolated
  )
}

/** A node that runs until it is stopped. */
const open = Effect.fnUntraced(function* (...of: Parameters<typeof nodeLayer>) {
  const scope = yield* Effect.acquireRelease(Scope.make(), (scope) => Scope.close(scope, Exit.void))
  const context = yield* Layer.buildWithScope(nodeLayer(...of), scope)
  return {
    raise: Effect.provideContext(raiseLevel, context),
    applier: Context.get(context, Applier),
    engine: Context.get(context, RaftEngine),
    store: Context.get(context, KvStore),
    stop: Scope.close(scope, Exit.void)
  }
})

const bytes = (text: string) => new TextEncoder().encode(text)

it.live(
  "a member that stopped before it applied the entry with the members' pins still catches up after a restart",
  () =>
    Effect.scoped(
      Effect.gen(function* () {
        const ports = yield* keptPorts(3)
        const text = ports.map((port, at) => `n${at + 1}=127.0.0.1:${port}`).join(",")
        const list = BootstrapList.parse(text)!
        const founders = list.map(() => ({ disk: new MemoryDisk(), hearing: { isDeaf: false } }))
        const nodes = yield* Effect.forEach(
          founders,
          ({ disk, hearing }, at) => open(list, at, disk, hearing),
          { concurrency: "unbounded" }
        )
        const leads = () => nodes.find(({ engine }) => engine.intake()._tag === "Open")
        yield* until(() => leads() !== undefined)
        const leader = leads()!
        yield* leader.store.put(bytes("k"), bytes("before"))
        const at = nodes.findIndex((node) => node !== leader)
        const lagging = nodes[at]!
        yield* until(() => lagging.applier.position.index >= leader.applier.position.index)

        founders[at]!.hearing.isDeaf = true
        expect(yield* leader.raise).toMatchObject({ level: Level.newest })
        expect(lagging.applier.members.level).toBe(1)
        yield* lagging.stop

        const again = yield* open(list, at, founders[at]!.disk, { isDeaf: false })
        expect(again.applier.members.level).toBe(1)
        yield* until(() => again.applier.members.level === Level.newest)
        yield* leader.store.put(bytes("k"), bytes("after"))
        const stored = yield* again.store.get(bytes("k"), { stale: false })
        expect(new TextDecoder().decode(stored?.value)).toBe("after")
      })
    )
)
