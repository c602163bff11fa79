/** SPEC §24: runners of the last release and of this release work side by side, in both directions. */
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { decodeJson } from "../../src/layers/library/effect-cluster/Records.ts"
import * as Application from "../workflow-rounds/Application.ts"
import * as Verdict from "../workflow-rounds/Verdict.ts"

const released = ReleasedPrograms.previous
const command = await ReleasedPrograms.commandOf(released)

it.live(
  "an application is upgraded and downgraded one process at a time while its workflows run",
  (context) =>
    Effect.gen(function* () {
      if (command === undefined)
        return context.skip(`no history here, reason: ${released} is not in it`)
      // This is Effect's default. With it, a runner does not lose its lease on a busy machine.
      const application = yield* Application.make({ expirationMillis: 35_000 })
      const before = yield* application.build(join(command, "../../src"))
      const now = yield* application.build()
      const runners = yield* Effect.replicateEffect(application.start(before), 3, {
        concurrency: 3
      })

      const ordersAtStop: Array<string> = []

      const replace = Effect.fnUntraced(function* (
        at: number,
        program: string,
        address: "same" | "new"
      ) {
        const leaving = runners[at]!
        const orders = yield* application.order(6)
        ordersAtStop.push(...orders)
        const step = `${orders[0]}/packing`
        yield* application.eventOf("Began", step, (event) => event.step === step)
        leaving.kill("SIGTERM")
        yield* leaving.end
        const joining = yield* application.start(
          program,
          address === "same" ? leaving.port : undefined
        )
        runners[at] = joining
        const ports = runners.map(({ port }) => port)
        expect(joining.listedPorts).toEqual(expect.arrayContaining(ports))
        yield* Application.awaitAnswers(application, runners.toSpliced(at, 1), orders)
        yield* Application.awaitAnswers(application, runners, yield* application.order(6))
        const entries = yield* Effect.forEach(ports, application.recordOf)
        const records = entries.map((entry) => decodeJson<{ machineId: number }>(entry!))
        expect(new Set(records.map(({ machineId }) => machineId)).size).toBe(3)
      })

      yield* replace(0, now, "same")
      yield* replace(1, now, "new")
      yield* replace(0, before, "same")
      yield* replace(2, now, "new")
      yield* replace(0, now, "same")
      const verdict = Verdict.of(yield* application.finish, ordersAtStop)
      expect(Verdict.violationsOf(verdict)).toEqual([])
      expect(verdict.storedCount).toBe(240)
    })
)
