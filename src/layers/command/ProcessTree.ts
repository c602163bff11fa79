/**
 * All processes that a command has started, so that they end with it (`sealog lock`).
 *
 * A guard of its own, in a shell, knows them. It stops them when it is told to, and also when this process is
 * gone without a word: somebody else will have the lock soon. The command stays in the process group of its
 * caller, so that it can use the terminal.
 *
 * What must never happen: a signal to a process that has got the number of one that has ended. So each is
 * known by its start time too. Proof: `test/e2e/LockedCommand.test.ts`.
 */
import { spawn } from "node:child_process"
import { createInterface } from "node:readline"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"

/**
 * Reads lines: a signal for all that run, or `over`. Prints `ended` once none of those that had a signal
 * runs. Arguments: the process, and for how many seconds it may stop by itself if nobody is there to ask.
 */
const guard = `
processes() {
  if [ -r /proc/self/stat ]
  then cat /proc/[0-9]*/stat 2>/dev/null | awk '{ id = $1; sub(/^.*\\) /, ""); if ($1 != "Z") print id, $2, $20 }'
  else ps -A -o pid= -o ppid= -o stat= | awk '$3 !~ /^Z/ { print $1, $2, 0 }'
  fi
}
known=$(processes | awk -v id="$1" '$1 == id { print $1 ":" $3 }')
look() {
  known=$(processes | awk -v known="$known" '
    { parent[$1] = $2; start[$1] = $3 }
    END {
      count = split(known, before, " ")
      for (at = 1; at <= count; at++) was[before[at]] = 1
      for (id in parent) {
        for (one = id; one in parent; one = parent[one])
          if ((one ":" start[one]) in was) { printf "%s:%s ", id, start[id]; break }
      }
    }')
}
send() {
  look
  for one in $known; do kill -s "$1" "\${one%%:*}" 2>/dev/null; done
}
stopped() {
  while look; [ -n "$known" ]; do sleep 0.1; done
  echo ended
}
while read -r line; do
  case $line in
    over) exit 0 ;;
    *) send "$line"; stopped & ;;
  esac
done
send TERM
left=$2
while look; [ -n "$known" ] && [ "$left" -gt 0 ]; do sleep 1; left=$((left - 1)); done
send KILL
`

export interface ProcessTree {
  /** Sends it to all of them, and returns when none of them runs any more. */
  readonly stop: (signal: "SIGTERM" | "SIGKILL") => Effect.Effect<void>
}

/** Until the scope closes. `graceSeconds`: how long they have if this process is killed. */
export const guarded = (
  pid: number,
  graceSeconds: number
): Effect.Effect<ProcessTree, never, Scope.Scope> =>
  Effect.map(
    Effect.acquireRelease(
      Effect.sync(() => {
        // In a session of its own: what ends this process must not end it.
        const child = spawn("/bin/sh", ["-c", guard, "sh", `${pid}`, `${graceSeconds}`], {
          stdio: ["pipe", "pipe", "ignore"],
          detached: true
        })
        child.on("error", () => {})
        child.stdin.on("error", () => {})
        return { child, lines: createInterface(child.stdout) }
      }),
      ({ child }) => Effect.sync(() => child.stdin.end("over\n"))
    ),
    ({ child, lines }) => ({
      stop: (signal) =>
        Effect.callback((resume) => {
          const ended = () => resume(Effect.void)
          lines.once("line", ended).once("close", ended)
          child.stdin.write(`${signal.slice("SIG".length)}\n`)
          return Effect.sync(() => lines.off("line", ended).off("close", ended))
        })
    })
  )
