/**
 * `sealog kv watch`: what is changed, as it is, for people and for programs that read line by line.
 *
 * Proof: `test/e2e/Watch.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import type * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import * as Stream from "effect/Stream"
import type { Revision } from "../../../domain/Ids.ts"
import * as Span from "../../../domain/kv/Span.ts"
import type { Change, ChangeSet } from "../../../domain/watch/Change.ts"
import { Watch } from "../../../services/requests/Watch.ts"
import * as Client from "../Client.ts"
import * as Output from "../Output.ts"
import * as Key from "./Key.ts"
import * as Range from "./Range.ts"

const ofJson = (change: Change) => ({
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

/** With `--json` a line for each request, with all that it has changed. */
const print = ({ changes, revision }: ChangeSet) =>
  Effect.gen(function* () {
    if (yield* Output.Json) {
      return yield* Output.line(JSON.stringify({ revision, changes: changes.map(ofJson) }))
    }
    for (const change of changes) yield* Output.line(textOf(revision, change))
  })

export const command = Command.make(
  "watch",
  {
    key: Argument.optional(Key.key),
    revision: Flag.Int("revision").pipe(
      Flag.withDescription(
        "The first revision to print; default: only what is changed from now on"
      ),
      Flag.optional
    ),
    ...Range.spanFlags
  },
  Effect.fnUntraced(function* ({
    key,
    revision,
    ...given
  }): Effect.fn.Return<void, Error, GlobalFlag.Setting.Identifier<"json"> | Scope.Scope> {
    yield* Range.eitherOr(key, given)
    const span = Option.isNone(key)
      ? yield* Range.spanOf(given)
      : Span.only(yield* Key.bytesOf(key.value, given.isBase64))
    const from = Option.getOrUndefined(revision) as Revision | undefined
    const { changes } = yield* Client.service(given, Watch)
    yield* Stream.runForEach(changes({ span, from }), print)
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Print what is changed, until it is stopped: of a key, of those of a range, or of all"
  )
)
