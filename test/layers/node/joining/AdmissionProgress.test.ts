/** A node that waits to found or join a cluster passes its reasons to a watcher. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as AdmissionProgress from "../../../../src/layers/node/joining/AdmissionProgress.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { Telemetry } from "../../../../src/services/base/Telemetry.ts"
import { Admission, type Admitted } from "../../../../src/services/node/Admission.ts"
import { memoryNode } from "../../../support/MemoryNode.ts"

const admitted = { founding: undefined } as Admitted

const waitingAdmission = Layer.effect(
  Admission,
  Effect.map(Telemetry, ({ report }) => ({
    admit: () =>
      Effect.sync(() => {
        report({ _tag: "AdmissionWaiting", detail: "n2 is away" })
        report({ _tag: "IntroductionRefused", name: "n3", reason: "other", detail: "no wait" })
        return admitted
      })
  }))
)

it.effect("the watcher begins first and gets each reason, and the log keeps every event", () =>
  Effect.gen(function* () {
    const calls: Array<string> = []
    const layer = AdmissionProgress.layer(waitingAdmission, {
      begin: Effect.sync(() => void calls.push("begin")),
      waitsFor: (detail) => calls.push(detail)
    })
    const telemetry = Telemetry.of({
      ...(yield* Telemetry),
      report: ({ _tag }) => calls.push(_tag)
    })
    const result = yield* Admission.use(({ admit }) => admit({} as never)).pipe(
      Effect.provide(layer),
      Effect.provideService(Telemetry, telemetry)
    )
    expect(result).toBe(admitted)
    expect(calls).toEqual(["begin", "n2 is away", "AdmissionWaiting", "IntroductionRefused"])
  }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk() })))
)
