/**
 * A state machine that is written with schemas: it gets requests and gives results as values, and its
 * callers do the same. What lies between is `SchemaBytes`.
 *
 * A request is read back before it is proposed: one that the schema refuses fails there, and nothing is
 * proposed. What must never happen: a request in the log at which every replica halts because its schema
 * does not read it. Proof: `test/layers/program/SchemaMachine.test.ts`,
 * `test/examples/LedgerBytes.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import type { Malformed } from "../../domain/bytes/Errors.ts"
import type { SessionSequence } from "../../domain/log/Request.ts"
import type { ValueReader, ValueStore } from "../../domain/machine/ValueStore.ts"
import {
  Replica,
  type ReplicaReadFailure,
  type ReplicaWriteFailure
} from "../../services/requests/Replica.ts"
import { StateMachine } from "../../services/requests/StateMachine.ts"
import * as SchemaBytes from "./SchemaBytes.ts"

/** What a machine is asked, and what it answers. */
export interface Schemas<Request, Result, Query, Answer, Refusal extends Tagged> {
  /** What errors call it: "ledger". */
  readonly name: string
  readonly request: SchemaBytes.StorableSchema<Request>
  readonly result: SchemaBytes.StorableSchema<Result>
  readonly query: SchemaBytes.StorableSchema<Query>
  readonly answer: SchemaBytes.StorableSchema<Answer>
  /**
   * What a request or query may be answered with instead: its callers fail with it. Tagged errors, say; no
   * result and no answer has one of their tags.
   */
  readonly refusal?: SchemaBytes.StorableSchema<Refusal>
}

interface Tagged {
  readonly _tag: string
}

/** What requests mean. The rules are those of `StateMachine`: deterministic, and a throw halts the node. */
export interface Meaning<Request, Result, Query, Answer, Refusal> {
  /** A refusal is returned, and what was written before it is written. */
  readonly apply: (request: Request, store: ValueStore) => Result | Refusal
  readonly read: (query: Query, store: ValueReader) => Answer | Refusal
}

/**
 * `Replica` in the words of the machine. `SchemaError`: the request or query is none of its schema, and
 * nothing was proposed. A result that its schema does not read is a defect, `Malformed`: the request is
 * applied.
 */
export interface SchemaReplica<Request, Result, Query, Answer, Refusal> {
  readonly propose: (
    request: Request
  ) => Effect.Effect<Result, Refusal | ReplicaWriteFailure | Schema.SchemaError>
  readonly proposeOnce: (
    request: Request,
    write: SessionSequence
  ) => Effect.Effect<Result, Refusal | ProposeOnceFailure | Schema.SchemaError>
  readonly read: (
    query: Query,
    options?: { readonly stale?: boolean | undefined }
  ) => Effect.Effect<Answer, Refusal | ReplicaReadFailure | Schema.SchemaError>
}

type ProposeOnceFailure = Effect.Error<ReturnType<Replica["Service"]["proposeOnce"]>>

export interface SchemaMachine<Request, Result, Query, Answer, Refusal> {
  /** The state machine, for a node. */
  readonly layer: (
    meaning: Meaning<Request, Result, Query, Answer, Refusal>
  ) => Layer.Layer<StateMachine>
  /** The replica, for its callers. */
  readonly replica: Effect.Effect<
    SchemaReplica<Request, Result, Query, Answer, Refusal>,
    never,
    Replica
  >
}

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
  const requests = SchemaBytes.make(request, `${name} request`)
  const results = outcomes(result, refusal, `${name} result`)
  const queries = SchemaBytes.make(query, `${name} query`)
  const answers = outcomes(answer, refusal, `${name} answer`)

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

  const over = (
    replica: Replica["Service"]
  ): SchemaReplica<Request, Result, Query, Answer, Refusal> => ({
    propose: (asked) =>
      encoded(requests, asked).pipe(Effect.flatMap(replica.propose), Effect.flatMap(resultOf)),
    proposeOnce: (asked, write) =>
      encoded(requests, asked).pipe(
        Effect.flatMap((bytes) => replica.proposeOnce(bytes, write)),
        Effect.flatMap(resultOf)
      ),
    read: (asked, options) =>
      encoded(queries, asked).pipe(
        Effect.flatMap((bytes) => replica.read(bytes, options)),
        Effect.flatMap(answerOf)
      )
  })
  return { layer, replica: Effect.map(Replica, over) }
}

/** What a machine answers, as bytes: what was asked for, or a refusal. */
interface Outcomes<A, Refusal> {
  readonly encode: (outcome: A | Refusal) => Uint8Array
  readonly decode: (bytes: Uint8Array) => Result.Result<Result.Result<A, Refusal>, Malformed>
}

function outcomes<A, Refusal>(
  schema: SchemaBytes.StorableSchema<A>,
  refusal: SchemaBytes.StorableSchema<Refusal> | undefined,
  format: string
): Outcomes<A, Refusal> {
  if (refusal === undefined) {
    const { decode, encode } = SchemaBytes.make(schema, format)
    return {
      encode: (outcome) => encode(outcome as A),
      decode: (bytes) => Result.map(decode(bytes), (answered) => Result.succeed(answered))
    }
  }
  const isRefusal = Schema.is(refusal)
  const { decode, encode } = SchemaBytes.make<A | Refusal>(Schema.Union([refusal, schema]), format)
  return {
    encode,
    decode: (bytes) =>
      Result.map(decode(bytes), (outcome) =>
        isRefusal(outcome) ? Result.fail(outcome) : Result.succeed(outcome as A)
      )
  }
}

const encoded = <A>(bytes: SchemaBytes.SchemaBytes<A>, value: A) =>
  Effect.suspend(() => Effect.fromResult(bytes.encodeChecked(value)))
