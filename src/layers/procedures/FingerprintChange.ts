/**
 * Warns when a change outdates the fingerprint that was written down with a recovery key (SPEC §21). A
 * recovery key verifies a backup only together with the fingerprint that signed that backup.
 *
 * Proof: `test/layers/procedures/FingerprintChange.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { KeySlot } from "../../domain/encryption/KeySlot.ts"
import * as Procedure from "./Procedure.ts"
import type { Client } from "./ProcedureClient.ts"

type Slots = ReadonlyArray<Pick<KeySlot, "kind" | "name">>

const recoveryNamesOf = (slots: Slots = []): ReadonlyArray<string> =>
  slots.filter(({ kind }) => kind === "recovery").map(({ name }) => name)

/** Returns one warning if there is a recovery slot. `fingerprint` is the new one, if it is known. */
export function warningsOf(
  slots: Slots | undefined,
  fingerprint: string | undefined
): ReadonlyArray<string> {
  const names = recoveryNamesOf(slots)
  if (names.length === 0) return []
  const advice = `write down the new one with each recovery key (${names.join(", ")}), and keep the old one for older backups`
  return [
    fingerprint === undefined
      ? `the cluster's fingerprint may have changed; \`sealog encryption status --json\` shows it. If it has, ${advice}`
      : `the cluster's fingerprint has changed; ${advice}: --fingerprint ${fingerprint.slice(0, 32)}`
  ]
}

/**
 * Compares the fingerprint now and when the scope closes. It warns after a failure too, because a second
 * attempt would find no change. After an interruption it sends no request.
 */
export const watch = Effect.fnUntraced(function* (
  client: Pick<Client, "call">,
  warn: (warnings: ReadonlyArray<string>) => Effect.Effect<void>
): Effect.fn.Return<void, never, Scope.Scope> {
  const status = Effect.orElseSucceed(client.call("EncryptionStatus"), () => undefined)
  const before = yield* status
  if (before !== undefined && recoveryNamesOf(before.kek?.slots).length === 0) return
  const compare = Effect.fnUntraced(function* (exit: Exit.Exit<unknown, unknown>) {
    if (Exit.hasInterrupts(exit)) return warningsOf(before?.kek?.slots, undefined)
    // A follower may not have applied the change yet.
    const { isConfirmed } = yield* Effect.orElseSucceed(client.call("CatchUp"), () => ({
      isConfirmed: true
    }))
    const after = yield* status
    const slots = (after ?? before)?.kek?.slots
    if (before === undefined || after === undefined) return warningsOf(slots, undefined)
    if (after.fingerprint !== before.fingerprint) return warningsOf(slots, after.fingerprint)
    return isConfirmed ? [] : warningsOf(slots, undefined)
  })
  yield* Effect.addFinalizer((exit) => Effect.flatMap(compare(exit), warn))
})

/** Makes a program's procedure log the warning. */
export const logging = <A, E>(
  client: Client,
  procedure: Stream.Stream<A, E>
): Stream.Stream<A, E> => Stream.unwrap(Effect.as(watch(client, Procedure.logWarnings), procedure))
