/** SPEC §9: a member catches up whenever its link is faster than the writes. */
import { describe, expect, it } from "vitest"
import { linkBytesPerMilliMin, mebibyte } from "../../../src/domain/Limits.ts"
import { Progress } from "../../../src/domain/replication/raft/Progress.ts"
import * as Raft from "../../../src/domain/replication/raft/Raft.ts"
import * as Planted from "../Planted.ts"
import { patched } from "../PlantedServices.ts"
import { type Round, simulate } from "./NarrowLink.ts"

const round: Round = {
  bytesPerMilli: 2 * linkBytesPerMilliMin,
  delayMillis: 200,
  backlogBytes: mebibyte,
  valueBytes: 8_000,
  writeShare: 0.3,
  readPauseMillis: 5,
  absence: "cut"
}

describe("a member that returns over a narrow link, beside busy readers", () => {
  it.for(["crash", "cut"] as const)(
    "catches up after a %s, and receives each entry about once",
    (absence) => {
      expect(simulate(1, { ...round, absence })).toBeUndefined()
    }
  )

  it("is reported as falling behind while the writes outrun the link, and catches up once they stop", () => {
    const outrun = { bytesPerMilli: linkBytesPerMilliMin, writeShare: 1.3, readPauseMillis: 100 }
    expect(simulate(1, { ...round, ...outrun })).toBeUndefined()
  })
})

const outgrowsQueue: Planted.Planted = {
  ...Planted.none,
  makeCore: ({ options }) =>
    Raft.make({ ...options, inflightBytesMax: 4 * options.inflightBytesMax })
}

const repeatsProbes = patched<() => boolean>(
  Progress,
  "canSendEntries",
  (original) =>
    function (this: Progress) {
      return this.flow._tag === "Probe" || original.call(this)
    }
)

it.for([
  ["keeps more in flight than the send queue holds", outgrowsQueue],
  ["repeats the entries of a probe", repeatsProbes]
] as const)("the simulator reports a planted bug that %s", ([, bug]) => {
  expect(simulate(1, round, bug)).toMatch(/^(catchUp|repeated): /)
})
