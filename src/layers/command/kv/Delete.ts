/**
 * `sealog kv delete`: deletes one key, or all keys in a range.
 *
 * A range is deleted in batches, so that other requests are served meanwhile. An interrupted command can be
 * run again. An empty prefix is rejected, so that an unset variable in a script cannot delete every key.
 * Proof: `test/e2e/KvDelete.test.ts`.
 */

import * as Arr from "effect/Array"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import type * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import type * as Scope from "effect/Scope"
import type { Revision } from "../../../domain/Ids.ts"
import type * as Span from "../../../domain/kv/Span.ts"
import * as Limits from "../../../domain/Limits.ts"
import { KvStore } from "../../../services/requests/KvStore.ts"
import * as Client from "../Client.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Key from "./Key.ts"
import * as Range from "./Range.ts"

/** The command selected no key and no range, so nothing was deleted. */
class KeysNotNamed extends Data.TaggedError("KeysNotNamed") {
  override get message() {
    return "specify a key, or a range with --prefix, --from or --until; an empty --prefix is refused because it matches all keys"
  }
}

/** The most transactions in flight at once. */
const concurrency = 4

const deleteKey = Effect.fnUntraced(function* (options: Client.Given, key: Uint8Array) {
  const client = yield* Client.connectToWrite(options)
  const { deleted, revision } = yield* Progress.untilAnswered(client.delete(key))
  yield* Output.answer({
    json: { deleted, revision },
    text: deleted ? `deleted at revision ${revision}` : "no such key, nothing deleted"
  })
})

const deleteSpan = Effect.fnUntraced(function* (options: Client.Given, span: Span.Span) {
  const { range, txn } = yield* Client.service(options, KvStore)
  const progress = yield* Progress.make({ unit: "keys" })
  let deletedCount = 0
  let revision = 0 as Revision
  const deleteBatch = Effect.fnUntraced(function* (keys: ReadonlyArray<Uint8Array>) {
    const onSuccess = keys.map((key) => ({ _tag: "Delete", key }) as const)
    const answer = yield* txn({ compares: [], onSuccess, onFailure: [] })
    const count = answer.results.filter((each) => each._tag === "Deleted" && each.deleted).length
    deletedCount += count
    progress.add(count)
    revision = Math.max(revision, answer.revision) as Revision
  })
  let continuation: Uint8Array | undefined
  do {
    const page = yield* range({
      ...{ span, limit: Limits.rangeEntriesMax },
      ...(continuation === undefined ? {} : { continuation })
    })
    const keys = page.entries.map(({ key }) => key)
    const batches = Arr.chunksOf(keys, Limits.transactionOperationsMax)
    yield* Effect.forEach(batches, deleteBatch, { concurrency, discard: true })
    revision = Math.max(revision, page.revision) as Revision
    continuation = page.continuation
  } while (continuation !== undefined)
  yield* Output.answer({
    json: { deletedCount, revision },
    text: `deleted ${deletedCount} ${deletedCount === 1 ? "key" : "keys"}, the last at revision ${revision}`
  })
})

export const command = Command.make(
  "delete",
  { key: Argument.optional(Key.key), ...Range.spanFlags },
  Effect.fnUntraced(function* ({
    key,
    ...options
  }): Effect.fn.Return<void, Error, GlobalFlag.Setting.Identifier<"json"> | Scope.Scope> {
    yield* Range.eitherOr(key, options)
    if (Option.isSome(key)) {
      return yield* deleteKey(options, yield* Key.bytesOf(key.value, options.isBase64))
    }
    const span = yield* Range.spanOf(options)
    const isNamed = span._tag === "Prefix" ? span.prefix.length > 0 : Range.isGiven(options)
    if (!isNamed) return yield* new KeysNotNamed()
    yield* deleteSpan(options, span)
  }, Effect.scoped)
).pipe(
  Command.withDescription("Delete a key or all keys in a range; a missing key is not an error")
)
