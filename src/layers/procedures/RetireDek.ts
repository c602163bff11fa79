/**
 * Retires a data key. If stored data still needs the key, first runs the rewrite or the scrub that the
 * leader's refusal asks for (SPEC §18). Proof: `test/layers/node/NodeProcedures.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { DekNeeded, type DekPlace, reasonOf } from "../../domain/encryption/Errors.ts"
import type { KeyId } from "../../domain/Ids.ts"
import type { RetireOptions } from "../../services/encryption/KeyRetirement.ts"
import * as Idempotent from "../client/Idempotent.ts"
import * as Procedure from "./Procedure.ts"
import type { Client } from "./ProcedureClient.ts"
import * as Rewrite from "./Rewrite.ts"
import * as RollingScrub from "./RollingScrub.ts"

/** The data key for `retireDek`. */
export interface Options extends RetireOptions {
  /** A key that is no longer active, such as `replacedKeyId` in the result of `rotateDek`. */
  readonly keyId: KeyId
}

/** A progress event of `retireDek`. The step `retire` runs again after a rewrite or a scrub. */
export type Event = Procedure.Step<"retire" | "rewrite" | "scrub"> | Rewrite.Event

/** Each member re-encrypts the names of keys by itself, in the background. */
const isNames = (place: DekPlace): boolean => reasonOf(place) === "names"
const isRows = (place: DekPlace): boolean => ["results", "values"].includes(reasonOf(place))
const isEntries = ({ reason }: DekPlace): boolean => reason === "entries"

export const run = (
  client: Client,
  { keyId, locksOutClients = false }: Options,
  report: Procedure.Report<Event>
) => onceFree(client, client.call("RetireDek", { keyId, locksOutClients }), report)

/** Sends a request that retires keys. If data still needs them, frees them and sends the request again. */
export const onceFree = Effect.fnUntraced(function* <A, E extends { readonly _tag: string }>(
  client: Client,
  request: Effect.Effect<A, E>,
  report: Procedure.Report<Event>
) {
  const retire = Effect.andThen(
    report({ _tag: "Step", step: "retire" }),
    Idempotent.ask(
      request,
      client,
      (failure) => failure instanceof DekNeeded && failure.places.every(isNames)
    )
  )
  const outcome = yield* Effect.result(retire)
  if (Result.isSuccess(outcome)) return outcome.success
  const refusal = outcome.failure
  const places =
    refusal instanceof DekNeeded ? refusal.places.filter((place) => !isNames(place)) : []
  const canFree = places.length > 0 && places.every((place) => isRows(place) || isEntries(place))
  if (!canFree) return yield* Effect.fail(refusal)
  if (places.some(isRows)) {
    yield* report({ _tag: "Step", step: "rewrite" })
    yield* Rewrite.run(client, report, Procedure.logWarnings)
  }
  if (places.some(isEntries)) {
    yield* report({ _tag: "Step", step: "scrub" })
    yield* RollingScrub.run(client, { again: true }, report)
  }
  return yield* retire
})
