/** One round of slow disks: which disks fail, how they fail, and what the cluster owes its clients then. */
import { defaults } from "../../../src/layers/node/NodeConfigLive.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import { fastSyncMillis, syncsPerCommit } from "./MeteredDisk.ts"

const victimKinds = ["follower", "leader", "all", "alone"] as const
const taskKinds = ["serve", "election", "encryption", "compaction", "catchUp"] as const

export interface Round {
  /** Whose disks fail. `alone` is a cluster of one node. */
  readonly victims: (typeof victimKinds)[number]
  /** What must end in spite of the fault. Clients are served during every task. */
  readonly task: (typeof taskKinds)[number]
  /** Slow disks stay slow until the task has ended. */
  readonly fault: { readonly syncMillis: number } | { readonly hangMillis: number }
}

const faults: ReadonlyArray<Round["fault"]> = [
  ...[100, 250, 600, 1_000, 2_000].map((syncMillis) => ({ syncMillis })),
  ...[3_000, 15_000, 60_000].map((hangMillis) => ({ hangMillis }))
]

const pairs = taskKinds
  .flatMap((task) => victimKinds.map((victims) => ({ victims, task })))
  .filter(({ task, victims }) => victims !== "alone" || task !== "catchUp")

/** Consecutive seeds take the pairs of victims and task in turn. */
export const drawn = (seed: number): Round => ({
  ...pairs[seed % pairs.length]!,
  fault: faults[seededNumbers(seed ^ 0xd15c).below(faults.length)]!
})

export const syncMillisOf = ({ fault }: Round): number =>
  "syncMillis" in fault ? fault.syncMillis : fastSyncMillis

export const hangMillisOf = ({ fault }: Round): number =>
  "hangMillis" in fault ? fault.hangMillis : 0

export const commitMillisOf = (round: Round): number => syncsPerCommit * syncMillisOf(round)

/** An election begins with a killed leader, and a catch-up with a follower that is down. */
export const hasFastMajority = ({ task, victims }: Round): boolean =>
  (victims === "follower" && task !== "election") || (victims === "leader" && task !== "catchUp")

/** Followers rightly replace a leader that waits for its disk for long, unless their disks are as slow. */
export function keepsLeader(round: Round): boolean {
  const { task, victims } = round
  if (task === "election") return false
  // A scrub can hand the leadership to the follower.
  const mayLead = victims !== "follower" || task === "encryption" || task === "compaction"
  if (!mayLead || victims === "alone") return true
  if (hangMillisOf(round) > 0) return false
  return (
    victims === "all" || commitMillisOf(round) <= (defaults.electionTicks * defaults.tickMillis) / 2
  )
}
