/**
 * The scope of a ticket: the keys that its holder may watch, and the lowest revision.
 *
 * Proof: `test/layers/http/KvHttpRequests.test.ts`.
 */
import { isUtf8 } from "node:buffer"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type { Revision } from "../../domain/Ids.ts"
import * as PrefixPattern from "../../domain/membership/grants/PrefixPattern.ts"
import * as JsonBytes from "../../domain/store/kv/JsonBytes.ts"
import * as Span from "../../domain/store/kv/Span.ts"
import * as KvHttpApi from "./KvHttpApi.ts"
import type { Scope } from "./Tickets.ts"

/** The keys and the first revision that a request names, if it names them. */
export interface Selection {
  readonly span: Span.Span | undefined
  readonly from: Revision | undefined
}

const decode = Schema.decodeUnknownEffect(
  Schema.fromJsonString(Schema.NullOr(KvHttpApi.TicketRequest)),
  { onExcessProperty: "error" }
)
const scopeNames = [...Object.keys(KvHttpApi.TicketRequest.fields), "from", "until", "base64"]
const malformed = KvHttpApi.invalid(
  'a ticket needs a JSON body with one key or one prefix, and optionally a revision from 1, such as {"prefix":"public/","revision":7}'
)

/** Reads the request for a ticket. The URL may repeat a field of the body, but cannot replace it. */
export const parse = Effect.fnUntraced(function* (
  body: string,
  query: Readonly<Record<string, unknown>>
): Effect.fn.Return<Selection & Pick<Scope, "span">, KvHttpApi.Refused> {
  const fields = (yield* Effect.catch(decode(body.trim() || "{}"), () => malformed)) ?? {}
  const texts = new Map(Object.entries(fields).map(([name, value]) => [name, String(value)]))
  if (scopeNames.some((name) => name in query && query[name] !== texts.get(name))) {
    return yield* malformed
  }
  const { revision: from, ...names } = fields
  if (Object.keys(names).length !== 1 || from === 0) return yield* malformed
  const { key, keyBase64, prefix, prefixBase64 } = names
  if ((key ?? keyBase64) !== undefined) {
    const bytes = JsonBytes.bytesOf(key, keyBase64)
    return bytes.length === 0 ? yield* malformed : { span: Span.only(bytes), from }
  }
  const text = prefix === undefined ? undefined : PrefixPattern.prefixOf(prefix)
  const isUnclear = prefixBase64 === undefined ? text === undefined : isOpenText(prefixBase64)
  if (isUnclear) return yield* KvHttpApi.invalid(`${PrefixPattern.advice}, in the field "prefix"`)
  return { span: { _tag: "Prefix", prefix: JsonBytes.bytesOf(text, prefixBase64) }, from }
})

/** Whether the bytes are text without a final separator. A binary prefix has no separators. */
function isOpenText(bytes: Uint8Array): boolean {
  const text = Buffer.from(bytes).toString()
  return isUtf8(bytes) && !/\p{Cc}/u.test(text) && !PrefixPattern.endsInSeparator(text)
}

/** Refuses a watch that exceeds the scope. The scope supplies the parts that the watch does not name. */
export function confine(
  scope: Scope,
  { from = scope.from, span = scope.span }: Selection
): Effect.Effect<Scope, KvHttpApi.NotAllowed> {
  const deny = (message: string) =>
    Effect.fail(new KvHttpApi.NotAllowed({ error: "AccessDenied", message }))
  if (!Span.contains(scope.span, span)) {
    return deny("the ticket does not cover these keys; request a ticket for them")
  }
  return from < scope.from
    ? deny(`the ticket begins at revision ${scope.from}; request a ticket for an earlier revision`)
    : Effect.succeed({ span, from })
}
