/** In a terminal, Ctrl-C reaches the command of `sealog run` and `sealog lock` once, and ends a script. */
import { spawnSync } from "node:child_process"
import { beforeEach, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../support/ProcessSealog.ts"
import { servedNode } from "../support/ServedNode.ts"

beforeEach((context) => {
  const { status } = spawnSync("bash", ["-c", "python3 -V"])
  context.skip(status !== 0, "bash or python3 is not installed")
})

/** Runs its arguments in a terminal, and prints their output. Types Ctrl-C at a line that asks for it. */
const terminal = `
import os, pty, re, sys
pid, descriptor = pty.fork()
if pid == 0: os.execvp(sys.argv[1], sys.argv[1:])
try:
    for line in open(descriptor):
        if "type" in line: os.write(descriptor, bytes([3]))
        else: print(*re.findall("<.*>", line), end="")
except OSError: pass
os.wait()`

/** Prints each signal. After a second without a further signal, exits with 130. */
const counter = (start: string): ReadonlyArray<string> => [
  "python3",
  "-c",
  `
import os, select, signal
output, wakeup = os.pipe()
os.set_blocking(wakeup, False)
signal.set_wakeup_fd(wakeup)
for number in 2, 15: signal.signal(number, lambda *_: None)
${start}
seconds = 60
while select.select([output], [], [], seconds)[0]:
    print("<%s>" % signal.Signals(os.read(output, 1)[0]).name)
    seconds = 1
exit(130)`
]

const outputOf = Effect.fnUntraced(function* (
  start: string,
  command: ReadonlyArray<string>,
  redirection = ""
) {
  const at = ["--endpoint", (yield* servedNode).address]
  yield* Process.succeed("kv", "put", "app/A", "1", ...at)
  const { end } = yield* Process.start([...start.split(" "), ...at, "--", ...command], {
    wrapper: [
      "python3",
      "-c",
      terminal,
      "bash",
      "-c",
      `"$@" ${redirection}; echo "<next $?>"`,
      "bash"
    ]
  })
  return (yield* end).stdout
})

describe.each([
  ["run --prefix app/", "SIGINT"],
  ["lock job", "SIGTERM"]
])("sealog %s", (start, stopSignal) => {
  it.live.each([
    ["in a terminal", "", ""],
    ["with stdin from a file", "", "</dev/null"],
    ["in a process group of its own", "os.setpgid(0, 0);", ""]
  ] as const)(
    "delivers Ctrl-C exactly once to a child command %s, and stops the calling shell script",
    ([, setup, redirection]) =>
      Effect.map(outputOf(start, counter(`${setup}print("type")`), redirection), (output) =>
        expect(output).toBe("<SIGINT>")
      )
  )

  it.live(
    "stops its child command on `kill -INT` but, unlike on Ctrl-C, lets the calling shell script continue",
    () =>
      Effect.map(outputOf(start, counter("os.kill(os.getppid(), 2)")), (output) =>
        expect(output).toBe(`<${stopSignal}><next 130>`)
      )
  )
})

it.live("`sealog lock` stops a background job that ignores Ctrl-C", () => {
  const job = `(trap 'echo "<stopped>"; exit' TERM; echo type; while :; do sleep 0.1; done) & wait`
  return Effect.map(outputOf("lock job", ["sh", "-c", job]), (output) =>
    expect(output).toBe("<stopped>")
  )
})
