/**
 * The scope of a ticket: the keys that its holder may watch, and the lowest revision.
 *
 * A request that tries to name a scope never gets a ticket without a scope.
 * Proof: `test/layers/http/KvHttpRequests.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type { Revision } from "../../domain/Ids.ts"
import * as JsonBytes from "../../domain/kv/JsonBytes.ts"
import * as Span from "../../domain/kv/Span.ts"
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
): Effect.fn.Return<Selection, KvHttpApi.Refused> {
  const fields = (yield* Effect.catch(decode(body.trim() || "{}"), () => malformed)) ?? {}
  const texts = new Map(Object.entries(fields).map(([name, value]) => [name, String(value)]))
  if (scopeNames.some((name) => name in query && query[name] !== texts.get(name))) {
    return yield* malformed
  }
  if (texts.size === 0) return { span: undefined, from: undefined }
  const { revision: from, ...names } = fields
  if (Object.keys(names).length !== 1 || from === 0) return yield* malformed
  const { key, keyBase64, prefix, prefixBase64 } = names
  const bytes = JsonBytes.bytesOf(key ?? prefix, keyBase64 ?? prefixBase64)
  if ((key ?? keyBase64) === undefined) return { span: { _tag: "Prefix", prefix: bytes }, from }
  return bytes.length === 0 ? yield* malformed : { span: Span.only(bytes), from }
})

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
