/**
 * The operators of a simulated cluster. They go through the encryption phases, give up and retry, call
 * concurrently, and rotate keys. They must never see two different cutover indexes.
 */
import type * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type { KeyPurpose } from "../../src/domain/encryption/DataKey.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import * as ChangeKek from "../../src/layers/procedures/ChangeKek.ts"
import * as Procedure from "../../src/layers/procedures/Procedure.ts"
import type { Client } from "../../src/layers/procedures/ProcedureClient.ts"
import * as RetireDek from "../../src/layers/procedures/RetireDek.ts"
import { Cutover } from "../../src/services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { gateReasonsOf, tagOf } from "./ClusterCalls.ts"
import type { Struck } from "./Findings.ts"
import * as Keks from "./Keks.ts"
import type * as Program from "./Program.ts"
import type { World } from "./World.ts"

const patienceMillis = 1_500
/** The operator interrupts a procedure after this time, and runs it again later. */
const procedureMillisMax = 450

export class Operators {
  cutoverIndex = 0
  /** An index at or after the entry that gave the members their pins. */
  pinnedAt: number | undefined = undefined
  hasAutomaticLevel = false
  private readonly world: World

  constructor(world: World) {
    this.world = world
  }

  /** Repeatedly goes through the encryption phases on the current leader. */
  get operator(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { program, sim } = this.world
      yield* Effect.sleep(program.pace.operatorMillis)
      while (!this.world.isOver) {
        yield* Effect.sleep(sim.numbers.below(150))
        // Some calls are abandoned at an arbitrary point.
        const isHasty = sim.numbers.below(4) === 0
        yield* this.phases(isHasty ? sim.numbers.below(80) : patienceMillis)
        if (this.cutoverIndex !== 0) yield* Effect.sleep(100 + sim.numbers.below(300))
      }
    })
  }

  /** Follows the level, which the leader raises by itself. */
  get levelWatcher(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { cluster, findings, program } = this.world
      for (; !this.world.isOver; yield* Effect.sleep(10)) {
        const name = cluster.readyLeader()
        if (name === undefined) continue
        const { members, position } = cluster.applier(name)
        if (members.level >= Level.memberPins) this.pinnedAt ??= position.index
        if (members.level < Level.automatic) continue
        this.hasAutomaticLevel = true
        if (members.level > (program.upgrade?.level ?? Level.newest)) findings.reach("levelRaised")
        return
      }
    })
  }

  /** Runs the fault in the background. It counts only if there is a leader to call. */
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
      findings.violated(
        "cutover",
        `the cutover is reported at ${this.cutoverIndex} and at ${index}`
      )
    }
    this.cutoverIndex = index
  }

  private phases(millis: number, struck: Struck = () => {}): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const name = this.world.cluster.readyLeader()
      if (name === undefined) return
      struck()
      const enable = Effect.flatMap(EncryptionAdmin, (admin) => admin.enableStorageEnvelope)
      const storageAnswer = yield* this.world.call(name, enable, millis)
      if (storageAnswer !== "lost" && Exit.isFailure(storageAnswer)) {
        this.recordRefusal(storageAnswer.cause)
      }
      yield* Effect.sleep(this.world.sim.numbers.below(60))
      const enableRaft = Effect.flatMap(Cutover, (cutover) => cutover.enableRaftEnvelope)
      const answer = yield* this.world.call(name, enableRaft, millis)
      if (answer === "lost") this.world.findings.reach("operatorLeft")
      else if (Exit.isSuccess(answer)) this.cutOverAt(answer.value.cutoverIndex)
      else this.recordRefusal(answer.cause)
    })
  }

  /** Retires storage keys, and replaces the KEK once, with the shipped procedures at any node. */
  get keyKeeper(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const { world } = this
      const { below } = world.sim.numbers
      yield* Effect.sleep(world.program.pace.operatorMillis)
      while (!world.isOver) {
        yield* Effect.sleep(20 + below(200))
        const changesKek = !world.findings.reached.has("kekReplaced") && below(2) === 0
        const name = world.pick([...world.nameOf.values()])!
        yield* Effect.gen({ self: this }, function* () {
          const client = yield* world.rpc.connect([name])
          const { phase } = yield* client.call("EncryptionStatus")
          if (phase > 0) yield* changesKek ? this.changeKek(client) : this.retireKey(client)
        }).pipe(Effect.scoped, Effect.timeoutOption(procedureMillisMax), Effect.ignore)
      }
    })
  }

  private retireKey(client: Client): Effect.Effect<void, unknown> {
    const { findings } = this.world
    return Effect.gen(function* () {
      const { keys, rewrite } = yield* client.call("EncryptionStatus")
      if (rewrite !== undefined) findings.reach("rewriteBegun")
      if (rewrite?.endedIndex) findings.reach("rewritten")
      const old = keys.find(({ isActive, purpose }) => purpose === "storage" && !isActive)
      const keyId =
        old?.id ?? (yield* client.call("RotateDek", { purpose: "storage" })).replacedKeyId
      yield* RetireDek.run(client, { keyId }, () => Effect.void)
      findings.reach("retired")
    })
  }

  private changeKek(client: Client): Effect.Effect<void, unknown> {
    const { world } = this
    const [value] = Keks.values
    // A node that has not joined yet gets the new KEK too. A removed node keeps the old KEK.
    const install = Effect.map(client.call("MemberList"), (members) => {
      for (const name of world.names) {
        const isMember = members.some(({ nodeName }) => nodeName === name)
        if (isMember || world.network.idOf(name) === undefined)
          world.disk(name).kekSource.value = value!
        else world.node(name).hasOldKek = true
      }
      if (world.program.losesPowerAtNewKek && !world.findings.reached.has("kekPlaced")) {
        const names = members.map(({ nodeName }) => nodeName)
        world.outside.fork(
          Effect.andThen(
            world.crash(names, 0),
            Effect.forEach(names, (name) => world.revive(name))
          )
        )
      }
      world.findings.reach("kekPlaced")
    })
    const change = ChangeKek.make(client, { name: "next", kek: Keks.kekOf(value!) })
    return Procedure.run(change, (event) =>
      event._tag === "Step" && event.step === "removeSlots" ? install : Effect.void
    ).pipe(Effect.map(() => world.findings.reach("kekReplaced")))
  }

  private recordRefusal(cause: Cause.Cause<unknown>): void {
    for (const what of [tagOf(cause), ...gateReasonsOf(cause)]) this.world.findings.reach(what)
  }

  private rotate(purpose: KeyPurpose, struck: Struck): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      const name = this.world.cluster.readyLeader()
      if (name === undefined) return
      struck()
      const rotation = Effect.flatMap(EncryptionAdmin, (admin) => admin.rotateDek({ purpose }))
      const answer = yield* this.world.call(name, rotation)
      if (answer !== "lost" && Exit.isSuccess(answer)) this.world.findings.reach("rotated")
    })
  }
}
