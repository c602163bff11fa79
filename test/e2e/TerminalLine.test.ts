/** No command uses a line that a real terminal has cut. */
import { spawnSync } from "node:child_process"
import { beforeEach, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Process from "../support/ProcessSealog.ts"
import { servedNode } from "../support/ServedNode.ts"

beforeEach((context) => {
  context.skip(process.platform !== "linux", "only the terminal of Linux cuts a line in silence")
  context.skip(spawnSync("python3", ["-V"]).status !== 0, "python3 is not installed")
})

/**
 * Runs its arguments with a terminal as stdin, and pastes its own stdin there. Then prints what the command
 * has left unread, which a shell would run.
 */
const terminal = `
import fcntl, os, pty, subprocess, sys, termios, threading
keyboard, device = pty.openpty()
modes = termios.tcgetattr(device)
modes[3] &= ~termios.ECHO
termios.tcsetattr(device, termios.TCSANOW, modes)
own = lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0)
command = subprocess.Popen(sys.argv[1:], stdin=device, start_new_session=True, preexec_fn=own)
def paste(text):
    while text: text = text[os.write(keyboard, text):]
threading.Thread(target=paste, args=[sys.stdin.buffer.read()], daemon=True).start()
code = command.wait()
os.set_blocking(device, False)
try: print("unread:", os.read(device, 100))
except BlockingIOError: pass
sys.exit(code)`

const controlD = "\u0004"

const paste = (line: string, address: string, text: string) =>
  Effect.flatMap(
    Process.start([...line.split(" "), "--endpoint", address], {
      wrapper: ["python3", "-c", terminal],
      input: text + controlD
    }),
    ({ end }) => end
  )

const long = "x".repeat(6_000)

it.live.each([
  ["kv put k -", `first\n${long}\n${"more\n".repeat(20_000)}`],
  ["kv put k --file -", `${"é".repeat(3_000)}${controlD}`],
  ["kv put k --file /dev/tty", `${long}\n`],
  ["kv put k --file /dev/fd/0", `${long}\n`],
  ["kv import --format env", `A=1\nB=${long}\nC=3\n`],
  ["kv import --format csv", `key,value\nk,${long}\n`],
  ["kv txn", `{"then":[{"put":{"key":"k","value":"${long}\n"}}]}\n`],
  ["kv put k v --config /dev/stdin", `SEALOG_KEK_COMMAND=${long}\n`]
] as const)(
  "`%s` refuses a cut line, stores nothing, and leaves no input to the shell",
  ([line, text]) =>
    Effect.gen(function* () {
      const { address } = yield* servedNode
      expect(yield* paste(line, address, text)).toMatchObject({
        code: 1,
        stdout: "",
        stderr: expect.stringContaining("it is a terminal, which cuts a line after 4095 bytes")
      })
      expect(yield* Process.succeed("kv", "range", "--endpoint", address)).toBe("")
    })
)

it.live("`kv put` stores many lines of 4,094 bytes from a terminal, and any line from a pipe", () =>
  Effect.gen(function* () {
    const { address } = yield* servedNode
    const get = Process.succeed("kv", "get", "k", "--raw", "--endpoint", address)
    const text = `${"x".repeat(4_094)}\n`.repeat(40)
    expect(yield* paste("kv put k -", address, text)).toMatchObject({ code: 0, stderr: "" })
    expect(yield* get).toBe(text)
    yield* Process.sealogReading(long, "kv", "put", "k", "-", "--endpoint", address)
    expect(yield* get).toBe(long)
  })
)
