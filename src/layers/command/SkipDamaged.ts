/**
 * The flag `--skip-damaged`, and the report of what a command has left out (SPEC §26).
 *
 * Proof: `test/layers/node/restore/SkipDamaged.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { LeaseId } from "../../domain/Ids.ts"
import type { LostKeys } from "../../domain/store/kv/LostKeys.ts"
import * as Flags from "./Flags.ts"
import * as Output from "./Output.ts"

export const flag = Flags.plainToggle(
  "skip-damaged",
  "Leave out damaged keys instead of failing, and list them on stderr"
)

interface Losses {
  readonly lost?: ReadonlyArray<LostKeys>
  readonly damagedLeases?: ReadonlyArray<LeaseId>
  readonly lostCount?: number
  readonly lostRecords?: ReadonlyArray<keyof typeof recordTexts>
}

const recordTexts = {
  log: "the log. The keys come from the state alone, so the latest writes may be missing",
  members: "the records of the members and of the clients' access. Create new access files",
  sidecar:
    "the progress of a rewrite or purge, the dates of the data keys, and the setting of the history. Repeat an unfinished rewrite or purge"
} as const

/** Prints one line on stderr for each loss. Returns the fields for the command's JSON. */
export const report = Effect.fnUntraced(function* ({
  damagedLeases,
  lost,
  lostCount,
  lostRecords
}: Losses) {
  for (const keys of lost ?? []) yield* Output.complain(`lost: ${textOf(keys)}`)
  if (lostCount) yield* Output.complain(`lost: ${lostCount} of the keys in all`)
  for (const name of lostRecords ?? []) yield* Output.complain(`lost: ${recordTexts[name]}`)
  for (const leaseId of damagedLeases ?? []) {
    yield* Output.complain(
      `lost: the time to live of lease ${leaseId}. The lease now has the longest time; revoke it if its holder is gone`
    )
  }
  return {
    ...(lost && { lost: lost.map(jsonOf) }),
    ...(damagedLeases && { damagedLeases }),
    ...(lostRecords && { lostCount, lostRecords })
  }
})

function textOf({ after, before, key }: LostKeys): string {
  if (key !== undefined) return `the key ${Output.printable(key)}`
  const bounds = [
    after && `after ${Output.printable(after)}`,
    before && `before ${Output.printable(before)}`
  ]
  return `keys of unknown name ${bounds.filter(Boolean).join(" and ") || "anywhere in the store"}`
}

const jsonOf = ({ after, before, key }: LostKeys): object => ({
  ...(key && Output.inBothForms("key", key)),
  ...(after && Output.inBothForms("after", after)),
  ...(before && Output.inBothForms("before", before))
})
