/** `recover --skip-damaged` saves the keys around zeroed pages, from a complete state (SPEC §26). */
import * as fs from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Node from "../../../../src/layers/node/Node.ts"
import { StateStore } from "../../../../src/services/storage/StateStore.ts"
import { zero } from "../../../damage-rounds/FileDamage.ts"
import { keyCount } from "../../../damage-rounds/SingleRounds.ts"
import { copied } from "../../../support/CopiedDirectory.ts"
import { leavesOf, makeRescues, rowCountOf, whole } from "./Rescues.ts"

const { recover, setUp } = makeRescues()

describe.each([false, true])("with a damaged state file (encrypted: %s)", (isEncrypted) => {
  it.live(
    "`recover --skip-damaged` rescues the keys outside the zeroed LMDB pages, and counts the lost keys",
    () =>
      Effect.gen(function* () {
        const { directory, state } = yield* setUp(isEncrypted)
        zero(state, "leaf of kv", 0, 5, -2)
        expect((yield* recover(directory, [])).message).toContain("pass --skip-damaged")
        const result = yield* recover(directory)
        expect(result.keyCount + result.lostCount).toBe(keyCount)
        // A page holds at most 50 of these rows.
        expect(result.lostCount).toBeLessThanOrEqual(3 * 50)
        expect(result.lost).toHaveLength(isEncrypted ? result.lostCount : 3)
      })
  )

  it.live("`recover --skip-damaged` rescues each sound LMDB page between two zeroed ones", () =>
    Effect.gen(function* () {
      const { directory, state } = yield* setUp(isEncrypted)
      const leaves = leavesOf(state)
      const places = [...leaves.keys()].filter((place) => place % 2 === 0)
      zero(state, "leaf of kv", ...places)
      expect((yield* recover(directory)).lostCount).toBe(rowCountOf(leaves, places))
    })
  )
})

it.live(
  "if the log is lost, recover never uses a generation of the state that was only partly written",
  () =>
    Effect.gen(function* () {
      const { directory } = yield* setUp(false)
      const [both, onlyStaged] = [`${directory}-both`, `${directory}-staged`]
      const current = yield* Effect.gen(function* () {
        const { generation } = yield* (yield* StateStore).stage
        for (const image of [both, onlyStaged])
          copied(join(directory, "state"), join(image, "state"))
        return generation - 1
      }).pipe(Effect.scoped, Effect.provide(Node.storesOffline({ directory })))
      fs.rmSync(join(onlyStaged, "state", `${current}`), { recursive: true })
      expect(yield* recover(both)).toMatchObject({ ...whole, lostRecords: ["log"] })
      expect((yield* recover(onlyStaged)).message).toContain("no complete state")
    })
)
