/**
 * An in-process cluster on the test clock. Each node has the front that `serve` adds: retries, forwarding,
 * and connections to the other members.
 */
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import * as TestClock from "effect/testing/TestClock"
import * as SpaceHandOver from "../../src/layers/membership/SpaceHandOver.ts"
import * as MemberConnectionMemory from "../../src/layers/server/forwarding/MemberConnectionMemory.ts"
import { MemoryMembers } from "../../src/layers/server/forwarding/MemoryMembers.ts"
import * as NodeFront from "../../src/layers/server/forwarding/NodeFront.ts"
import type { AuditSurvey } from "../../src/services/encryption/AuditSurvey.ts"
import type { ClusterScrub } from "../../src/services/encryption/ClusterScrub.ts"
import type { Cutover } from "../../src/services/encryption/Cutover.ts"
import type { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import type { EncryptionSurvey } from "../../src/services/encryption/EncryptionSurvey.ts"
import type { KeyRetirement } from "../../src/services/encryption/KeyRetirement.ts"
import type { ClusterAdmin } from "../../src/services/membership/ClusterAdmin.ts"
import type { IntegritySurvey } from "../../src/services/replication/IntegritySurvey.ts"
import type { KvStore } from "../../src/services/store/KvStore.ts"
import type { Leases } from "../../src/services/store/Leases.ts"
import type { Replica } from "../../src/services/store/Replica.ts"
import type { Watch } from "../../src/services/store/Watch.ts"
import { settled, start } from "./Fibers.ts"
import { TestCluster, type TestClusterOptions } from "./TestCluster.ts"

/** Advances the test clock until the condition holds. */
export const until = (holds: () => boolean, millisMax = 40_000) =>
  Effect.gen(function* () {
    for (let at = 0; !holds(); at++) {
      if (50 * at > millisMax) throw new Error("the condition never became true")
      yield* TestClock.adjust(50)
      yield* settled
    }
  })

/** Runs the effect and advances the test clock until it completes. */
export const inTime = <A, E, R>(effect: Effect.Effect<A, E, R>, millisMax?: number) =>
  Effect.gen(function* () {
    const fiber = yield* start(effect)
    yield* until(() => fiber.pollUnsafe() !== undefined, millisMax)
    return yield* Fiber.join(fiber)
  })

/** The services that a node's clients call. */
export type FrontServices =
  | AuditSurvey
  | ClusterAdmin
  | ClusterScrub
  | IntegritySurvey
  | KeyRetirement
  | KvStore
  | Leases
  | EncryptionAdmin
  | EncryptionSurvey
  | Cutover
  | Replica
  | Watch

interface Front {
  readonly scope: Scope.Closeable
  readonly services: Context.Context<FrontServices>
}

export const founders = ["n1", "n2", "n3"]

/** Starts a cluster, waits for a leader, and builds the front of each node. */
export const elected = Effect.fnUntraced(function* (options: Partial<TestClusterOptions> = {}) {
  const cluster = new TestCluster({ founders, ...options })
  const members = new MemoryMembers()
  const fronts = new Map<string, Front>()
  yield* Effect.addFinalizer(() => Effect.forEach(cluster.openNames, (name) => cluster.stop(name)))

  /** Builds the front of an open node. */
  const serve = Effect.fnUntraced(function* (name: string) {
    const connection = MemberConnectionMemory.layer({ members })
    const front = NodeFront.layerOver(connection)
    const served = Layer.merge(
      Layer.provideMerge(MemberConnectionMemory.served({ members }), front),
      Layer.provide(SpaceHandOver.layer, connection)
    )
    const node = Layer.succeedContext(cluster.services(name))
    const scope = yield* Effect.acquireRelease(Scope.make(), (open) => Scope.close(open, Exit.void))
    const services = yield* Layer.buildWithScope(Layer.fresh(Layer.provide(served, node)), scope)
    fronts.set(name, { scope, services })
  })
  const closeFront = (name: string) => Scope.close(fronts.get(name)!.scope, Exit.void)

  yield* inTime(cluster.startAll())
  yield* until(() => cluster.readyLeader() !== undefined)
  for (const name of founders) yield* serve(name)
  const leader = cluster.readyLeader()!
  return {
    cluster,
    leader,
    members,
    followers: founders.filter((name) => name !== leader) as [string, string],
    serve,
    /** Runs the effect as a client of that node. */
    at: <A, E, R extends FrontServices>(name: string, effect: Effect.Effect<A, E, R>) =>
      Effect.suspend(() => Effect.provideContext(effect, fronts.get(name)!.services)),
    /** Closes the front first and then the node, as `serve` does. */
    stop: (name: string) => Effect.andThen(closeFront(name), cluster.stop(name)),
    /** Cuts the node's power: it stops responding and loses the state that it has not flushed. */
    crash: (name: string) =>
      Effect.andThen(
        closeFront(name),
        cluster.crash([name], () => 0)
      )
  }
})
