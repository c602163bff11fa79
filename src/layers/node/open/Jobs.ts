/**
 * The procedures of the store that `open` returns, as promises.
 *
 * Proof: `test/layers/node/open/Jobs.test.ts`.
 */
import * as Cause from "effect/Cause"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"
import { NodeStopped } from "../../../domain/replication/engine/Errors.ts"
import { type CallOptions, settle } from "../../client/PromiseClient.ts"
import type * as EncryptEverything from "../../procedures/EncryptEverything.ts"
import * as Procedure from "../../procedures/Procedure.ts"
import type * as SnapshotSave from "../../procedures/SnapshotSave.ts"
import * as NodeProcedures from "../NodeProcedures.ts"
import type { OwnNode } from "../OwnNode.ts"

/** The methods that a store has beyond those of a client. `close` ends them with `NodeStopped`. */
export interface Jobs {
  /**
   * Encrypts the store while it serves, and then audits its files. Check `isClean` in the result. Encryption
   * cannot be undone. After an abort or a failure, call it again.
   */
  readonly encryptEverything: (options?: CallOptions) => Promise<EncryptEverything.Result>
  /** Saves a backup to a new file. A failure, an abort or `close` leaves no file. */
  readonly saveSnapshot: (
    options: CallOptions & {
      /** The path of the new file. An existing file is never overwritten. */
      readonly to: string
    }
  ) => Promise<SnapshotSave.Saved>
}

/** Closing `scope` interrupts the jobs, and waits for their clean-up. */
export function make(node: Context.Context<OwnNode>, scope: Scope.Scope): Jobs {
  const run = <A, E>(job: Effect.Effect<A, E, OwnNode>, options?: CallOptions): Promise<A> =>
    settle(
      Effect.acquireUseRelease(
        Effect.forkIn(Effect.provideContext(job, node), scope),
        (fiber) => Effect.catchCauseIf(Fiber.join(fiber), Cause.hasInterruptsOnly, closed),
        Fiber.interrupt
      ),
      options?.signal
    )
  return {
    encryptEverything: (options) =>
      run(Procedure.run(NodeProcedures.encryptEverything(options as never)), options),
    saveSnapshot: (options) => run(Procedure.run(NodeProcedures.saveSnapshot(options)), options)
  }
}

const closed = () => Effect.fail(new NodeStopped({ reason: "it was closed" }))
