/** A slow or hung disk makes the cluster slow and nothing worse, and every check of that can fail. */
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { Raft } from "../../../src/domain/replication/raft/Raft.ts"
import { DataDirectoryFailure } from "../../../src/domain/storage/Errors.ts"
import { NodeStatus, unreadyOf } from "../../../src/services/node/NodeStatus.ts"
import * as ClientChoice from "../../../src/services/server/ClientChoice.ts"
import { StateStore } from "../../../src/services/storage/StateStore.ts"
import { KvStore } from "../../../src/services/store/KvStore.ts"
import { Leases } from "../../../src/services/store/Leases.ts"
import { seen, swap } from "../../support/SwappedLayers.ts"
import * as Planted from "../Planted.ts"
import { patched, swapped } from "../PlantedServices.ts"
import { Sim } from "../Sim.ts"
import type { Round } from "./Round.ts"
import { simulate } from "./SlowDisks.ts"

const hang = { hangMillis: 15_000 }

const rounds = {
  "a follower's disk hangs": { victims: "follower", task: "serve", fault: hang },
  "the leader's disk hangs": { victims: "leader", task: "serve", fault: { hangMillis: 60_000 } },
  "the leader's disk is slow": { victims: "leader", task: "serve", fault: { syncMillis: 250 } },
  "all disks hang": { victims: "all", task: "serve", fault: hang },
  "a single node's disk hangs": { victims: "alone", task: "compaction", fault: hang },
  "all disks are slow": { victims: "all", task: "serve", fault: { syncMillis: 1_000 } },
  "slow disks lose their leader": { victims: "all", task: "election", fault: { syncMillis: 600 } },
  "a slow follower is encrypted": {
    victims: "follower",
    task: "encryption",
    fault: { syncMillis: 250 }
  },
  "slow disks are compacted": {
    victims: "all",
    task: "compaction",
    fault: { syncMillis: 600 }
  },
  "a slow follower returns": { victims: "follower", task: "catchUp", fault: { syncMillis: 1_000 } }
} satisfies { readonly [name: string]: Round }

it.for(Object.entries(rounds))("the cluster keeps its guarantees while %s", ([, round]) => {
  expect(simulate(1, round)).toBeUndefined()
})

it("a holder keeps its lock while a slow leader needs seconds to confirm each renewal", () => {
  // With this seed, the followers keep the leader, and a renewal still waits half a TTL after the last.
  const round: Round = { victims: "leader", task: "serve", fault: { syncMillis: 600 } }
  expect(simulate(19, round)).toBeUndefined()
})

it("a seed repeats its run", () => {
  const runs = vi.spyOn(Sim.prototype, "runUnlessHalted")
  for (const seed of [1, 1, 2]) simulate(seed, rounds["a single node's disk hangs"])
  const [first, second, other] = runs.mock.contexts.map((sim) => (sim as Sim).traceHash)
  runs.mockRestore()
  expect(second).toBe(first)
  expect(other).not.toBe(first)
})

const trustsLeader = patched<() => void>(
  Raft,
  "tick",
  (tick) =>
    function (this: Raft) {
      const { leader, role } = this.status()
      if (role !== "Follower" || leader === undefined) tick.call(this)
    }
)

const isImpatient: Planted.Planted = { ...Planted.none, settings: { electionTicks: 2 } }

const syncsRenewals = swapped(() => {
  let diskWrite: Effect.Effect<unknown> = Effect.void
  return [
    seen(StateStore, (store) => {
      diskWrite = Effect.ignore(store.removeOld)
    }),
    swap(Leases, (leases) => ({
      ...leases,
      keepAlive: (leaseId) =>
        Effect.suspend(() => Effect.andThen(diskWrite, leases.keepAlive(leaseId)))
    }))
  ]
})

const reporting = (detailOf: (own: string | undefined) => string | undefined) =>
  swapped(() => [
    swap(NodeStatus, (node) => ({
      ...node,
      unready: () => {
        const detail = detailOf(unreadyOf(node)?.detail)
        return detail === undefined ? undefined : { reason: "NoLeader" as const, detail }
      }
    }))
  ])
const isNeverReady = reporting(() => "no leader")
const blamesLeader = reporting((own) => own && "no leader")
const blamesDisk = reporting(() => "its disk is behind")

const tooSlow = new DataDirectoryFailure({
  directory: "state",
  operation: "stage",
  cause: "too slow"
})
const givesUpNewFiles = swapped(() => [
  swap(StateStore, (store) => ({
    ...store,
    stage: Effect.timeoutOrElse(store.stage, { duration: 200, orElse: () => Effect.fail(tooSlow) })
  }))
])

/** Only reads stay. A node that also kept renewals would lose a lock, which can be noticed first. */
const keepsReaders = swapped(() => [
  swap(KvStore, (store) => ({
    ...store,
    together: {
      ...store.together!,
      getAll: (keys, options) =>
        Effect.provideService(
          store.together!.getAll(keys, options),
          ClientChoice.Current,
          undefined
        )
    }
  }))
])

const confirmsStaleReads = swapped(() => [
  swap(KvStore, (store) => ({ ...store, get: (key) => store.get(key) }))
])

it.for([
  ["election", "never doubts its leader", trustsLeader, "slow disks lose their leader"],
  ["deposed", "doubts its leader too soon", isImpatient, "the leader's disk is slow"],
  ["lock", "renews a lease on its disk", syncsRenewals, "the leader's disk hangs"],
  ["stalled", "keeps its readers", keepsReaders, "the leader's disk hangs"],
  ["readiness", "does not name its disk", blamesLeader, "a follower's disk hangs"],
  ["readiness", "is never ready", isNeverReady, "all disks hang"],
  ["sentAway", "always blames its disk", blamesDisk, "all disks hang"],
  ["stale", "asks the leader for a stale read", confirmsStaleReads, "a follower's disk hangs"],
  ["command", "gives up a slow new file", givesUpNewFiles, "a slow follower is encrypted"],
  ["catchUp", "gives up a slow new file", givesUpNewFiles, "a slow follower returns"]
] as const)("the simulator reports `%s` if a node %s", ([violation, , bug, round]) => {
  expect(simulate(1, rounds[round], bug)).toMatch(new RegExp(`^${violation}: `))
})
