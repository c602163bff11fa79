/** SPEC §18: a retired data key leaves the memory of every member. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Command from "../../../../src/domain/encryption/Command.ts"
import { EncryptionAdmin } from "../../../../src/services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../../../src/services/encryption/Keystore.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { administer, enableStorage } from "../../../support/NodeCalls.ts"

const rotate = Effect.flatMap(EncryptionAdmin, (admin) => admin.rotateDek({ purpose: "raft" }))

it.effect.each(["entries", "a snapshot"])(
  "a member drops a retired DEK from memory if it catches up by %s",
  (way) =>
    Effect.gen(function* () {
      const isCompacting = way === "a snapshot"
      const settings = isCompacting ? { compactionEntries: 0, compactionTailEntries: 0 } : {}
      const { at, cluster, followers, leader } = yield* elected({ settings })
      const [away] = followers
      const appliedAt = (name: string) => cluster.applier(name).position.index
      const caughtUp = until(() => appliedAt(away) === appliedAt(leader))
      yield* inTime(at(leader, enableStorage))
      const { replacedKeyId: keyId } = yield* inTime(at(leader, rotate))
      yield* caughtUp
      const keystore = yield* cluster.on(away, Keystore)
      expect(keystore.get(keyId)).toBeDefined()

      const id = cluster.memberId(away)
      cluster.network.fate = ({ from, to }) => (from === id || to === id ? [] : [0])
      const retire = administer(Command.encode({ _tag: "Retire", keyId }))
      expect(yield* inTime(cluster.on(leader, retire))).toEqual({ _tag: "Applied" })
      cluster.disk(leader).flush()
      if (isCompacting)
        yield* until(() => cluster.engine(leader).status().firstIndex > appliedAt(leader))
      cluster.network.fate = () => [0]
      yield* caughtUp
      expect(keystore.get(keyId)).toBeUndefined()
    })
)

it.effect("a member drops a retired DEK from memory if it rebuilds its state", () =>
  Effect.gen(function* () {
    const rebuild = { waitMillis: 5_000, isForced: false as boolean }
    const { at, cluster, followers, leader, stop } = yield* elected({ rebuild })
    const [away] = followers
    yield* inTime(at(leader, enableStorage))
    const { replacedKeyId: keyId } = yield* inTime(at(leader, rotate))
    const appliedAt = (name: string) => cluster.applier(name).position.index
    yield* until(() => appliedAt(away) === appliedAt(leader))
    yield* inTime(stop(away))

    const retire = administer(Command.encode({ _tag: "Retire", keyId }))
    expect(yield* inTime(cluster.on(leader, retire))).toEqual({ _tag: "Applied" })
    yield* until(() => appliedAt(followers[1]) === appliedAt(leader))
    for (const name of cluster.openNames) cluster.disk(name).flush()
    rebuild.isForced = true
    yield* inTime(cluster.start(away))
    yield* until(() => appliedAt(away) === appliedAt(leader))
    expect((yield* cluster.on(away, Keystore)).get(keyId)).toBeUndefined()
  })
)
