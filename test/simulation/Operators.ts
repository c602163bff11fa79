/**
 * Who administers the encryption of a simulated cluster: goes through the phases, gives up and tries
 * again, calls while another does, and rotates keys. What must never happen: two cutover indexes.
 */
import type * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { KeyPurpose } from "../../src/domain/encryption/DataKey.ts"
import { ClusterAdmin } from "../../src/services/administration/ClusterAdmin.ts"
import { KeyRetirement } from "../../src/services/cleanup/KeyRetirement.ts"
import { Cutover } from "../../src/services/cutover/Cutover.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { gateReasonsOf, tagOf } from "./ClusterCalls.ts"
import type { Struck } from "./Findings.ts"
import * as Program from "./Program.ts"
import type { World } from "./World.ts"

const patienceMillis = 1_500
/** Everything is sealed anew, its key replaced, and again, until the first one is retired. */
const upkeepSteps = 8

export class Operators {
  cutoverIndex = 0
  /** Members have pins from an entry on that is no later than this one. */
  pinnedAt: number | undefined = undefined
  private readonly world: World

  constructor(world: World) {
    this.world = world
  }

  /** Goes through the phases, again and again, on whoever leads. */
  get operator(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { program, sim } = this.world
      yield* Effect.sleep(program.pace.operatorMillis)
      while (!this.world.isOver) {
        yield* Effect.sleep(sim.numbers.below(150))
        // Some calls are given up, wherever they are.
        const isHasty = sim.numbers.below(4) === 0
        yield* this.phases(isHasty ? sim.numbers.below(80) : patienceMillis)
        if (sim.numbers.below(2) === 0) {
          for (let step = 0; step < upkeepSteps && !this.world.isOver; step++) {
            yield* this.upkeep
            yield* this.world.kek.step
            yield* Effect.sleep(40)
          }
        }
        if (this.cutoverIndex !== 0) yield* Effect.sleep(100 + sim.numbers.below(300))
      }
    })
  }

  /** Finishes an upgrade at some time, of three clusters in four. */
  get upgrader(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster, findings, program, sim } = this.world
      if (!Program.hasPins(program.seed)) return
      yield* Effect.sleep(sim.numbers.below(program.pace.horizonMillis))
      while (!this.world.isOver) {
        const name = cluster.readyLeader()
        const raise = Effect.flatMap(ClusterAdmin, (admin) => admin.raiseLevel)
        const answer = name === undefined ? "lost" : yield* this.world.call(name, raise)
        if (name !== undefined && answer !== "lost" && Exit.isSuccess(answer)) {
          this.pinnedAt = cluster.applier(name).position.index
          return findings.reach("levelRaised")
        }
        yield* Effect.sleep(50)
      }
    })
  }

  /** Strikes once there is a leader that is called. */
  strike(
    fault: Program.Fault & { kind: "rotation" | "anotherOperator" },
    struck: Struck
  ): Effect.Effect<void> {
    const calling =
      fault.kind === "rotation"
        ? this.rotate(fault.purpose, struck)
        : this.phases(fault.patienceMillis, struck)
    return Effect.asVoid(Effect.forkDetach(calling))
  }

  cutOverAt(index: number): void {
    const { findings } = this.world
    if (this.cutoverIndex === 0) findings.reach("cutOver")
    else if (this.cutoverIndex !== index) {
      findings.violated("cutover", `it is at ${this.cutoverIndex} and at ${index}`)
    }
    this.cutoverIndex = index
  }

  private phases(millis: number, struck: Struck = () => {}): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const name = this.world.cluster.readyLeader()
      if (name === undefined) return
      struck()
      const enable = Effect.flatMap(EncryptionAdmin, (admin) => admin.enableStorageEnvelope)
      const enabled = yield* this.world.call(name, enable, millis)
      if (enabled !== "lost" && Exit.isFailure(enabled)) {
        this.refused(enabled.cause)
      }
      yield* Effect.sleep(this.world.sim.numbers.below(60))
      const enableRaft = Effect.flatMap(Cutover, (cutover) => cutover.enableRaftEnvelope)
      const answer = yield* this.world.call(name, enableRaft, millis)
      if (answer === "lost") this.world.findings.reach("operatorLeft")
      else if (Exit.isSuccess(answer)) this.cutOverAt(answer.value.cutoverIndex)
      else this.refused(answer.cause)
    })
  }

  /** Seals everything anew, and then retires what keys nothing is under. */
  private get upkeep(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster, findings } = this.world
      const name = cluster.readyLeader()
      if (name === undefined) return
      const { members, resealing, sidecar } = cluster.applier(name)
      const { storage } = sidecar.active
      if (resealing?.keyId !== storage) {
        const rewrite = Effect.flatMap(EncryptionAdmin, (admin) => admin.rewrite)
        const answer = yield* this.world.call(name, rewrite)
        if (answer !== "lost" && Exit.isSuccess(answer)) findings.reach("rewriteBegun")
        return
      }
      if (resealing.endedIndex === 0) return
      findings.reach("rewritten")
      const old = sidecar.keys.find(
        ({ id, purpose }) => purpose === "storage" && id !== storage && id !== members.clusterKeyId
      )
      if (old === undefined) return yield* this.rotate("storage", () => {})
      const retire = Effect.flatMap(KeyRetirement, (keys) => keys.retire(old.id))
      const answer = yield* this.world.call(name, retire)
      if (answer !== "lost" && Exit.isSuccess(answer)) findings.reach("retired")
    })
  }

  private refused(cause: Cause.Cause<unknown>): void {
    for (const what of [tagOf(cause), ...gateReasonsOf(cause)]) this.world.findings.reach(what)
  }

  private rotate(purpose: KeyPurpose, struck: Struck): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const name = this.world.cluster.readyLeader()
      if (name === undefined) return
      struck()
      const rotated = Effect.flatMap(EncryptionAdmin, (admin) => admin.rotateDek({ purpose }))
      const answer = yield* this.world.call(name, rotated)
      if (answer !== "lost" && Exit.isSuccess(answer)) this.world.findings.reach("rotated")
    })
  }
}
