/**
 * `restoreKeys`: checks a program's options, and runs `KvRestore`.
 *
 * An unknown option is refused, because an ignored `dryRun` or bound would write the wrong keys.
 * Proof: `test/layers/node/restore/KvRestore.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type * as KeyDifference from "../../../domain/replication/snapshot/KeyDifference.ts"
import type { KekProvider } from "../../../services/encryption/KekProvider.ts"
import type { KvStore } from "../../../services/store/KvStore.ts"
import * as ByteArguments from "../../base/calls/ByteArguments.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import type * as InputFile from "../../procedures/InputFile.ts"
import type * as Procedure from "../../procedures/Procedure.ts"
import * as KvRestore from "./KvRestore.ts"
import * as SnapshotReading from "./SnapshotReading.ts"

/** The snapshot that {@link restoreKeys} reads, and the keys that it may write. */
export interface Options {
  /**
   * A snapshot file, or a stream of its bytes. A file is checked whole before the first write. From a stream,
   * a selection above 1,024 keys or 8 MiB is written as it arrives.
   */
  readonly from: InputFile.Source
  /**
   * Exactly one `key`, or the keys that satisfy all the bounds. Unless `all` or `dryRun` is set, there must
   * be a bound, and no bound may be empty or `undefined`.
   */
  readonly keys:
    | { readonly key: string | Uint8Array }
    | {
        readonly prefix?: string | Uint8Array
        readonly from?: string | Uint8Array
        readonly until?: string | Uint8Array
        readonly all?: boolean
      }
  /** Also replaces changed keys, and so discards writes from before this run. Default: false. */
  readonly overwrite?: boolean | undefined
  /** Only reports the differences. Default: false. */
  readonly dryRun?: boolean | undefined
  /** Accepts a snapshot that another cluster saved. Default: false. */
  readonly otherCluster?: boolean | undefined
  /** Accepts a snapshot whose origin cannot be verified. Default: false. */
  readonly allowsUnauthenticated?: boolean | undefined
  /** The fingerprint of the cluster that must have signed the snapshot: 32 to 64 hex digits. */
  readonly fingerprint?: string | undefined
}

const switches = ["overwrite", "dryRun", "otherCluster", "allowsUnauthenticated"]
const { only, switchOf } = OptionArguments

/**
 * Puts missing keys from a snapshot back into a running store, like `sealog kv restore`. It works on the
 * `KvStore` of a client or of an embedded node. It deletes no key, and a put that is made while it runs
 * always wins. A key that is deleted meanwhile can still come back.
 *
 * A skipped key is no failure, so check the counts, such as `damaged`. A restore is safe to run again.
 *
 * @example
 * ```ts
 * const procedure = restoreKeys({ from: "monday.snapshot", keys: { prefix: "shop/" } })
 * const { restored } = yield* runProcedure(procedure)
 * ```
 */
export const restoreKeys = (
  options: Options
): Procedure.Procedure<
  KeyDifference.Counts,
  KvRestore.Event,
  KvRestore.Failure,
  KekProvider | KvStore
> =>
  Stream.unwrap(
    Effect.gen(function* () {
      const rules = only("from", "keys", "fingerprint", ...switches)
      const { fingerprint, from, keys, ...rest } = OptionArguments.of("restoreKeys", options, rules)
      const allowsUnauthenticated = switchOf(rest, "allowsUnauthenticated")
      return KvRestore.make({
        keys: selectionOf(keys),
        overwrite: switchOf(rest, "overwrite"),
        dryRun: switchOf(rest, "dryRun"),
        otherCluster: switchOf(rest, "otherCluster"),
        authentication: { allowsUnauthenticated, fingerprint },
        input: yield* SnapshotReading.openSource(from)
      })
    })
  ).pipe(
    Stream.tap((event) =>
      event._tag === "Warning" ? Effect.logWarning(event.message) : Effect.void
    )
  )

type Fields = Readonly<Record<string, unknown>>

function selectionOf(keys: Options["keys"]): KvRestore.Selection {
  const rules = only("key", "prefix", "from", "until", "all")
  const fields: Fields = OptionArguments.of("`keys`", keys, rules)
  if ("key" in fields) {
    if (Object.keys(fields).length === 1) return { key: ByteArguments.of(fields.key, "key") }
    throw OptionArguments.refusal("`keys` takes either a `key` or a range")
  }
  // A bound that is `undefined` usually comes from an unset variable, so it counts as empty.
  const boundOf = (name: string, what: ByteArguments.Argument) =>
    name in fields ? ByteArguments.of(fields[name] ?? "", what) : undefined
  const all = switchOf(fields, "all")
  return {
    prefix: all && fields.prefix === "" ? undefined : boundOf("prefix", "prefix"),
    from: boundOf("from", "bound `from`"),
    until: boundOf("until", "bound `until`"),
    all
  }
}
