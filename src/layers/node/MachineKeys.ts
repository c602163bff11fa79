/**
 * Stops the key-value store from writing keys that belong to the program's own state machine (SPEC §7).
 *
 * A key-value write could store a value that the state machine cannot decode. If the machine then read that
 * value, every node would halt. So a key-value write under one of the machine's prefixes is refused before it
 * is proposed.
 * Proof: `test/layers/node/KvWithMachine.test.ts`, `test/e2e/EmbeddedCluster.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { AccessDenied } from "../../domain/membership/grants/Errors.ts"
import type { SettingRefused } from "../../domain/SettingRefused.ts"
import type * as KvFrame from "../../domain/server/api/KvFrame.ts"
import * as Span from "../../domain/store/kv/Span.ts"
import { type ExpiringTxnOptions, KvStore } from "../../services/store/KvStore.ts"
import type { MachineOptions } from "./EmbeddedNode.ts"
import { invalid } from "./SettingRules.ts"

/** Checks the option `machinePrefixes`, and returns the prefixes as bytes. */
export const prefixesOf = ({
  machinePrefixes
}: MachineOptions): Effect.Effect<ReadonlyArray<Buffer>, SettingRefused> =>
  Array.isArray(machinePrefixes) && machinePrefixes.every(isPrefix)
    ? Effect.succeed(machinePrefixes.map((prefix) => Buffer.from(prefix)))
    : Effect.fail(invalid("machinePrefixes", 'a list of non-empty strings, such as ["account/"]'))

const isPrefix = (prefix: unknown): boolean =>
  typeof prefix === "string" && prefix !== "" && prefix.isWellFormed()

/** Wraps the node's `KvStore`. A transaction is refused if either branch writes a key of the machine. */
export const guard = (prefixes: ReadonlyArray<Buffer>): Layer.Layer<KvStore, never, KvStore> =>
  Layer.effect(
    KvStore,
    Effect.map(KvStore, (store) => guarded(store, prefixes))
  )

function guarded(store: KvStore["Service"], prefixes: ReadonlyArray<Buffer>): KvStore["Service"] {
  const refusalOf = (keys: ReadonlyArray<Uint8Array>) => {
    const prefix = prefixes.find((prefix) => keys.some((key) => Span.startsWith(key, prefix)))
    // Release 2.0.0 cannot decode the reason `reserved`.
    return prefix && new AccessDenied({ reason: "noStore", missing: prefix.toString() })
  }
  const unlessRefused = <A, E>(
    keys: ReadonlyArray<Uint8Array>,
    write: () => Effect.Effect<A, E>
  ): Effect.Effect<A, E | AccessDenied> => {
    const refusal = refusalOf(keys)
    return refusal === undefined ? write() : Effect.fail(refusal)
  }
  const { together, txnExpiring } = store
  return {
    ...store,
    put: (key, value, options) => unlessRefused([key], () => store.put(key, value, options)),
    delete: (key, options) => unlessRefused([key], () => store.delete(key, options)),
    txn: (txn) => unlessRefused(keysWrittenBy(txn), () => store.txn(txn)),
    ...(txnExpiring && {
      txnExpiring: (txn) => unlessRefused(keysWrittenBy(txn), () => txnExpiring(txn))
    }),
    together: together && {
      ...together,
      writeAll: (writes, judge, withExpiry) =>
        together.writeAll(
          writes,
          () => {
            const accessRefusalOf = judge?.()
            return (write) => accessRefusalOf?.(write) ?? refusalOf(keysOf(write))
          },
          withExpiry
        )
    }
  }
}

const keysWrittenBy = ({ onFailure, onSuccess }: ExpiringTxnOptions): ReadonlyArray<Uint8Array> =>
  [...onSuccess, ...onFailure].filter(({ _tag }) => _tag !== "Get").map(({ key }) => key)

const keysOf = ({ command }: KvFrame.Write): ReadonlyArray<Uint8Array> =>
  command._tag === "Txn" ? keysWrittenBy(command) : [command.key]
