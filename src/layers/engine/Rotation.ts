/**
 * The leader rotates the raft DEK by itself before the epochs under that key run out (SPEC §6). It proposes
 * the rotation at the end of a round, once per term and DEK.
 *
 * The command names the DEK that it replaces, so of two concurrent rotations only the first takes effect.
 * A failure to generate a DEK is logged and does not stop the node. Proof:
 * `test/layers/encryption/DekRotationByItself.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { KeyId } from "../../domain/Ids.ts"
import { Telemetry } from "../../services/telemetry/Telemetry.ts"
import * as DekRotation from "../encryption/DekRotation.ts"
import { attempt } from "../SynchronousFailure.ts"
import type { Driver } from "./Driver.ts"

export const makeRotate = Effect.fnUntraced(function* (driver: Driver) {
  const drawKey = yield* DekRotation.makeDrawn
  const { report } = yield* Telemetry
  return (keyId: KeyId) =>
    Effect.matchEffect(drawKey({ purpose: "raft", replaces: keyId }), {
      onSuccess: ({ body }) => attempt(() => driver.rotate(body)),
      onFailure: ({ message: reason }) =>
        Effect.sync(() => report({ _tag: "DekNotRotated", keyId, reason }))
    })
})
