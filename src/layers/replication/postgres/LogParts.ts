/**
 * The engine and compaction layers for a log that is in a database, or may move into one (SPEC §25).
 *
 * Proof: `test/layers/node/SharedCompaction.test.ts`.
 */
import * as Compaction from "./Compaction.ts"
import * as Engine from "./Engine.ts"

export const of = (options: Compaction.Options) => ({
  engine: Engine.layer,
  compaction: Compaction.layer(options)
})
