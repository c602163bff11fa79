/** SPEC §9: what a member reports while it replaces its node key. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Level from "../../../../src/domain/membership/level/Level.ts"
import { Sidecar } from "../../../../src/services/replication/Sidecar.ts"
import { NodeIdentity } from "../../../../src/services/storage/NodeIdentity.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { elected, inTime } from "../../../support/FrontedCluster.ts"
import { enableStorage, status } from "../../../support/NodeCalls.ts"

const keyFileOf = () => {
  let content: Buffer | undefined
  const replace = (bytes: Buffer) =>
    Effect.sync(() => {
      content = bytes
    })
  return { read: () => content, replace }
}

it.effect("a member's key change is pending while its record holds the previous pin", () =>
  Effect.gen(function* () {
    // No leader of this cluster records new pins.
    const { cluster, leader } = yield* elected({ keyFileOf, level: Level.newest })
    yield* inTime(cluster.on(leader, enableStorage))
    const seal = Effect.gen(function* () {
      const sealing = (yield* NodeIdentity).sealing!
      const { clusterId, keys } = (yield* Sidecar).state()
      yield* sealing.seal(clusterId, keys[0]!.wrapped)
      yield* (yield* StateStore).flush
      expect(sealing.isPlaintext!()).toBe(false)
    })
    yield* inTime(cluster.on(leader, seal))
    expect((yield* cluster.on(leader, status)).isKeyChangePending).toBe(true)
  })
)
