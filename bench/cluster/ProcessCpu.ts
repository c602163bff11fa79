/** The CPU time of other processes, as Linux counts it. */
import { readFileSync } from "node:fs"

/** A clock tick in `/proc` is 10 ms on every Linux that Node runs on. */
const microsPerTick = 10_000

/** Returns the total CPU time of all threads of these processes since they started. */
export const microsOf = (pids: ReadonlyArray<number>): number =>
  pids.reduce((sum, pid) => {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8")
    // The command name in parentheses may contain any character, including spaces and parentheses.
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ")
    return sum + microsPerTick * (Number(fields[11]) + Number(fields[12]))
  }, 0)
