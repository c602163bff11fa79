/** The work that must end although disks are slow, or once they no longer hang. */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { ClientTransport } from "../../../src/layers/client/ClientTransport.ts"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"
import * as Compact from "../../../src/layers/procedures/Compact.ts"
import * as EncryptEverything from "../../../src/layers/procedures/EncryptEverything.ts"
import * as Procedure from "../../../src/layers/procedures/Procedure.ts"
import { hasPlaintext } from "../SimulatedDisk.ts"
import { clientAt, hangEndOf, inTime, type Scene, servedInTime, until } from "./Scene.ts"

const electionLimit = { invariant: "election", millis: 8_000, commitCount: 12 }
const catchUpLimit = { invariant: "catchUp", millis: 15_000, commitCount: 30 }
const commandLimit = { invariant: "command", millis: 60_000, commitCount: 200 }

export const kill = ({ sockets, world }: Scene, name: string): Effect.Effect<void> =>
  Effect.suspend(() => {
    sockets.closeAll(name)
    return world.crash([name], world.sim.numbers.below(2))
  })

/** Waits until the member has applied what is committed now. */
export const catchUp = (scene: Scene, name: string): Effect.Effect<void> =>
  Effect.suspend(() => {
    const { cluster, up } = scene.world
    const commit = Math.max(...up.map((node) => cluster.engine(node.name).status().commit))
    const hasCaughtUp = () =>
      scene.world.node(name).phase === "up" && cluster.applier(name).position.index >= commit
    return inTime(scene, `${name} catches up`, catchUpLimit, until(hasCaughtUp))
  })

/** A command may give up on a disk that hangs, and must then succeed when it runs again. */
const command = <A, E>(
  scene: Scene,
  name: string,
  run: (client: RpcClientSocket.Client) => Effect.Effect<A, E>
) =>
  Effect.gen(function* () {
    const { names, round, world } = scene
    const attempt = ClientTransport.use(({ way }) => run(RpcClientSocket.clientOf(way))).pipe(
      Effect.provide(clientAt(scene, world.pick(names)!)),
      Effect.result
    )
    let result = yield* attempt
    if (Result.isFailure(result) && "hangMillis" in round.fault) {
      yield* world.sleepUntil(hangEndOf(scene))
      for (const member of names) yield* catchUp(scene, member)
      result = yield* attempt
    }
    if (Result.isFailure(result))
      world.findings.violated("command", `${name} fails: ${result.failure}`)
  }).pipe((work) => inTime(scene, `${name} ends`, commandLimit, work))

export const tasks = {
  serve: () => Effect.void,

  election: Effect.fnUntraced(function* (scene: Scene) {
    const { faultAtMillis, follower, leader, names, world } = scene
    const { cluster } = world
    const { term } = cluster.engine(leader).status()
    yield* world.sleepUntil(faultAtMillis + world.sim.numbers.below(2_000))
    const hasSuccessor = () => {
      const next = cluster.readyLeader()
      return next !== undefined && cluster.engine(next).status().term > term
    }
    const election = servedInTime(
      scene,
      follower,
      "a new leader",
      electionLimit,
      until(hasSuccessor)
    )
    const restart = Effect.sync(() => world.start(leader))
    const death = Effect.andThen(kill(scene, leader), names.length === 1 ? restart : Effect.void)
    yield* Effect.all([death, election], { concurrency: 2 })
    yield* restart
  }),

  encryption: Effect.fnUntraced(function* (scene: Scene) {
    const { names, world } = scene
    yield* command(scene, "the encryption", (client) =>
      Effect.filterOrFail(
        Procedure.run(EncryptEverything.make(client)),
        ({ isClean }) => isClean,
        () => "the audit is not clean"
      )
    )
    for (const name of names) {
      const { entries, heldPlaintext, state } = world.disk(name)
      const isClean = !heldPlaintext.has(state) && ![...entries.values()].some(hasPlaintext)
      world.findings.expect(isClean, "command", () => `${name} still holds plaintext`)
    }
  }),

  compaction: (scene: Scene) =>
    command(scene, "the compaction", (client) => Procedure.run(Compact.make(client))),

  catchUp: Effect.fnUntraced(function* (scene: Scene) {
    const { follower, world } = scene
    world.start(follower)
    yield* catchUp(scene, follower)
    const hasSnapshot = world.disk(follower).generation > 0
    world.findings.expect(hasSnapshot, "run", () => `${follower} has needed no snapshot`)
  })
}
