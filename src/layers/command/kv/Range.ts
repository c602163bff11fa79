/**
 * `sealog kv range`: one page of keys, in order (SPEC §7).
 *
 * A page that is not the last says with what continuation the next one is asked for. Proof:
 * `test/e2e/KvRange.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Span from "../../../domain/kv/Span.ts"
import * as Limits from "../../../domain/Limits.ts"
import type { RangePage } from "../../../services/requests/KvStore.ts"
import * as Client from "../Client.ts"
import * as Flags from "../Flags.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Key from "./Key.ts"

class TwoSpans extends Data.TaggedError("TwoSpans") {
  override get message() {
    return "--prefix was given together with --from or --until; give the one or the others"
  }
}

class KeyAndSpan extends Data.TaggedError("KeyAndSpan") {
  override get message() {
    return "a key was given together with --prefix, --from or --until; give the one or the others"
  }
}

const decodeBase64 = Schema.decodeUnknownOption(Schema.Uint8ArrayFromBase64)

/** Which keys a command is about. */
export const spanFlags = {
  ...Client.flags,
  prefix: Flag.String("prefix").pipe(
    Flag.withDescription("Keys that begin so; default: all keys"),
    Flag.optional
  ),
  from: Flag.String("from").pipe(
    Flag.withMetavar("KEY"),
    Flag.withDescription("First key; default: the first of all"),
    Flag.optional
  ),
  until: Flag.String("until").pipe(
    Flag.withMetavar("KEY"),
    Flag.withDescription("Key before which to stop; default: the end of all keys"),
    Flag.optional
  ),
  isBase64: Key.isBase64
}

const flags = {
  ...spanFlags,
  limit: Flag.Int("limit").pipe(
    Flag.withDescription(`Entries at most, 1 to ${Limits.rangeEntriesMax}; 4 MiB end a page too`),
    Flag.withDefault(1_000)
  ),
  continuation: Flag.String("continuation").pipe(
    Flag.withMetavar("BASE64"),
    Flag.withDescription("As the page before printed it: go on behind its last key"),
    Flag.filterMap(
      (text) => decodeBase64(text),
      () => "Expected the continuation that the page before has printed"
    ),
    Flag.optional
  ),
  stale: Flags.stale
}

interface GivenSpan {
  readonly prefix: Option.Option<string>
  readonly from: Option.Option<string>
  readonly until: Option.Option<string>
}

/** Is any of these flags there? */
export const isGiven = ({ from, prefix, until }: GivenSpan): boolean =>
  [prefix, from, until].some(Option.isSome)

/** Of commands that take a key or a range. */
export const eitherOr = (
  key: Option.Option<string>,
  given: GivenSpan
): Effect.Effect<void, KeyAndSpan> =>
  Option.isSome(key) && isGiven(given) ? Effect.fail(new KeyAndSpan()) : Effect.void

export const spanOf = Effect.fnUntraced(function* (
  given: GivenSpan & { readonly isBase64: boolean }
) {
  const [prefix, from, until] = yield* Effect.forEach(
    [given.prefix, given.from, given.until],
    Option.match({
      onNone: () => Effect.undefined,
      onSome: (typed) => Key.bytesOf(typed, given.isBase64)
    })
  )
  if (from === undefined && until === undefined) {
    return prefix === undefined ? Span.all : ({ _tag: "Prefix", prefix } as const)
  }
  if (prefix !== undefined) return yield* new TwoSpans()
  return { _tag: "Between", from: from ?? new Uint8Array(0), until } as const
})

const print = Effect.fnUntraced(function* ({ continuation, entries, revision }: RangePage) {
  const next = continuation && Buffer.from(continuation).toString("base64")
  if (yield* Output.Json) {
    const page = {
      entries: entries.map(({ key, ...value }) => ({
        ...Output.inBothForms("key", key),
        ...Output.found(value)
      })),
      revision,
      isComplete: next === undefined,
      ...(next === undefined ? {} : { continuation: next })
    }
    yield* Output.line(JSON.stringify(page))
  } else {
    for (const { key, value } of entries) {
      const columns = [key, value].map(Output.printable)
      yield* Output.line(columns.join("\t"))
    }
  }
  // Also of a page for a program: one that takes it for all would lose the rest without a word.
  if (next !== undefined) {
    yield* Output.complain(`there is more: go on with --continuation ${next}`)
  }
})

export const command = Command.make(
  "range",
  flags,
  Effect.fnUntraced(function* ({ continuation, limit, stale, ...given }) {
    const span = yield* spanOf(given)
    const client = yield* Client.connect(given)
    const after = Option.getOrUndefined(continuation)
    const page = yield* Progress.untilAnswered(
      client.range({ span, limit, continuation: after, stale })
    )
    yield* print(page)
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Print keys and values in order; each page is of one moment, the next may be of a later one"
  )
)
