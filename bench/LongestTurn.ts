/** Measures the longest turn of the event loop. During a turn, the process can answer nothing else. */

const cpuMillisOf = ({ system, user }: NodeJS.CpuUsage): number => (system + user) / 1_000

export interface Measured {
  readonly millis: number
  readonly longestTurnMillis: number
  /** The most CPU time that the thread used in one turn. Other load on the machine does not inflate it. */
  readonly longestTurnCpuMillis: number
}

/** Calls `run`, and returns its duration and the longest turn during it. */
export async function measured(run: () => Promise<unknown>): Promise<Measured> {
  let [longestTurnMillis, longestTurnCpuMillis] = [0, 0]
  const startedAt = performance.now()
  let turnAt = startedAt
  let cpu = process.threadCpuUsage()
  const recordTurn = () => {
    const now = performance.now()
    longestTurnMillis = Math.max(longestTurnMillis, now - turnAt)
    longestTurnCpuMillis = Math.max(longestTurnCpuMillis, cpuMillisOf(process.threadCpuUsage(cpu)))
    turnAt = now
    cpu = process.threadCpuUsage()
  }
  const timer = setInterval(recordTurn, 1)
  await run()
  clearInterval(timer)
  recordTurn()
  return { millis: turnAt - startedAt, longestTurnMillis, longestTurnCpuMillis }
}
