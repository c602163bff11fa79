/**
 * Faults that restart a simulated node with the wrong KEK, with no KEK, or with the epochs of an older copy
 * of its disk.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import type { KeyId, LocalEpoch } from "../../src/domain/Ids.ts"
import * as LocalRecord from "../../src/domain/replication/log/LocalRecord.ts"
import type { Struck } from "./Findings.ts"
import type { Fault } from "./Program.ts"
import { groupId, type SimulatedDisk } from "./SimulatedDisk.ts"
import type { SimulatedNode } from "./SimulatedNode.ts"
import type { World } from "./World.ts"

export class OpeningFaults {
  private readonly world: World
  /** Only one node is rolled back at a time, so that the others remain a majority that can elect a leader. */
  private isRolledBack = false

  constructor(world: World) {
    this.world = world
  }

  /** Restarts the node with a wrong or missing KEK. An operator corrects the mistake after `millis`. */
  withKek(
    { kind, millis }: Fault & { kind: "missingKek" | "wrongKek" },
    node: SimulatedNode,
    struck: Struck
  ): Effect.Effect<void> {
    if (node.phase !== "up") return Effect.void
    struck()
    const { name } = node
    node.kek = kind === "wrongKek" ? "wrong" : "missing"
    const restart = Effect.andThen(this.world.crash([name], 1), this.world.revive(name))
    return Effect.andThen(restart, this.world.givesRightKek(name, millis))
  }

  /**
   * Rolls back only the node's epochs, and restores them after `millis`. If its log were old too, the other
   * members would refuse the node (`CopiedDirectories`).
   */
  withOldEpochs(
    { back, millis }: Fault & { kind: "oldEpochs" },
    { name, phase }: SimulatedNode,
    struck: Struck
  ): Effect.Effect<void> {
    const disk = this.world.disk(name)
    const copies = oldEpochsOf(disk)
    const copy = copies.at(-back) ?? copies[0]
    if (phase !== "up" || this.isRolledBack || copy === undefined) return Effect.void
    this.isRolledBack = true
    this.world.lasts(millis)
    return Effect.gen({ self: this }, function* () {
      let newest = copy
      yield* this.restartWith(name, () => {
        newest = epochsOf(disk)
        setEpochs(disk, copy)
        struck()
      })
      const restoreEpochs = this.restartWith(name, () =>
        setEpochs(disk, newestOf(newest, epochsOf(disk)))
      )
      const endFault = Effect.gen({ self: this }, function* () {
        yield* Effect.sleep(millis)
        this.recordRenunciation(name)
        yield* restoreEpochs
        this.isRolledBack = false
      })
      yield* Effect.forkDetach(endFault)
    })
  }

  hasOldEpochs({ name }: SimulatedNode): boolean {
    return oldEpochsOf(this.world.disk(name)).length > 0
  }

  /** Records whether the node has meanwhile become leader and been rejected as a writer. */
  private recordRenunciation(name: string): void {
    const { cluster, findings } = this.world
    if (!cluster.openNames.includes(name)) return
    const reason = cluster.engine(name).candidacyRenounced()
    if (reason !== undefined) findings.reach(reason)
  }

  /** Changes the disk while the node is down. Crashes the node again if another fault restarts it first. */
  private restartWith(name: string, change: () => void): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const node = this.world.node(name)
      do yield* this.world.crash([name], 1)
      while (node.phase !== "down")
      change()
      this.world.start(name)
    })
  }
}

type Epochs = ReadonlyMap<KeyId, LocalEpoch>

const recordOf = ({ local }: SimulatedDisk): LocalRecord.LocalRecord =>
  Result.getOrThrow(LocalRecord.decode(groupId, local!))

const epochsOf = (disk: SimulatedDisk): Epochs => recordOf(disk).epochs

/** Returns the earlier epochs, oldest first. Empty until the node has taken an epoch. */
const oldEpochsOf = (disk: SimulatedDisk): ReadonlyArray<Epochs> =>
  disk.epochCopies.filter((copy) => isOlder(copy, epochsOf(disk)))

function setEpochs(disk: SimulatedDisk, epochs: Epochs): void {
  disk.local = LocalRecord.encode({ ...recordOf(disk), epochs })
}

/** Returns the greater epoch for each key. */
const newestOf = (some: Epochs, others: Epochs): Epochs =>
  new Map([...some, ...others].toSorted(([, a], [, b]) => a - b))

const isOlder = (copy: Epochs, newest: Epochs): boolean =>
  [...newest].some(([keyId, epoch]) => (copy.get(keyId) ?? 0) < epoch)
