/**
 * The function with which the engine creates its Raft core.
 *
 * Tests replace the function to observe a core or to inject a bug. In production it is always `Raft.make`: no
 * setting, flag or file can change it.
 * Proof: `test/layers/replication/engine/RoundInputs.test.ts`, `test/simulation/`.
 */
import * as Context from "effect/Context"
import type { Options } from "../../domain/replication/raft/Options.ts"
import * as Raft from "../../domain/replication/raft/Raft.ts"

export type MakeCore = (options: Options) => Raft.Raft

export const RaftCore: Context.Reference<MakeCore> = Context.Reference<MakeCore>(
  "sealog/RaftCore",
  { defaultValue: () => (options) => Raft.make(options) }
)
