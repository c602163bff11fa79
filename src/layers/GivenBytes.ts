/**
 * What a program without types gives in the place of bytes: text is taken as UTF-8, and anything else is
 * refused before it is proposed.
 *
 * The types ask for `Uint8Array`, so a refusal is a defect. What must never happen: a write that is
 * acknowledged and has stored something else than it was given. Proof: `test/layers/GivenBytes.test.ts`.
 */
import * as Effect from "effect/Effect"
import type { Span } from "../domain/kv/Span.ts"
import type { Compare, Operation } from "../domain/kv/Txn.ts"
import type { KvStore } from "../services/requests/KvStore.ts"
import type { Replica } from "../services/requests/Replica.ts"
import type { Watch } from "../services/requests/Watch.ts"

/** Also one of another realm, as a test runner has them. */
const isBytes = (given: unknown): given is Uint8Array =>
  given instanceof Uint8Array || Object.prototype.toString.call(given) === "[object Uint8Array]"

const nameOf = (given: unknown): string =>
  given === null || typeof given !== "object" ? typeof given : given.constructor.name

/** Throws a `TypeError` that says what was given. */
export function of(given: unknown, what: "key" | "request" | "value"): Uint8Array {
  if (isBytes(given)) return given
  if (typeof given === "string") return new TextEncoder().encode(given)
  throw new TypeError(
    `a ${what} is a Uint8Array or a string, and this is ${nameOf(given)}; nothing was changed`
  )
}

/** Dies of what is thrown while the call is made. */
const calling = <A, E, R>(call: () => Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.suspend(call)

const partOf = <Part extends Compare | Operation>(part: Part): Part => ({
  ...part,
  key: of(part.key, "key"),
  ...("value" in part ? { value: of(part.value, "value") } : {})
})

const spanOf = (span: Span): Span =>
  span._tag === "Prefix"
    ? { ...span, prefix: of(span.prefix, "key") }
    : {
        ...span,
        from: of(span.from, "key"),
        until: span.until === undefined ? undefined : of(span.until, "key")
      }

export const kvStore = (store: KvStore["Service"]): KvStore["Service"] => ({
  ...store,
  put: (key, value, options) =>
    calling(() => store.put(of(key, "key"), of(value, "value"), options)),
  delete: (key, options) => calling(() => store.delete(of(key, "key"), options)),
  get: (key, options) => calling(() => store.get(of(key, "key"), options)),
  range: (options) => calling(() => store.range({ ...options, span: spanOf(options.span) })),
  txn: ({ compares, onFailure, onSuccess, ...options }) =>
    calling(() =>
      store.txn({
        ...options,
        compares: compares.map(partOf),
        onSuccess: onSuccess.map(partOf),
        onFailure: onFailure.map(partOf)
      })
    )
})

export const watch = (service: Watch["Service"]): Watch["Service"] => ({
  ...service,
  changes: (options) => service.changes({ ...options, span: spanOf(options.span) })
})

export const replica = (service: Replica["Service"]): Replica["Service"] => ({
  ...service,
  propose: (request, ...options) =>
    calling(() => service.propose(of(request, "request"), ...options)),
  proposeOnce: (request, ...options) =>
    calling(() => service.proposeOnce(of(request, "request"), ...options)),
  read: (query, ...options) => calling(() => service.read(of(query, "request"), ...options))
})
