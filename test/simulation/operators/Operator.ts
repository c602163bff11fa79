/** An operator runs procedures at any node, while faults strike at the procedures' steps. */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import type { Observer } from "../SimulatedRpc.ts"
import { namesOf } from "./ClusterHistory.ts"
import { claims as operationClaims } from "./OperationClaims.ts"
import { type Stage, type Task, type Theme, tasks } from "./Tasks.ts"

const taskCount = 5
/** An operator gives up on a command after this time. */
const taskMillisMax = 20_000

export const operator = Effect.fnUntraced(function* (stage: Stage, theme: Theme) {
  const { claims, faults, history, world } = stage
  const { below } = world.sim.numbers
  const observer: Observer = (request, handling) =>
    Effect.suspend(() => {
      const millis = request.tag in operationClaims ? faults.aimAt(request.tag) : 0
      const { life } = world.node(request.name)
      const observed = Effect.suspend(() =>
        world.node(request.name).life === life ? claims.observer(request, handling) : Effect.never
      )
      return Effect.delay(observed, millis)
    })
  for (let count = 0; count < taskCount; count++) {
    yield* Effect.sleep(below(world.pick([20, 1_500])!))
    const name = world.pick(theme)!
    const entry = world.pick(namesOf(history.now))!
    const others = below(2) === 0 ? [] : namesOf(history.now).filter((other) => other !== entry)
    world.log(`${name} begins at ${[entry, ...others]}`)
    const task: Task = tasks[name]
    const running = yield* world.rpc.connect([entry, ...others], observer).pipe(
      Effect.flatMap((client) => task(stage, client, entry)),
      Effect.scoped,
      Effect.timeout(taskMillisMax),
      Effect.forkChild
    )
    const interrupt = () => running.interruptUnsafe()
    faults.interrupts.add(interrupt)
    const exit = yield* Fiber.await(running)
    faults.interrupts.delete(interrupt)
    world.log(`${name} ends: ${Exit.isSuccess(exit) ? "done" : Cause.squash(exit.cause)}`)
    if (Exit.isSuccess(exit)) world.findings.reach(name)
    else if (Exit.hasDies(exit))
      world.findings.violated("run", `${name}: ${Cause.pretty(exit.cause)}`)
  }
})

/** Runs `sealog check` during the procedures. No disk is damaged, so it must find nothing. */
export const checker = Effect.fnUntraced(function* ({ history, world }: Stage) {
  while (!world.isOver) {
    yield* Effect.sleep(world.sim.numbers.below(1_000))
    const members = yield* world.rpc.connect([world.pick(namesOf(history.now))!]).pipe(
      Effect.flatMap((client) => client.call("ClusterCheck")),
      Effect.scoped,
      Effect.match({ onSuccess: (check) => check.members, onFailure: () => [] })
    )
    for (const { findingCount, nodeName, result } of members) {
      if (result === "clean") world.findings.reach("clean check")
      const isQuiet = findingCount === 0 && (result === "clean" || result === "notChecked")
      world.findings.expect(isQuiet, "falseAlarm", () => `a check says ${result} of ${nodeName}`)
    }
  }
})
