/** Small files are written whole, and their names survive a power loss. Only real system calls show this. */
import { readFileSync, realpathSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as StraceProcess from "../support/StraceProcess.ts"

it.live(
  "DurableFile.replace fails and keeps the old file if only a part of the new content can be written",
  () =>
    Effect.gen(function* () {
      const path = join(yield* Process.temporaryDirectory, "NODE-KEY")
      writeFileSync(path, "the old key")
      const program = `import("./src/layers/storage/DurableFile.ts")
      .then(({ replace }) => replace(process.argv[1], new Uint8Array(4096)))`
      // With a file size limit of one block, the first write is short and the second write fails.
      const line = ["-c", 'ulimit -f 1 && exec "$@"', "sh", process.execPath, "-e", program, path]
      const { stderr } = yield* Effect.promise(() => ProgramRun.run("sh", line))
      assert.include(stderr, "EFBIG")
      assert.strictEqual(readFileSync(path, "utf8"), "the old key")
    })
)

for (const command of ["secret", "kek"]) {
  StraceProcess.itTraced(
    `\`${command} generate\` fsyncs the file that it creates, and then that file's directory`,
    () =>
      Effect.gen(function* () {
        const directory = realpathSync(yield* Process.temporaryDirectory)
        const [path, output] = [join(directory, "new"), join(directory, "trace")]
        const launch = StraceProcess.launch({ output, calls: ["fsync", "fdatasync"] })
        const { end } = yield* Process.start([command, "generate", "--out", path], launch)
        assert.strictEqual((yield* end).code, 0)
        const synced = readFileSync(output, "utf8").matchAll(/sync\(\d+<(.*?)>/g)
        assert.deepStrictEqual(
          Array.from(synced, ([, name]) => name),
          [path, directory]
        )
      })
  )
}
