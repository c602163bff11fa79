/**
 * The function with which the engine creates its Raft core.
 *
 * The function is always `Raft.make`, except in tests that observe a core or inject a bug. No setting, flag
 * or file can replace the function. Proof: `test/simulation/`.
 */
import * as Context from "effect/Context"
import type { Options } from "../../domain/raft/Options.ts"
import * as Raft from "../../domain/raft/Raft.ts"

export type MakeCore = (options: Options) => Raft.Raft

export const RaftCore: Context.Reference<MakeCore> = Context.Reference<MakeCore>(
  "sealog/RaftCore",
  { defaultValue: () => (options) => Raft.make(options) }
)
