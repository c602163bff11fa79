/**
 * Finds and signals a command's process and its descendants. On Linux, this needs no other program.
 *
 * A process belongs to the command if its parent does. On Linux, it also belongs if it has inherited a random
 * token in its environment, which identifies a process whose parent has exited. Process ids can be reused, so
 * a process is remembered together with its start time.
 * Proof: `test/layers/command/Descendants.test.ts`, `test/e2e/LockedCommand.test.ts`.
 */

/** What is known about the processes of one command. It can be sent to another process as JSON. */
export interface Family {
  readonly token: string
  /** The start time of `sealog`, in the kernel's ticks. An older process cannot have the token. */
  readonly since: number
  /** The start time of each process, by its id. */
  readonly starts: Readonly<Record<number, number>>
}

export interface Descendants {
  /** Returns 0 if the system does not report the time. */
  readonly startOf: (pid: number) => number
  /** Returns the family with the processes that are running now. */
  readonly search: (family: Family) => Family
  readonly signal: (family: Family, signal: NodeJS.Signals) => void
}

interface Row {
  readonly pid: number
  readonly parent: number
  readonly start: number
  readonly state: string
}

/** The guard of `ProcessTree` runs the text of this function, so it must use nothing else in this module. */
export function make(): Descendants {
  const fs = process.getBuiltinModule("node:fs")
  const { execFileSync } = process.getBuiltinModule("node:child_process")
  // A process can exit at any moment, or belong to another user.
  const attempt = <A>(call: () => A): A | undefined => {
    try {
      return call()
    } catch {
      return undefined
    }
  }
  const read = (pid: number, name: string) =>
    attempt(() => fs.readFileSync(`/proc/${pid}/${name}`, "latin1")) ?? ""
  const rowOf = (pid: number): Row => {
    const stat = read(pid, "stat")
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ")
    // The state is that of the first thread, which can end while other threads keep running.
    const threadCount = Number(fields[17])
    const state = threadCount > 1 ? "R" : fields[0]!
    return { pid, parent: Number(fields[1]), start: Number(fields[19] ?? 0), state }
  }
  /** A thread that has ended shows no environment, so this reads the first thread that does. */
  const environmentOf = (pid: number): string =>
    read(pid, "environ") ||
    (attempt(() => fs.readdirSync(`/proc/${pid}/task`)) ?? []).reduce(
      (environment, thread) => environment || read(pid, `task/${thread}/environ`),
      ""
    )
  const fromProc = () => fs.readdirSync("/proc").map(Number).filter(Boolean).map(rowOf)
  const fromPs = () =>
    execFileSync("ps", ["-A", "-o", "pid=", "-o", "ppid=", "-o", "stat="], { stdio: "pipe" })
      .toString()
      .split("\n")
      .map((line): Row => {
        const [pid, parent, state = ""] = line.trim().split(/ +/)
        return { pid: Number(pid), parent: Number(parent), start: 0, state }
      })
  const fromSignals = ({ starts }: Family) =>
    Object.keys(starts)
      .map((pid): Row => ({ pid: Number(pid), parent: 0, start: 0, state: "R" }))
      .filter(({ pid }) => attempt(() => process.kill(pid, 0)))
  const rowsOf = (family: Family): ReadonlyArray<Row> => {
    const self = attempt(() => fs.readlinkSync("/proc/self"))
    // The `/proc` of another PID namespace has other ids, and `ps` would print those too.
    if (self !== undefined && self !== `${process.pid}`) return fromSignals(family)
    return attempt(self === undefined ? fromPs : fromProc) ?? fromSignals(family)
  }
  return {
    startOf: (pid) => rowOf(pid).start,
    search: (family) => {
      const rows = rowsOf(family).filter(({ state }) => /^[^ZX]/.test(state))
      const isKnown = ({ pid, start }: Row) =>
        pid in family.starts && (start === 0 || start === family.starts[pid])
      const hasToken = ({ pid, start }: Row) =>
        start > 0 && start >= family.since && environmentOf(pid).includes(family.token)
      const members = new Set(rows.filter((row) => isKnown(row) || hasToken(row)))
      const children = Map.groupBy(rows, ({ parent }) => parent)
      for (const { pid } of members) for (const child of children.get(pid) ?? []) members.add(child)
      const starts = [...members].map(({ pid, start }) => [pid, start || (family.starts[pid] ?? 0)])
      return { ...family, starts: Object.fromEntries(starts) }
    },
    signal: ({ starts }, signal) => {
      for (const pid of Object.keys(starts)) attempt(() => process.kill(Number(pid), signal))
    }
  }
}
