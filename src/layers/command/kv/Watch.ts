/**
 * `sealog kv watch`: prints changes as they happen, line by line. It ends when the reader closes the pipe.
 * With `--past`, it prints the changes that the history holds.
 *
 * Proof: `test/e2e/Watch.test.ts`, `test/layers/command/WatchPast.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import type * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import { Revision } from "../../../domain/Ids.ts"
import type { Change, ChangeSet } from "../../../domain/store/watch/Change.ts"
import { Watch } from "../../../services/store/Watch.ts"
import * as PastChanges from "../../library/values/PastChanges.ts"
import * as Client from "../Client.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"
import * as Key from "./Key.ts"
import * as Range from "./Range.ts"

const jsonOf = (change: Change) => ({
  change: change._tag === "Put" ? "put" : "delete",
  ...Output.inBothForms("key", change.key),
  ...(change._tag === "Put"
    ? {
        ...Output.inBothForms("value", change.value),
        createRevision: change.createRevision
      }
    : {})
})

const textOf = (revision: Revision, change: Change): string =>
  [
    ...[revision, change._tag === "Put" ? "put" : "delete", Output.printable(change.key)],
    ...(change._tag === "Put" ? [Output.printable(change.value)] : [])
  ].join("\t")

/** Prints one line per change. With `--json`, all changes of one revision share a line. */
const print = ({ changes, revision }: ChangeSet) =>
  Effect.gen(function* () {
    return yield* Output.lines(
      (yield* Output.Json)
        ? [JSON.stringify({ revision, changes: changes.map(jsonOf) })]
        : changes.map((change) => textOf(revision, change))
    )
  })

const textOfExtent = ({ newest, since }: PastChanges.Extent): string =>
  since > Math.max(newest, 1)
    ? `no history was kept up to revision ${newest}, or it was purged, or this client got access to these keys later; the history starts at revision ${since}. To keep it without watchers, start every member with --keep-history`
    : `the history starts at revision ${since}`

/** The start of the history goes to stderr, so that stdout has the same form as in any watch. */
const printPast = Effect.fnUntraced(function* (query: Omit<PastChanges.Query, "onStart">) {
  const extent = yield* Deferred.make<PastChanges.Extent>()
  const onStart = (known: PastChanges.Extent) => Deferred.succeed(extent, known)
  yield* Stream.runForEachWhile(PastChanges.of({ ...query, onStart }), print)
  yield* Output.complain(textOfExtent(yield* Deferred.await(extent)))
})

export const command = Command.make(
  "watch",
  {
    key: Key.optionalKey,
    revision: Flag.Int("revision").pipe(
      Flag.withDescription("First revision to print; default: only new changes"),
      Flag.filter(Schema.is(Revision), () => "Expected a revision of the store, 0 or more"),
      Flags.given
    ),
    isPast: Flags.toggle("past", "Print the changes that the history holds, and exit"),
    ...Range.spanFlags
  },
  Effect.fnUntraced(function* ({
    isPast,
    key,
    revision,
    ...options
  }): Effect.fn.Return<void, Error, GlobalFlag.Setting.Identifier<"json"> | Scope.Scope> {
    const span = yield* Range.selectionOf(key, options)
    const from = revision as Revision | undefined
    if (isPast) {
      return yield* Effect.provideContext(
        printPast({ span, from }),
        yield* Client.services(options)
      )
    }
    const { changes } = yield* Client.service(options, Watch)
    yield* Stream.runForEachWhile(changes({ span, from }), print)
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Print changes to a key, a range or all keys, until the command is stopped"
  )
)
