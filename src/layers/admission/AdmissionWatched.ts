/**
 * An admission that others can watch: before a new directory asks for its cluster `begin` runs, and
 * whatever it then waits for is told, so that a node which waits for days does not look dead.
 *
 * Proof: `test/e2e/Readiness.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Admission, type AdmissionFailure } from "../../services/admission/Admission.ts"
import type { Keystore } from "../../services/encryption/Keystore.ts"
import type { Csprng } from "../../services/node/Csprng.ts"
import type { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"

export interface Watcher {
  readonly begin: Effect.Effect<void, AdmissionFailure>
  readonly waitsFor: (detail: string) => void
}

/** What every way into a cluster may ask for. */
type Requirements = Csprng | Keystore | NodeConfig | Telemetry

export const layer = <E>(
  admission: Layer.Layer<Admission, E, Requirements>,
  { begin, waitsFor }: Watcher
): Layer.Layer<Admission, E, Requirements> =>
  Layer.effect(
    Admission,
    Effect.gen(function* () {
      const telemetry = yield* Telemetry
      const overheard = Telemetry.of({
        ...telemetry,
        report: (event) => {
          if (event._tag === "AdmissionWaiting") waitsFor(event.detail)
          telemetry.report(event)
        }
      })
      const told = Layer.provide(admission, Layer.succeed(Telemetry, overheard))
      const { admit } = Context.get(yield* Layer.build(told), Admission)
      return Admission.of({ admit: (node) => Effect.andThen(begin, admit(node)) })
    })
  )
