/** Three members in memory that were founded at an older level, with a procedure's client for each. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import { Kv, Member, MemoryCluster, NodeName, NodeStatus } from "../../../src/index.ts"
import { OwnNode } from "../../../src/layers/node/OwnNode.ts"
import * as OwnProcedure from "../../../src/layers/procedures/OwnProcedure.ts"
import type { Client } from "../../../src/layers/procedures/ProcedureClient.ts"
import { LevelLimit } from "../../../src/services/membership/LevelLimit.ts"
import { answering } from "../../support/Answering.ts"

const names = ["n1", "n2", "n3"].map((name) => NodeName.make(name))

/** Runs `use` with a client of the node in the context. */
export const withClient = <A, E>(use: (client: Client) => Effect.Effect<A, E>) =>
  OwnNode.use((node) =>
    Stream.runCollect(OwnProcedure.on(node, (client) => Stream.fromEffect(use(client))))
  ).pipe(Effect.map(([result]) => result as A))

/** The store has level 12, and by default the key `a`. It needs a KEK. */
export const upgradedCluster = Effect.fnUntraced(function* (
  beginSealed: boolean,
  fill = Effect.asVoid(Kv.put("a", "1"))
) {
  const cluster = new MemoryCluster(names)
  const start = Effect.forEach(
    names,
    (nodeName) => Layer.build(Member.layerKvMemory({ cluster, nodeName, beginSealed })),
    { concurrency: "unbounded" }
  )
  yield* Effect.flatMap(start, ([first]) =>
    Effect.provide(Effect.andThen(fill, Effect.sleep("3 seconds")), first!)
  ).pipe(Effect.scoped, Effect.provideService(LevelLimit, Level.automatic))
  const members = yield* start
  yield* Effect.provide(Effect.andThen(Kv.getText("a"), Effect.sleep("2 seconds")), members[0]!)
  const statuses = () => members.map((member) => Context.get(member, NodeStatus).read())
  const [leaderAt, followerAt] = ["Leader", "Follower"].map((role) =>
    statuses().findIndex((status) => status.role === role)
  )
  return {
    cluster,
    members,
    statuses,
    leader: members[leaderAt!]!,
    follower: members[followerAt!]!,
    followerName: names[followerAt!]!
  }
})

/** Runs `work` while the leader writes, and each commit to one member's log takes `commitMillis`. */
export const besideSlowDisk = Effect.fnUntraced(function* <A, E>(
  slow: {
    readonly disk: { logWriteMillis: number }
    readonly commitMillis: number
    readonly leader: Effect.Success<ReturnType<typeof upgradedCluster>>["leader"]
  },
  work: Effect.Effect<A, E>
) {
  slow.disk.logWriteMillis = slow.commitMillis
  const write = Effect.andThen(Effect.ignore(Kv.put("b", "2")), Effect.sleep(200))
  const writer = Effect.provide(Effect.forever(write), slow.leader)
  const exit = yield* Effect.exit(Effect.timeout(Effect.raceFirst(work, writer), "150 seconds"))
  // A node cannot stop during a write.
  slow.disk.logWriteMillis = 0
  yield* Effect.sleep(slow.commitMillis + 2_000)
  return yield* exit
})

/** Makes one member look like release 2.0.0, whose status has no `newestLevel`. */
export const besideOlder = (client: Client, nodeName: NodeName): Client =>
  answering(
    {
      StatusSurvey: Effect.map(client.call("StatusSurvey"), (statuses) =>
        statuses.map(({ newestLevel, ...status }) =>
          status.nodeName === nodeName ? status : { ...status, newestLevel: newestLevel! }
        )
      )
    },
    client
  )
