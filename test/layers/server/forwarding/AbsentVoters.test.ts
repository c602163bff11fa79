/** A member that has waited in vain for a leader names the voters that keep it from a majority. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as AbsentVoters from "../../../../src/layers/server/forwarding/AbsentVoters.ts"
import { ClusterAdmin } from "../../../../src/services/membership/ClusterAdmin.ts"
import { KvStore } from "../../../../src/services/store/KvStore.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"

it.effect(
  "a member that cannot reach a majority names the unreachable voters in the error of a failed write or read",
  () =>
    Effect.gen(function* () {
      const { at, cluster, followers, leader, stop } = yield* elected({
        settings: { proposalTimeoutMillis: 500 }
      })
      const [lone, other] = followers
      for (const name of [leader, other]) yield* stop(name)
      cluster.network.isConnected = () => false
      yield* until(() => cluster.engine(lone).status().leader === undefined)
      const store = yield* at(lone, KvStore)
      const command = { _tag: "Delete", key: Buffer.from("a") } as const
      const frame = store.together!.writeAll([
        { command, content: Buffer.of(), session: undefined }
      ])
      const failures = yield* inTime(
        Effect.all(
          [Effect.flip(store.delete(command.key)), Effect.flip(store.get(command.key)), frame],
          { concurrency: 3 }
        )
      )
      const names = [leader, other].toSorted().join(", ")
      expect(failures.flat().map((failure) => (failure as Error).message)).toEqual(
        Array(3).fill(expect.stringContaining(`finds no majority, because ${names} do not answer`))
      )
    })
)

it.effect(
  "a member that reaches a majority of the voters does not add the names of unreachable members to a NotLeader error",
  () =>
    Effect.gen(function* () {
      const members = [
        { nodeName: "n1", role: "voter", isConnected: true },
        { nodeName: "n2", role: "voter", isConnected: true },
        { nodeName: "n3", role: "voter", isConnected: false },
        { nodeName: "n4", role: "learner", isConnected: false }
      ]
      const admin = Layer.mock(ClusterAdmin, { members: () => members as never })
      const refusal = new NotLeader({ leader: undefined })
      expect((yield* Effect.provide(AbsentVoters.make, admin))(refusal)).toBe(refusal)
    })
)
