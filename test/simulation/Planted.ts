/** The hooks through which a test replaces parts of a simulated node. */
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import type { Options } from "../../src/domain/replication/raft/Options.ts"
import type { PlantedBug } from "../../src/domain/replication/raft/PlantedBug.ts"
import type { Raft } from "../../src/domain/replication/raft/Raft.ts"
import * as NodeMemory from "../../src/layers/node/NodeMemory.ts"
import type { NodeSettings } from "../../src/services/node/NodeConfig.ts"
import type { KvStore } from "../../src/services/store/KvStore.ts"
import type { Swap } from "../support/SwappedLayers.ts"
import type { TestClusterOptions } from "../support/TestCluster.ts"
import type { Program } from "./Program.ts"

export interface CoreParts {
  readonly options: Options
  readonly make: (bug?: PlantedBug) => Raft
  /** Sends a message directly, bypassing the engine. */
  readonly send: (message: Message) => void
}

export interface Planted {
  readonly makeCore: (parts: CoreParts) => Raft
  readonly stores: typeof NodeMemory.stores
  /** Overrides the default settings of the simulated nodes. */
  readonly settings?: Partial<NodeSettings>
  /** Replaces services of the named node. */
  readonly swaps: (name: string) => ReadonlyArray<Swap>
  /** Replaces the front and the handlers of `SimulatedRpc`. */
  readonly above?: TestClusterOptions["above"]
  /** Wraps the whole run, and undoes its changes afterwards. */
  readonly during: <A>(run: () => A) => A
  /** A second bug that is planted with this one. Alone, it must violate nothing with the same seed. */
  readonly besides?: Planted
  /** This bug without `besides`. */
  readonly alone?: Planted
  /** The name of a node that this bug may legitimately halt. */
  readonly mayHalt?: string
  /** Narrows a seed's program to what the bug needs. A correct cluster still passes the narrowed program. */
  readonly program?: (drawn: Program) => Program
  /** Serves reads from the local applied state. */
  readonly isStale: boolean
  /** Changes the answers that a program's locks get from the store. */
  readonly lockStore?: (store: KvStore["Service"]) => KvStore["Service"]
  /** Gives damaged records a valid checksum. */
  readonly isDamageUnseen: boolean
  /** Loses the last log write in a crash. */
  readonly isUnsynced: boolean
}

export interface Bug extends Planted {
  /** A program that reveals the bug under many schedules. The search starts with it. */
  readonly seed: number
}

export const none: Planted = {
  makeCore: ({ make }) => make(),
  stores: NodeMemory.stores,
  swaps: () => [],
  during: (run) => run(),
  isStale: false,
  isDamageUnseen: false,
  isUnsynced: false
}
