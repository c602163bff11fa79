/** A terminal changes binary data, so no command passes a binary file through one. */
import { Readable, Writable } from "node:stream"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stdio from "effect/Stdio"
import * as Stream from "effect/Stream"
import * as CommandLine from "../../../src/layers/command/CommandLine.ts"
import { CommandProcess } from "../../../src/layers/command/Process.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { servedNode } from "../../support/ServedNode.ts"

/** Runs a command as `docker exec -it` does: stdout and stderr are one terminal, with CRLF line ends. */
const atTerminal = Effect.fnUntraced(function* (line: string, input: Uint8Array = Buffer.of()) {
  let shown = ""
  const write = (piece: Buffer, _encoding: unknown, done: () => void) => {
    shown += piece.toString().replaceAll("\n", "\r\n")
    done()
  }
  const terminal = Object.assign(new Writable({ write }), { isTTY: true })
  const stdio = Stdio.layerTest({
    stdin: Stream.make(input),
    stdinIsTerminal: Effect.succeed(true)
  })
  const exit = yield* CommandLine.run.pipe(
    Effect.provide(Layer.merge(NodeServices.layer, stdio)),
    Effect.provideService(CommandProcess, {
      argv: [process.execPath, "sealog", ...line.split(" ")],
      env: {},
      stdin: Readable.from([]),
      stdout: terminal,
      stderr: terminal
    }),
    Effect.exit
  )
  return { isDone: exit._tag === "Success", shown }
})

const refusal = {
  isDone: false,
  shown: expect.stringMatching(/^sealog: .*terminal.*drop -t.*\r\n$/)
}

it.live(
  "the snapshot commands refuse to write a snapshot file to a terminal, or to read it from a terminal",
  () =>
    Effect.gen(function* () {
      const at = `--endpoint ${(yield* servedNode).address}`
      for (const line of [
        `snapshot save --out - ${at}`,
        "snapshot inspect -",
        "snapshot verify /dev/stdin",
        "snapshot restore - --name n1 --data-dir /proc/no-such"
      ]) {
        expect(yield* atTerminal(line), line).toEqual(refusal)
      }
    })
)

it.live("`snapshot rewrap` refuses `--out -`, because it cannot write to stdout", () =>
  Effect.gen(function* () {
    const { isDone, shown } = yield* atTerminal("snapshot rewrap old --kek-file kek --out -")
    expect([isDone, shown]).toEqual([false, expect.stringContaining("cannot write to stdout")])
  })
)

it.live(
  "`kv put` accepts text but refuses binary data from a terminal, and `kv get --out -` prints text to a terminal",
  () =>
    Effect.gen(function* () {
      const at = `--endpoint ${(yield* servedNode).address}`
      expect((yield* atTerminal(`kv put k - ${at}`, Buffer.from("typed é"))).isDone).toBe(true)
      expect(yield* atTerminal(`kv put k --file - ${at}`, Buffer.of(0xff, 0x0a))).toEqual(refusal)
      expect(yield* atTerminal(`kv get k --out - ${at}`)).toEqual({
        isDone: true,
        shown: "typed é"
      })
    })
)

it.live(
  "the output of `kv export` can still be imported after it has passed through a terminal",
  () =>
    Effect.gen(function* () {
      const at = ["--endpoint", (yield* servedNode).address]
      yield* CommandInProcess.run(["kv", "put", "k", "two\nlines", ...at])
      const { shown: input } = yield* atTerminal(`kv export ${at.join(" ")}`)
      const { stdout } = yield* CommandInProcess.run(["kv", "import", ...at], { input })
      expect(stdout).toMatch(/^imported 1 pair,/)
    })
)
