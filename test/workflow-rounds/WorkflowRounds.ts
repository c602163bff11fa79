/**
 * Rounds of workflows on three runner processes. In each round a runner that has just begun a step is
 * killed, frozen or replaced. The seed decides the fault, the step and the delay.
 */
import * as Effect from "effect/Effect"
import { seededNumbers } from "../support/SeededNumbers.ts"
import * as Application from "./Application.ts"
import { stepNames } from "./Journal.ts"
import * as Verdict from "./Verdict.ts"

/**
 * `killed`: SIGKILL, and a restart at the same address. `replaced`: SIGKILL, and another runner at a new
 * address. `frozen`: SIGSTOP until the runner is forgotten and the others have finished its orders.
 */
const faults = ["killed", "frozen", "replaced"] as const
type Fault = (typeof faults)[number]
const ordersPerRound = 6
/** Longer than a step, so that faults also hit while its result is being stored. */
const delayMillisMax = 100

export interface Options extends Application.Options {
  readonly rounds: number
  readonly seed: number
  readonly say: (line: string) => Effect.Effect<void>
}

export const run = Effect.fnUntraced(function* ({ rounds, say, seed, ...options }: Options) {
  const application = yield* Application.make(options)
  const program = yield* application.build()
  let runners = yield* Effect.replicateEffect(application.start(program), 3, { concurrency: 3 })
  const numbers = seededNumbers(seed)
  const counts = { rounds: 0, killed: 0, frozen: 0, replaced: 0 }
  /** The faults left in the current cycle. Each cycle of three rounds uses every fault once. */
  const remaining: Array<Fault> = []

  const round = Effect.gen(function* () {
    if (remaining.length === 0) remaining.push(...faults)
    const fault = remaining.splice(numbers.below(remaining.length), 1)[0]!
    const orders = yield* application.order(ordersPerRound)
    const step = `${orders[numbers.below(orders.length)]}/${stepNames[numbers.below(stepNames.length)]}`
    const { runner } = yield* application.eventOf("Began", step, (event) => event.step === step)
    const victim = runners.find(({ name }) => name === runner)!
    const others = runners.filter((other) => other !== victim)
    yield* Effect.sleep(numbers.below(delayMillisMax))
    victim.kill(fault === "frozen" ? "SIGSTOP" : "SIGKILL")
    yield* application.append({ _tag: "Fault", runner, fault })
    yield* say(`round ${counts.rounds + 1}: ${runner} is ${fault} at ${step}`)
    if (fault !== "frozen") {
      yield* victim.end
      const port = fault === "killed" ? victim.port : undefined
      runners = [...others, yield* application.start(program, port)]
    }
    yield* Application.awaitAnswers(application, others, orders)
    if (fault !== "killed") yield* Application.awaitForgotten(application, victim)
    if (fault === "frozen") {
      victim.kill("SIGCONT")
      yield* Application.awaitAnswers(application, [victim], orders)
    }
    counts[fault] += 1
    counts.rounds += 1
  })

  const failures = yield* Effect.match(Effect.replicateEffect(round, rounds, { discard: true }), {
    onFailure: ({ message }) => [message],
    onSuccess: () => []
  })
  const events = yield* application.finish
  const verdict = Verdict.of(events)
  return { counts, events, verdict, violations: [...failures, ...Verdict.violationsOf(verdict)] }
}, Effect.scoped)
