/**
 * Measures the age of an entry in leaders, which a node can do without a clock, right after its start.
 *
 * Proof: `test/domain/replication/log/RecentTerms.test.ts`.
 */
import type { LogIndex } from "../../Ids.ts"
import { countOf } from "../../storage/SortedMap.ts"
import type { LogReader } from "../raft/LogReader.ts"
import * as Position from "../raft/Position.ts"

type Log = Pick<LogReader, "firstIndex" | "lastIndex" | "term">

/**
 * Returns the last index before the entries of the log's newest `termCount` terms, or 0 if the log does not
 * reach back that far. It counts only terms that have an entry, because the numbers of terms can jump.
 */
export function indexBefore(log: Log, termCount: number): LogIndex {
  const compacted = Position.before(log.firstIndex())
  let index = log.lastIndex()
  for (let count = 0; count < termCount; count++) {
    const term = log.term(index)
    if (log.term(compacted) === term) return Position.noIndex
    const isEarlier = (at: number) => log.term(Position.plus(compacted, at)) !== term
    index = Position.plus(compacted, countOf(index - compacted, isEarlier) - 1)
  }
  return index
}
