/**
 * Puts keys from a snapshot file back into a running store (SPEC §16). `KvRestorePage` writes the keys.
 *
 * A regular file is checked whole before the first write. Every failure but `RestoreStopped` means that
 * nothing was written. Proof: `test/layers/node/restore/KvRestore.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { ClusterId } from "../../../domain/Ids.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import * as KeyDifference from "../../../domain/replication/snapshot/KeyDifference.ts"
import type { Head } from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as Span from "../../../domain/store/kv/Span.ts"
import * as Txn from "../../../domain/store/kv/Txn.ts"
import type { KekProvider } from "../../../services/encryption/KekProvider.ts"
import { KvStore } from "../../../services/store/KvStore.ts"
import * as InputFile from "../../procedures/InputFile.ts"
import * as Procedure from "../../procedures/Procedure.ts"
import * as KvRestorePage from "./KvRestorePage.ts"
import * as SnapshotKeys from "./SnapshotKeys.ts"
import * as SnapshotReading from "./SnapshotReading.ts"

/** One key, or the keys that satisfy all the bounds. `all` allows a range without a bound. */
export type Selection = { readonly key: Uint8Array } | (Span.Bounds & { readonly all: boolean })

export interface Options {
  readonly input: InputFile.Input
  readonly keys: Selection
  readonly overwrite: boolean
  readonly dryRun: boolean
  readonly otherCluster: boolean
  /** True if an error names the flags of the command, instead of the options of the library. */
  readonly isOfCommand?: boolean
  readonly authentication: SnapshotReading.Authentication
  /** Receives the differences of a page whose writes are interrupted, because the stream has then ended. */
  readonly reportLast?: Report
}

/** A progress event of `restoreKeys`. The step `check` runs only for a regular file, and not in a dry run. */
export type Event =
  | Procedure.Step<"check" | "restore">
  | InputFile.Read
  /** Describes the snapshot, before its first key is compared. */
  | { readonly _tag: "Opened"; readonly head: Head; readonly isAuthenticated: boolean }
  /** The restore goes on, unless you end the stream here. */
  | { readonly _tag: "Warning"; readonly message: string }
  /** The next keys that differ from the snapshot or were written, in order. */
  | {
      readonly _tag: "Differences"
      readonly differences: ReadonlyArray<KeyDifference.KeyDifference>
    }

/** The errors of `restoreKeys`. Only after `RestoreStopped` can keys have been written. */
export type Failure = Effect.Error<ReturnType<typeof restore>>

/** A restore needs a key, bounds that are not doubtful, or `all`. Nothing was written. */
export class KeysNotSelected extends ReadableError.Tagged("KeysNotSelected")<{
  /** The doubtful bound, if there is one. */
  readonly doubt?: Span.Doubt | undefined
  readonly isOfCommand?: boolean | undefined
}> {
  override get message(): string {
    if (this.doubt !== undefined)
      return `nothing was restored, because ${Span.adviceOf(this.doubt, this.isOfCommand === true)}`
    return "nothing was restored. Pass a key, or a range with --prefix, --from or --until. To restore every key, pass --all (in a program, `all: true`)"
  }
}

/** Another cluster saved the snapshot. Nothing was written. */
export class SnapshotOfOtherCluster extends ReadableError.Tagged("SnapshotOfOtherCluster")<{
  /** The cluster that saved the snapshot. */
  readonly savedBy: ClusterId
  /** The cluster of the store, or `undefined` if the `KvStore` has no `identity`. */
  readonly clusterId: ClusterId | undefined
}> {
  override get message(): string {
    return `the snapshot is from cluster ${this.savedBy}, but the store belongs to ${this.clusterId === undefined ? "an unknown cluster" : `cluster ${this.clusterId}`}; nothing was restored. Check the file and the address. If both are right, as after a restore of the whole cluster, pass --other-cluster (in a program, \`otherCluster: true\`)`
  }
}

type Report = Procedure.Report<Event>

const plaintextWarning =
  "the snapshot's values are encrypted, but this other cluster is not fully encrypted, so restored values lie on its disks in plaintext. To encrypt it, run `sealog encryption enable`"

export const make = (
  options: Options
): Procedure.Procedure<KeyDifference.Counts, Event, Failure, KekProvider | KvStore> =>
  Procedure.make((report: Report) => SnapshotReading.withOneKekLoad(restore(options, report)))

const restore = Effect.fnUntraced(function* (options: Options, report: Report) {
  const {
    authentication,
    dryRun,
    otherCluster,
    overwrite,
    reportLast = () => Effect.void
  } = options
  const span = yield* spanOf(options)
  const store = yield* KvStore
  // This read is linearizable, and precedes the slow work: loading the KEK, and checking the file.
  const overwritesThrough =
    overwrite && !dryRun ? (yield* store.range({ span: Span.empty, limit: 1 })).revision : undefined
  const identity = store.identity && (yield* store.identity)
  const isOwn = ({ clusterId }: Head) => clusterId === identity?.clusterId
  const accept = (head: Head) =>
    otherCluster || isOwn(head)
      ? Effect.void
      : new SnapshotOfOtherCluster({ savedBy: head.clusterId, clusterId: identity?.clusterId })
  const counts = { ...KeyDifference.none }
  const addTo = (send: Report) => (findings: ReadonlyArray<KeyDifference.KeyDifference>) => {
    for (const { state } of findings) counts[state] += 1
    const differences = findings
      .filter(({ state }) => state !== "same")
      // The key is a view of a buffer that also holds values.
      .map((finding) => ({ ...finding, key: new Uint8Array(finding.key) }))
    return differences.length === 0 ? Effect.void : send({ _tag: "Differences", differences })
  }
  let [isOpened, needsWarning] = [false, identity?.isEncrypted === false]
  const take = Effect.fnUntraced(function* (page: SnapshotKeys.Page) {
    if (!isOpened) yield* report({ _tag: "Opened", ...page.origin })
    isOpened = true
    if (needsWarning && !isOwn(page.origin.head) && page.rows.some(({ isSealed }) => isSealed)) {
      needsWarning = false
      yield* report({ _tag: "Warning", message: plaintextWarning })
    }
    yield* KvRestorePage.restore(page, {
      store,
      overwritesThrough,
      dryRun,
      report: addTo(report),
      onInterrupt: addTo(reportLast)
    })
  })
  const reading = { span, authentication, limits: KvRestorePage.limits, accept }
  yield* Effect.mapError(readChecked(options, reading, take, report), (cause) =>
    counts.restored + counts.replaced + counts.unknown === 0
      ? cause
      : new KeyDifference.RestoreStopped({ counts, cause })
  )
  return counts as KeyDifference.Counts
})

const spanOf = Effect.fnUntraced(function* ({ dryRun, isOfCommand, keys }: Options) {
  if ("key" in keys) {
    const refusal = Txn.keyRefusalOf(keys.key)
    return refusal === undefined ? Span.only(keys.key) : yield* refusal
  }
  const doubt = Span.doubtOf(keys)
  // In a read, an empty bound means every key.
  if (dryRun ? doubt?.problem === "outside" : doubt || !(keys.all || Span.isNamed(keys)))
    return yield* new KeysNotSelected({ doubt, isOfCommand })
  return Span.of(keys)
})

/** Passes the pages to `take`. If the input can be read twice, that begins only after a whole reading. */
const readChecked = Effect.fnUntraced(function* <E, Refusal>(
  { dryRun, input }: Options,
  reading: SnapshotKeys.Options<Refusal>,
  take: (page: SnapshotKeys.Page) => Effect.Effect<void, E>,
  report: Report
) {
  const source = InputFile.reporting(input, report)
  let first: SnapshotKeys.Page | undefined
  if (input.isRepeatable && !dryRun) {
    yield* report({ _tag: "Step", step: "check" })
    yield* SnapshotKeys.read(source, reading, (page) =>
      Effect.sync(() => {
        first ??= page
      })
    )
  }
  yield* report({ _tag: "Step", step: "restore" })
  if (first?.isLast === true) return yield* take(first)
  const checked = first?.origin.head
  yield* SnapshotKeys.read(source, reading, (page) =>
    checked === undefined || isSameFile(checked, page.origin.head)
      ? take(page)
      : Effect.fail<E | SnapshotReading.SnapshotFileUnreadable>(
          SnapshotReading.unreadable(input.name)(new Error("it was replaced after its check"))
        )
  )
})

const isSameFile = (a: Head, b: Head): boolean =>
  a.clusterId === b.clusterId && a.index === b.index && a.savedAtMillis === b.savedAtMillis
