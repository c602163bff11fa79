/** SPEC §17, §23: what a start decides about old locks and plaintext. */
import { expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import {
  ClusterAdmin,
  LeaseId,
  Leases,
  MemoryDisk,
  NodeName,
  NodeStatus,
  Sealog
} from "../../../src/index.ts"
import * as DeadHolders from "../../../src/layers/node/DeadHolders.ts"
import * as StartEncryption from "../../../src/layers/node/StartEncryption.ts"
import { Keystore } from "../../../src/services/encryption/Keystore.ts"
import { RaftEngine } from "../../../src/services/replication/RaftEngine.ts"
import { settled, start } from "../../support/Fibers.ts"
import { elected, inTime } from "../../support/FrontedCluster.ts"
import { kek } from "../../support/MemoryNode.ts"

const nodeName = NodeName.make("n1")
const quiet = Layer.succeed(References.MinimumLogLevel, "None")

it.effect(
  "a member that leads when its start ends keeps its directory's locks, unless it is alone",
  () =>
    Effect.gen(function* () {
      const { at, cluster, followers, leader } = yield* elected()
      const node = Layer.provideMerge(
        DeadHolders.layer,
        Layer.succeedContext(cluster.services(leader))
      )
      const leases = yield* at(leader, Leases)
      // An election rarely ends within a start, so this runs the start's last step on a leader.
      const endStart = Layer.build(
        DeadHolders.end(Layer.merge(node, Layer.succeed(Leases, leases)))
      )
      const { ownIdPrefix } = Context.get(yield* inTime(endStart), Leases)
      const leaseId = LeaseId.make(ownIdPrefix.padEnd(32, "7"))
      yield* inTime(leases.grant({ leaseId, ttlMillis: 3_600_000 }))
      expect(yield* inTime(Effect.andThen(endStart, leases.list))).toMatchObject([{ leaseId }])

      for (const name of followers)
        yield* inTime(
          at(
            leader,
            ClusterAdmin.use(({ remove }) => remove(name))
          )
        )
      expect(yield* inTime(Effect.andThen(endStart, leases.list))).toEqual([])
    })
)

it.effect("a start judges the encryption only when the replay has ended", () =>
  Effect.gen(function* () {
    const layer = Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName })
    const node = yield* inTime(Layer.build(Layer.provide(layer, [kek(), quiet])))
    const status = Context.get(node, NodeStatus)
    const replay = Latch.makeUnsafe(false)
    // The state of an encrypted store is in phase 0 until the replay reaches the cutover.
    const read = () => (replay.isOpen() ? status.read() : { ...status.read(), phase: 0 })
    const judging = yield* StartEncryption.run({}).pipe(
      Effect.provideService(NodeStatus, { ...status, read }),
      Effect.provideService(RaftEngine, {
        ...Context.get(node, RaftEngine),
        replayed: replay.await
      }),
      Effect.provideService(Keystore, { hasKek: true }),
      Effect.provideContext(node),
      start
    )
    yield* settled
    expect(judging.pollUnsafe()).toBeUndefined()
    yield* replay.open
    yield* Fiber.join(judging)
  })
)
