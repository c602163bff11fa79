/** Plants bugs in a node's log store or state store. */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as NodeMemory from "../../src/layers/node/NodeMemory.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"
import { StateStore } from "../../src/services/storage/StateStore.ts"
import * as Planted from "./Planted.ts"

type LogStore = RaftLogStore["Service"]

export const inLog = (change: (store: LogStore) => Partial<LogStore>): Planted.Planted => ({
  ...Planted.none,
  stores: (options) => {
    const stores = NodeMemory.stores(options)
    const changed = Layer.effect(
      RaftLogStore,
      Effect.map(RaftLogStore, (store) => ({ ...store, ...change(store) }))
    )
    return Layer.provideMerge(changed, stores)
  }
})

export const inState = (
  change: (store: StateStore["Service"]) => Partial<StateStore["Service"]>
): Planted.Planted => ({
  ...Planted.none,
  stores: (options) => {
    const stores = NodeMemory.stores(options)
    const changed = Layer.effect(
      StateStore,
      Effect.map(StateStore, (store) => ({ ...store, ...change(store) }))
    )
    return Layer.provideMerge(changed, stores)
  }
})
