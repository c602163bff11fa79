/**
 * Runs the crash probe on the cache of an instance that has died, so that a damaged page does not kill every
 * later start too (SPEC §26).
 *
 * Unlike `CrashProbe.guard`, it counts no starts, and so writes nothing to a sound cache.
 * Proof: `test/e2e/DatabaseDamage.test.ts`.
 */
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import type * as Scope from "effect/Scope"
import type { StateGeneration } from "../../../domain/Ids.ts"
import { FileDamaged } from "../../../domain/replication/integrity/StateDamage.ts"
import * as Note from "../../../domain/replication/log/Note.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import * as Node from "../../node/Node.ts"
import * as Rescue from "../../node/restore/Rescue.ts"
import * as CrashProbe from "../../storage/CrashProbe.ts"
import * as LmdbEnvironment from "../../storage/LmdbEnvironment.ts"
import * as Underway from "../../storage/Underway.ts"

/** Says where the previous process has died, if it has. Opening the cache removes the traces. */
export function deathIn(directory: string): "node" | "opening" | undefined {
  const log = LmdbEnvironment.pathOf({ directory, environment: "log" })
  if (Underway.nodesIn(log).length > 0) return "node"
  return Underway.has(log, "opening") ? "opening" : undefined
}

const walk = (
  directory: string,
  generation: StateGeneration
): Effect.Effect<CrashProbe.Finding | undefined> =>
  CrashProbe.walk(LmdbEnvironment.pathOf({ directory, environment: "state", generation }))

/** Fails if the state crashes the probe. The opening deals with a state that is missing. */
export const requireReadable = (directory: string): Effect.Effect<void, FileDamaged> =>
  Rescue.generationIn(directory).pipe(
    Effect.flatMap((generation) => walk(directory, generation)),
    Effect.orElseSucceed(() => undefined),
    Effect.flatMap((finding) =>
      CrashProbe.isSignal(finding)
        ? Effect.fail(new FileDamaged(CrashProbe.describe(finding, false)))
        : Effect.void
    )
  )

/**
 * Marks the state if it is damaged, so that the node rebuilds it from the database. The probe runs while the
 * instance waits for the dead holder's seat. Its fiber must end before anything else uses the cache.
 */
export const start = (
  directory: string,
  generation: StateGeneration
): Effect.Effect<Fiber.Fiber<void>, never, Scope.Scope> =>
  Effect.gen(function* () {
    const finding = yield* walk(directory, generation)
    if (!CrashProbe.isDamage(finding)) return
    yield* Effect.logWarning(
      `the cache ${directory} is damaged (${CrashProbe.describe(finding, false)})`
    )
    yield* LocalStore.use(({ writeNote }) => writeNote(Note.damage, Buffer.from("scan"))).pipe(
      Effect.provide(Node.storesOffline({ directory })),
      Effect.catch(({ message }) => Effect.logWarning(`cannot mark the cache: ${message}`))
    )
  }).pipe(Effect.forkScoped)
