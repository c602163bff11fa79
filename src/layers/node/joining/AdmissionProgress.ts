/**
 * Reports why a new node is still waiting to found or join a cluster, so that the node does not appear to
 * hang.
 *
 * The caller passes a `Watcher`. Its effect `begin` runs before the node starts to found or join. Its
 * callback `waitsFor` receives each reason for waiting.
 *
 * Proof: `test/layers/node/joining/AdmissionProgress.test.ts`, `test/e2e/Readiness.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import type { Keystore } from "../../../services/encryption/Keystore.ts"
import { Admission, type AdmissionFailure } from "../../../services/node/Admission.ts"
import type { Csprng } from "../../../services/node/Csprng.ts"
import type { NodeConfig } from "../../../services/node/NodeConfig.ts"

export interface Watcher {
  readonly begin: Effect.Effect<void, AdmissionFailure>
  readonly waitsFor: (detail: string) => void
}

/** The services that any admission layer may require. */
type Requirements = Csprng | Keystore | NodeConfig | Telemetry

export const layer = <E>(
  admission: Layer.Layer<Admission, E, Requirements>,
  { begin, waitsFor }: Watcher
): Layer.Layer<Admission, E, Requirements> =>
  Layer.effect(
    Admission,
    Effect.gen(function* () {
      const telemetry = yield* Telemetry
      const watchingTelemetry = Telemetry.of({
        ...telemetry,
        report: (event) => {
          if (event._tag === "AdmissionWaiting") waitsFor(event.detail)
          telemetry.report(event)
        }
      })
      const watchedLayer = Layer.provide(admission, Layer.succeed(Telemetry, watchingTelemetry))
      const { admit } = Context.get(yield* Layer.build(watchedLayer), Admission)
      return Admission.of({ admit: (node) => Effect.andThen(begin, admit(node)) })
    })
  )
