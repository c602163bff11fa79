/**
 * A founding is one commit and one append (SPEC §3). So no log ever holds the members of a sealed founding
 * without its marker, and a power loss after any write leaves all of the founding or none of it.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import { describe, expect, it } from "vitest"
import * as Raft from "../../src/domain/replication/raft/Raft.ts"
import * as NodeMemory from "../../src/layers/node/NodeMemory.ts"
import { BeginsSealed } from "../../src/services/node/BeginsSealed.ts"
import { type MakeCore, RaftCore } from "../../src/services/replication/RaftCore.ts"
import { LocalStore } from "../../src/services/storage/LocalStore.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { TestCluster } from "../support/TestCluster.ts"
import { settings } from "./ClusterCalls.ts"
import { Sim } from "./Sim.ts"
import { type DiskWatch, SimulatedDisk } from "./SimulatedDisk.ts"

const founders = ["n1", "n2", "n3"]

interface Bug {
  readonly stores?: typeof NodeMemory.stores
  readonly makeCore?: MakeCore
}

/** Founds a sealed cluster. Returns the nodes whose log held only a part of the founding after some write. */
function partlyFounded({ makeCore = Raft.make, stores = NodeMemory.stores }: Bug) {
  const sizes: Array<readonly [name: string, entryCount: number]> = []
  const watch: DiskWatch = {
    logGiven: () => {},
    logChanged: ({ entries, name }) => void sizes.push([name, entries.size]),
    stateChanges: () => {},
    stateReplaced: () => {}
  }
  const makeDisk = (name: string) => new SimulatedDisk(name, watch)
  const cluster = new TestCluster({ founders, settings, stores, makeDisk })
  cluster.network.fate = () => [2]
  const cutoverIndexOf = (name: string) => cluster.applier(name).sidecar.raftEnvelopeCutoverIndex
  const exit = new Sim(1).run(
    Effect.gen(function* () {
      yield* cluster.startAll()
      while (founders.some((name) => cutoverIndexOf(name) === 0)) yield* Effect.sleep(10)
      const markerIndex = cutoverIndexOf("n1")
      for (const name of founders) yield* cluster.stop(name)
      return markerIndex
    }).pipe(
      Effect.timeout(20_000),
      Effect.provideService(BeginsSealed, true),
      Effect.provideService(RaftCore, makeCore)
    )
  )
  if (Exit.isFailure(exit)) throw new Error(String(exit.cause))
  const partial = sizes.filter(([, entryCount]) => entryCount > 0 && entryCount < exit.value)
  return [...new Set(partial.map(([name]) => name))].sort()
}

/** The founder writes the members in one commit, and the rest in the next. */
const twoCommits: typeof NodeMemory.stores = (options) => {
  const split = Effect.gen(function* () {
    const local = yield* LocalStore
    const log = yield* RaftLogStore
    return LocalStore.of({
      ...local,
      found: (record, entries) => {
        const { index, term } = entries.at(-1)!
        const hardState = { term, vote: undefined, commit: index }
        return Effect.andThen(
          local.found(record, entries.slice(0, founders.length)),
          Effect.suspend(() => log.persist({ entries: entries.slice(founders.length), hardState }))
        )
      }
    })
  })
  return Layer.provideMerge(Layer.effect(LocalStore, split), NodeMemory.stores(options))
}

/** An append holds the members of the founding, but not all of its entries. */
const smallAppends: MakeCore = (options) => Raft.make({ ...options, messageBytesMax: 400 })

describe("the founding of a cluster that is encrypted from the start", () => {
  it("never leaves a node's log with only some of the founding entries", () => {
    expect(partlyFounded({})).toEqual([])
  })

  it("is caught with only some founding entries in the founder's log if a planted bug writes them in two disk commits", () => {
    expect(partlyFounded({ stores: twoCommits })).toEqual(["n1"])
  })

  it("is caught with only some founding entries in the followers' logs if a planted bug sends them in two appends", () => {
    expect(partlyFounded({ makeCore: smallAppends })).toEqual(["n2", "n3"])
  })
})
