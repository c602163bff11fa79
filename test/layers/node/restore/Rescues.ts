/** Data directories to damage, and `sealog recover` on them. */
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { pagesInUse } from "../../../damage-rounds/FileDamage.ts"
import { fileOf, keyCount, prepare } from "../../../damage-rounds/SingleRounds.ts"
import { copied } from "../../../support/CopiedDirectory.ts"
import * as Process from "../../../support/ProcessSealog.ts"

/** Call this once in a test file. Its tests share the prepared directories. */
export function makeRescues() {
  const folder = fs.mkdtempSync(join(tmpdir(), "sealog-rescue-"))
  afterAll(() => fs.rmSync(folder, { recursive: true }))

  const setUp = Effect.fnUntraced(function* (isEncrypted: boolean, isKilled = false) {
    const directory = join(yield* Process.temporaryDirectory, "n1")
    copied(yield* prepare(folder, { isEncrypted, isKilled }), directory)
    return { directory, log: fileOf(directory, "log"), state: fileOf(directory, "state") }
  })

  const recover = (directory: string, flags = ["--skip-damaged"]) =>
    Effect.map(
      Process.sealog(
        ...["recover", "--json", "--data-dir", directory, "--into", `${directory}-new`],
        ...["--kek-file", join(folder, "kek"), ...flags]
      ),
      ({ code, stderr, stdout }) => ({ code, stderr, ...JSON.parse(stdout) })
    )

  return { folder, recover, setUp }
}

export const whole = { code: 0, keyCount, lostCount: 0, lost: [], lostRecords: [] }

export const leavesOf = (state: string) =>
  pagesInUse(fs.readFileSync(state), 8192).filter(({ what }) => what === "leaf of kv")

/** A leaf's header is followed by two bytes for each of its rows. */
export const rowCountOf = (leaves: ReturnType<typeof leavesOf>, places: ReadonlyArray<number>) =>
  places.reduce((sum, place) => sum + (leaves.at(place)!.gap[0] - 24) / 2, 0)
