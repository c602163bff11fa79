/**
 * Runs synchronous code. If the code throws a typed error, that error becomes an Effect failure.
 *
 * The Raft core, the applier and the stores are plain functions, so they report fatal errors by throwing. An
 * exception that is not one of those typed errors is a bug, and becomes an Effect defect.
 *
 * Proof: `test/layers/replication/engine/Halting.test.ts`.
 */
import * as Effect from "effect/Effect"
import { RecordCorrupted } from "../../../domain/base/bytes/Errors.ts"
import { isApplyFailure } from "../../../domain/replication/apply/Errors.ts"
import { LogCorrupted } from "../../../domain/replication/log/Errors.ts"
import { StateWriteFailure } from "../../../domain/storage/Errors.ts"
import type { EngineFailure } from "../../../services/replication/EngineFailure.ts"

type Thrown = Exclude<EngineFailure, { readonly _tag: "LogWriteFailure" }>

const isThrown = (error: unknown): error is Thrown =>
  error instanceof LogCorrupted ||
  error instanceof RecordCorrupted ||
  error instanceof StateWriteFailure ||
  isApplyFailure(error)

/** Calls `body` now, and returns its effect. A typed exception becomes a failure, and any other a defect. */
export function catching<A, E>(body: () => Effect.Effect<A, E>): Effect.Effect<A, E | Thrown> {
  try {
    return body()
  } catch (error) {
    return isThrown(error) ? Effect.fail(error) : Effect.die(error)
  }
}

/** Runs `body` once, and treats its exceptions as {@link catching} does. */
export const attempt = <A>(body: () => A): Effect.Effect<A, Thrown> =>
  Effect.suspend(() => catching(() => Effect.succeed(body())))
