/**
 * Validates arguments that should be bytes, for programs without type checking. A `Uint8Array` is accepted,
 * and a string is converted to UTF-8. Any other argument is refused before the request is proposed. So is a
 * malformed span, lease or part of a transaction.
 *
 * The types require `Uint8Array`, so a refused argument is the caller's bug and causes an Effect defect.
 * Without this check, a write could succeed but store something other than what the caller passed. Proof:
 * `test/layers/base/calls/ByteArguments.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { LeaseId, Revision } from "../../../domain/Ids.ts"
import type { SessionSequence } from "../../../domain/replication/log/Request.ts"
import type { Span } from "../../../domain/store/kv/Span.ts"
import * as Spans from "../../../domain/store/kv/Span.ts"
import type { AnyOperation } from "../../../domain/store/kv/Txn.ts"
import {
  type Compare,
  type Operation,
  type Operator,
  operators
} from "../../../domain/store/kv/Txn.ts"
import type { KvStore, ReadOptions } from "../../../services/store/KvStore.ts"
import type { Replica } from "../../../services/store/Replica.ts"
import type { Watch } from "../../../services/store/Watch.ts"
import * as NodeGlobals from "../runtime/NodeGlobals.ts"
import * as OptionArguments from "./OptionArguments.ts"
import * as RangeOrder from "./RangeOrder.ts"

/**
 * Whether the input is a `Uint8Array`. Also accepts a `Uint8Array` from another JavaScript realm, such as a
 * test runner's sandbox.
 */
const isBytes = (input: unknown): input is Uint8Array =>
  input instanceof Uint8Array || Object.prototype.toString.call(input) === "[object Uint8Array]"

const { refusal, typeOf } = OptionArguments

/** How an error names an argument. */
export type Argument = "key" | "prefix" | "request" | "value" | "bound `from`" | "bound `until`"

/** Returns the input as bytes, or throws a `TypeError` that says which type was passed. */
export function of(input: unknown, what: Argument): Uint8Array {
  if (isBytes(input)) return input
  if (typeof input !== "string") {
    throw refusal(`a ${what} must be a Uint8Array or a string, not ${typeOf(input)}`)
  }
  if (!input.isWellFormed()) {
    throw refusal(`the ${what} has a lone surrogate, which UTF-8 cannot encode`)
  }
  return new TextEncoder().encode(input)
}

/** Defers `call`, so that the exception for an invalid argument becomes a defect. */
const calling = <A, E, R>(call: () => Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.suspend(() => {
    NodeGlobals.check()
    return call()
  })

export const isId = (input: unknown): boolean =>
  typeof input === "string" && /^[\da-f]{32}$/i.test(input)

function leaseOf(lease: LeaseId | undefined): LeaseId | undefined {
  if (OptionArguments.isAbsent(lease)) return undefined
  if (isId(lease)) return lease
  throw refusal("`lease` must be the `leaseId` of a granted lease, which has 32 hex digits")
}

/** Whether the input has the form of a session with a sequence number. */
export const isSession = (input: Partial<SessionSequence> | undefined): input is SessionSequence =>
  isId(input?.sessionId) && typeof input?.sequence === "number"

function sessionOf(session: SessionSequence | undefined): SessionSequence {
  if (isSession(session)) return session
  throw refusal("a session must have a `sessionId` of 32 hex digits, and a number as `sequence`")
}

function revisionOf(revision: Revision): Revision {
  if (typeof revision === "number") return revision
  throw refusal(`a revision must be a number, not ${typeOf(revision)}`)
}

/** Checks an option, unless it is absent. */
const optional = <A>(input: A | undefined, check: (input: A) => A): A | undefined =>
  OptionArguments.isAbsent(input) ? undefined : check(input)

/** An unknown operator would be encoded as an entry that no member can apply. */
function operatorOf(operator: Operator): Operator {
  if (operators.includes(operator)) return operator
  throw refusal(`the operator of a compare must be one of ${operators.join(", ")}`)
}

function compareOf(part: Compare): Compare {
  switch (part?._tag) {
    case "Exists":
      if (typeof part.exists !== "boolean") throw refusal("`exists` must be true or false")
      return { _tag: "Exists", key: of(part.key, "key"), exists: part.exists }
    case "Revision":
      return {
        _tag: "Revision",
        key: of(part.key, "key"),
        operator: operatorOf(part.operator),
        revision: revisionOf(part.revision)
      }
    case "Value":
      return {
        _tag: "Value",
        key: of(part.key, "key"),
        operator: operatorOf(part.operator),
        value: of(part.value, "value")
      }
    default:
      throw refusal("an item of `compares` is not a compare: build it with KvCompare")
  }
}

function anyOperationOf(part: AnyOperation): AnyOperation {
  if (part?._tag !== "ExpiringPut") return operationOf(part)
  const { expiry, key, value } = part
  if (typeof expiry !== "object" || expiry === null) throw refusal("build the put with KvOperation")
  return { _tag: "ExpiringPut", key: of(key, "key"), value: of(value, "value"), expiry }
}

function operationOf(part: AnyOperation): Operation {
  switch (part?._tag) {
    case "ExpiringPut":
      throw refusal("KvStore.txn takes no put with an expiry: use Kv.txn")
    case "Put": {
      const { key, lease, value } = OptionArguments.of("a put", part, OptionArguments.putPart)
      return { _tag: "Put", key: of(key, "key"), value: of(value, "value"), lease: leaseOf(lease) }
    }
    case "Delete":
    case "Get":
      return { _tag: part._tag, key: of(part.key, "key") }
    default:
      throw refusal("an item of a branch is not an operation: build it with KvOperation")
  }
}

/** Returns one of the three lists of a transaction. A missing list is empty. */
export function listOf<Part>(parts: ReadonlyArray<Part> = []): ReadonlyArray<Part> {
  const isList = typeof parts === "object" && parts !== null && Symbol.iterator in parts
  if (isList && !Effect.isEffect(parts)) return Array.from(parts)
  throw refusal(
    `\`compares\`, \`onSuccess\` and \`onFailure\` must be arrays, not ${typeOf(parts)}`
  )
}

/** Returns the span of the keys that satisfy all the bounds. */
export function spanWithin(bounds: { readonly [Name in keyof Spans.Bounds]?: unknown }): Span {
  const boundOf = (bound: unknown, what: Argument) =>
    bound === undefined ? undefined : of(bound, what)
  const { from, prefix, until } = bounds
  return Spans.of({
    prefix: boundOf(prefix ?? undefined, "prefix"),
    from: boundOf(from ?? undefined, "bound `from`"),
    until: boundOf(until, "bound `until`")
  })
}

function spanOf(span: Span): Span {
  if (span?._tag === "Prefix") return spanWithin({ ...span, prefix: of(span.prefix, "prefix") })
  if (span?.from === undefined) throw refusal("`span` is not a span: build it with KvSpan")
  const bounds = OptionArguments.of("a span", span, OptionArguments.between)
  return spanWithin({ ...bounds, from: of(span.from, "bound `from`") })
}

function continuationOf(continuation: Uint8Array): Uint8Array {
  if (isBytes(continuation)) return continuation
  throw refusal(`\`continuation\` must be the Uint8Array of a page, not ${typeOf(continuation)}`)
}

/** `atLeast` wins over `stale`, because a stale read could return older data. */
function readOptionsOf(options: ReadOptions): ReadOptions {
  const atLeast = optional(options.atLeast, revisionOf)
  return { atLeast, stale: options.stale === true && atLeast === undefined, room: options.room }
}

export const kvStore = (store: KvStore["Service"]): KvStore["Service"] => ({
  ...store,
  put: (key, value, input) =>
    calling(() => {
      const { lease, session } = OptionArguments.of("put", input, OptionArguments.put)
      const options = { lease: leaseOf(lease), session: optional(session, sessionOf) }
      return store.put(of(key, "key"), of(value, "value"), options)
    }),
  delete: (key, input) =>
    calling(() => {
      const { session } = OptionArguments.of("delete", input, OptionArguments.remove)
      return store.delete(of(key, "key"), { session: optional(session, sessionOf) })
    }),
  get: (key, input) =>
    calling(() => {
      const options = OptionArguments.of("get", input, OptionArguments.get)
      return store.get(of(key, "key"), { ...options, ...readOptionsOf(options) })
    }),
  range: (input) =>
    calling(() => {
      const options = OptionArguments.of("range", input, OptionArguments.range)
      const span = spanOf(options.span)
      if (typeof options.limit !== "number") {
        throw refusal(`\`limit\` must be a number, not ${typeOf(options.limit)}`)
      }
      const continuation = optional(options.continuation || undefined, continuationOf)
      return RangeOrder.read(store, { ...options, ...readOptionsOf(options), span, continuation })
    }),
  ...(store.txnExpiring && {
    txnExpiring: (input) =>
      calling(() => {
        const options = OptionArguments.ofTxn(input)
        return store.txnExpiring!({
          compares: listOf(options.compares).map(compareOf),
          onSuccess: listOf(options.onSuccess).map(anyOperationOf),
          onFailure: listOf(options.onFailure).map(anyOperationOf),
          session: optional(options.session, sessionOf),
          withExpiry: options.withExpiry === true
        })
      })
  }),
  txn: (input) =>
    calling(() => {
      const options = OptionArguments.ofTxn(input)
      return store.txn({
        compares: listOf(options.compares).map(compareOf),
        onSuccess: listOf(options.onSuccess).map(operationOf),
        onFailure: listOf(options.onFailure).map(operationOf),
        session: optional(options.session, sessionOf),
        atLeast: optional(options.atLeast, revisionOf),
        room: options.room,
        withExpiry: options.withExpiry === true
      })
    })
})

export const watch = (service: Watch["Service"]): Watch["Service"] => ({
  ...service,
  changes: (input) =>
    Stream.suspend(() => {
      NodeGlobals.check()
      const options = OptionArguments.of("a watch", input, OptionArguments.watch)
      const from = optional(options.from, revisionOf)
      return service.changes({ ...options, span: spanOf(options.span), from })
    }),
  keep: (input) =>
    calling(() => service.keep(OptionArguments.of("keep", input, OptionArguments.keep)))
})

export const replica = (service: Replica["Service"]): Replica["Service"] => ({
  ...service,
  propose: (request, ...options) =>
    calling(() => service.propose(of(request, "request"), ...options)),
  proposeOnce: (request, session) =>
    calling(() => service.proposeOnce(of(request, "request"), sessionOf(session))),
  read: (query, ...options) => calling(() => service.read(of(query, "request"), ...options))
})
