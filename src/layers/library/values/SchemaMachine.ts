/**
 * Defines a state machine with schemas. The machine and its callers work with typed values, and
 * `SchemaBytes` converts between values and bytes.
 *
 * A request that the schema cannot decode would halt every replica if it reached the log. So each request is
 * encoded and decoded again before it is proposed, and fails locally if it is invalid.
 * Proof: `test/layers/library/values/SchemaMachine.test.ts`, `test/examples/LedgerBytes.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { Malformed } from "../../../domain/base/bytes/Errors.ts"
import type { SessionSequence } from "../../../domain/replication/log/Request.ts"
import type { ValueReader, ValueStore } from "../../../domain/store/machine/ValueStore.ts"
import {
  Replica,
  type ReplicaReadFailure,
  type ReplicaWriteFailure
} from "../../../services/store/Replica.ts"
import { StateMachine } from "../../../services/store/StateMachine.ts"
import * as SchemaBytes from "./SchemaBytes.ts"

/** The schemas of a state machine's inputs and outputs. */
export interface Schemas<Request, Result, Query, Answer, Refusal extends Tagged> {
  /** The machine's name in error messages, such as "ledger". */
  readonly name: string
  /**
   * The schema of a write. Requests stay in the log, so a changed schema must still decode the old requests.
   */
  readonly request: SchemaBytes.StorableSchema<Request>
  /** The schema of what `apply` returns for a request. */
  readonly result: SchemaBytes.StorableSchema<Result>
  /** The schema of a read. Queries are not written to the log. */
  readonly query: SchemaBytes.StorableSchema<Query>
  /** The schema of what `read` returns for a query. */
  readonly answer: SchemaBytes.StorableSchema<Answer>
  /**
   * The schema of a refusal, which is an error with a `_tag`. If `apply` or `read` returns a refusal, the
   * caller's effect fails with it. A result or an answer must not have the same `_tag` as a refusal.
   */
  readonly refusal?: SchemaBytes.StorableSchema<Refusal>
}

/** A refusal needs a `_tag`, which distinguishes it from a result. */
type Tagged = {
  readonly _tag: string
}

/**
 * The machine's logic. It must be deterministic, like a `StateMachine`. If `apply` throws, the node halts.
 */
export interface Meaning<Request, Result, Query, Answer, Refusal> {
  /**
   * Applies one committed request. Returning a refusal does not roll back the writes that `apply` has already
   * made.
   */
  readonly apply: (request: Request, store: ValueStore) => Result | Refusal
  /**
   * Answers a query without changing anything. If `read` throws, only that query fails, and the node keeps
   * running.
   */
  readonly read: (query: Query, store: ValueReader) => Answer | Refusal
}

/**
 * A typed `Replica`. `SchemaError` means that the request or query does not match its schema, so nothing was
 * proposed. If a request is applied but its result cannot be decoded, the call dies with `Malformed`.
 */
export interface SchemaReplica<Request, Result, Query, Answer, Refusal> {
  /**
   * Proposes a request, and returns its result once it is applied. If `apply` returns a refusal, the effect
   * fails with it.
   */
  readonly propose: (
    request: Request
  ) => Effect.Effect<Result, Refusal | ReplicaWriteFailure | Schema.SchemaError>
  /** Like `propose`, but within a session. A retry with the same sequence number returns the first result. */
  readonly proposeOnce: (
    request: Request,
    write: SessionSequence
  ) => Effect.Effect<Result, Refusal | ProposeOnceFailure | Schema.SchemaError>
  /** Queries the machine linearizably. With `stale`, the node answers at once from its own applied state. */
  readonly read: (
    query: Query,
    options?: {
      /** Reads the node's own applied state, which may lag behind the cluster. Default: false. */
      readonly stale?: boolean | undefined
    }
  ) => Effect.Effect<Answer, Refusal | ReplicaReadFailure | Schema.SchemaError>
}

/** The errors of a write within a session. */
type ProposeOnceFailure = Effect.Error<ReturnType<Replica["Service"]["proposeOnce"]>>

/** The two sides of a typed state machine: a layer for the node, and a replica for the callers. */
export interface SchemaMachine<Request, Result, Query, Answer, Refusal> {
  /** Builds the `StateMachine` layer to provide to a node. */
  readonly layer: (
    meaning: Meaning<Request, Result, Query, Answer, Refusal>
  ) => Layer.Layer<StateMachine>
  /** The typed replica through which callers propose and read. */
  readonly replica: Effect.Effect<
    SchemaReplica<Request, Result, Query, Answer, Refusal>,
    never,
    Replica
  >
}

/**
 * Defines a state machine with schemas, so that neither the machine nor its callers handle bytes. Each
 * request is checked against its schema before it is proposed, so an invalid request never reaches the log.
 */
export function make<Request, Result, Query, Answer, Refusal extends Tagged = never>({
  answer,
  name,
  query,
  refusal,
  request,
  result
}: Schemas<Request, Result, Query, Answer, Refusal>): SchemaMachine<
  Request,
  Result,
  Query,
  Answer,
  Refusal
> {
  SchemaBytes.requireSchemas({ request, result, query, answer, ...(refusal && { refusal }) })
  const requests = SchemaBytes.make(request, `${name} request`)
  const results = makeOutcomes(result, refusal, `${name} result`)
  const queries = SchemaBytes.make(query, `${name} query`)
  const answers = makeOutcomes(answer, refusal, `${name} answer`)

  const layer = (meaning: Meaning<Request, Result, Query, Answer, Refusal>) =>
    Layer.succeed(StateMachine, {
      canApply: (bytes) => Result.isSuccess(requests.decode(bytes)),
      apply: (bytes, store) => results.encode(meaning.apply(requests.decodeOrThrow(bytes), store)),
      read: (bytes, store) => answers.encode(meaning.read(queries.decodeOrThrow(bytes), store))
    })

  const resultOf = (bytes: Uint8Array) =>
    Effect.flatMap(Effect.orDie(Effect.fromResult(results.decode(bytes))), Effect.fromResult)
  const answerOf = (bytes: Uint8Array) =>
    Effect.flatMap(Effect.fromResult(answers.decode(bytes)), Effect.fromResult)

  const wrapReplica = (
    replica: Replica["Service"]
  ): SchemaReplica<Request, Result, Query, Answer, Refusal> => ({
    propose: (input) =>
      encodeInput(requests, input).pipe(Effect.flatMap(replica.propose), Effect.flatMap(resultOf)),
    proposeOnce: (input, write) =>
      encodeInput(requests, input).pipe(
        Effect.flatMap((bytes) => replica.proposeOnce(bytes, write)),
        Effect.flatMap(resultOf)
      ),
    read: (input, options) =>
      encodeInput(queries, input).pipe(
        Effect.flatMap((bytes) => replica.read(bytes, options)),
        Effect.flatMap(answerOf)
      )
  })
  return { layer, replica: Effect.map(Replica, wrapReplica) }
}

/** Encodes and decodes a machine's output, which is either a success value or a refusal. */
interface Outcomes<A, Refusal> {
  readonly encode: (outcome: A | Refusal) => Uint8Array
  readonly decode: (bytes: Uint8Array) => Result.Result<Result.Result<A, Refusal>, Malformed>
}

function makeOutcomes<A, Refusal>(
  schema: SchemaBytes.StorableSchema<A>,
  refusal: SchemaBytes.StorableSchema<Refusal> | undefined,
  format: string
): Outcomes<A, Refusal> {
  const isRefusal = refusal && Schema.is(refusal)
  const either = refusal === undefined ? schema : Schema.Union([refusal, schema])
  const { decode, encode } = SchemaBytes.make<A | Refusal>(either, format)
  return {
    encode,
    decode: (bytes) =>
      Result.map(decode(bytes), (outcome) =>
        isRefusal?.(outcome) ? Result.fail(outcome) : Result.succeed(outcome as A)
      )
  }
}

const encodeInput = <A>(bytes: SchemaBytes.SchemaBytes<A>, value: A) =>
  Effect.suspend(() => Effect.fromResult(bytes.encodeInput(value)))
