/**
 * A schema-based state machine in a node: its requests and results. Nothing that the machine cannot decode
 * gets into the log.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Schema from "effect/Schema"
import { expectTypeOf } from "vitest"
import {
  KekProviderNone,
  Malformed,
  MemoryDisk,
  NodeName,
  Replica,
  SchemaMachine,
  SchemaValues,
  Sealog,
  SessionId,
  type StateMachine
} from "../../../../src/index.ts"

const Amount = Schema.Int.check(Schema.isBetween({ minimum: 1, maximum: 100 }))
const sums = SchemaValues.make({ prefix: "sum", value: Schema.Int })

const schemas = {
  name: "counter",
  request: Schema.Struct({ add: Amount }),
  result: Schema.Struct({ sum: Schema.Int }),
  query: Schema.Literal("sum"),
  answer: Schema.Struct({ sum: Schema.Int })
}
const counter = SchemaMachine.make(schemas)
const layer = counter.layer({
  apply: ({ add }, store) => {
    const sum = (sums.get(store, "") ?? 0) + add
    sums.put(store, "", sum)
    return { sum }
  },
  read: (_query, store) => ({ sum: sums.get(store, "") ?? 0 })
})

const nodeOn = (disk: MemoryDisk, machine: Layer.Layer<StateMachine> = layer) =>
  Sealog.layerMemory({ disk, nodeName: NodeName.make("n1") }).pipe(
    Layer.provide([
      machine,
      KekProviderNone.layer,
      Layer.succeed(References.MinimumLogLevel, "None")
    ])
  )
const ofSession = { sessionId: SessionId.make("ab".repeat(16)), sequence: 1 }

describe("SchemaMachine", () => {
  it.effect("proposes and reads typed values, and applies a session's retry once", () =>
    Effect.gen(function* () {
      const { propose, proposeOnce, read } = yield* counter.replica
      expect(yield* propose({ add: 2 })).toEqual({ sum: 2 })
      yield* (yield* Replica).openSession(ofSession.sessionId)
      expect(yield* proposeOnce({ add: 40 }, ofSession)).toEqual({ sum: 42 })
      expect(yield* proposeOnce({ add: 40 }, ofSession)).toEqual({ sum: 42 })
      expect(yield* read("sum")).toEqual({ sum: 42 })
      expect(yield* read("sum", { stale: true })).toEqual({ sum: 42 })
    }).pipe(Effect.provide(nodeOn(new MemoryDisk())))
  )

  it.effect(
    "fails with SchemaError and writes no log entry if a request or query does not match its schema",
    () => {
      const disk = new MemoryDisk()
      return Effect.gen(function* () {
        const { propose, proposeOnce, read } = yield* counter.replica
        yield* propose({ add: 1 })
        const entries = disk.entries.size
        const refusals = [
          Effect.flip(propose({ add: 101 })),
          Effect.flip(proposeOnce({ add: 0.5 }, ofSession)),
          Effect.flip(read("all" as "sum"))
        ]
        for (const refused of refusals) {
          expect(yield* refused).toMatchObject({ _tag: "SchemaError" })
        }
        expect(disk.entries.size).toBe(entries)
        expect(yield* read("sum")).toEqual({ sum: 1 })
      }).pipe(Effect.provide(nodeOn(disk)))
    }
  )

  it.effect(
    "fails an undecodable query with Malformed, and does not propose an undecodable request",
    () =>
      Effect.gen(function* () {
        const replica = yield* Replica
        const alien = Buffer.from("not JSON")
        expect(yield* Effect.flip(replica.read(alien))).toMatchObject({ format: "counter query" })
        const refused = String(yield* Effect.exit(replica.propose(alien)))
        expect(refused).toMatch(/cannot apply this request; nothing was proposed/)
      }).pipe(Effect.provide(nodeOn(new MemoryDisk())))
  )

  it.effect(
    "raises a defect in `propose` if it cannot decode the result of a request that was applied",
    () =>
      Effect.gen(function* () {
        const other = SchemaMachine.make({
          ...schemas,
          result: Schema.String,
          answer: Schema.String
        })
        const { propose, read } = yield* other.replica
        const exit = yield* Effect.exit(propose({ add: 5 }))
        expect(Exit.isFailure(exit) && Cause.squash(exit.cause)).toBeInstanceOf(Malformed)
        expect(Exit.isFailure(exit) && Cause.hasDies(exit.cause)).toBe(true)
        expect(yield* Effect.flip(read("sum"))).toMatchObject({ format: "counter answer" })
        expect(yield* Effect.flatMap(counter.replica, (own) => own.read("sum"))).toEqual({ sum: 5 })
      }).pipe(Effect.provide(nodeOn(new MemoryDisk())))
  )

  it.effect(
    "fails a request with the typed error that the state machine returns, and fails a retry with the same error",
    () => {
      class Full extends Schema.TaggedError<Full>()("Full", { room: Schema.Int }) {}
      const bounded = SchemaMachine.make({ ...schemas, refusal: Full })
      const machine = bounded.layer({
        apply: ({ add }, store) => {
          const sum = (sums.get(store, "") ?? 0) + add
          if (sum > 100) return new Full({ room: 100 - sum + add })
          sums.put(store, "", sum)
          return { sum }
        },
        read: (_query, store) => {
          const sum = sums.get(store, "")
          return sum === undefined ? new Full({ room: 100 }) : { sum }
        }
      })
      return Effect.gen(function* () {
        const { propose, proposeOnce, read } = yield* bounded.replica
        const refused = yield* Effect.flip(read("sum"))
        expect(refused).toEqual(new Full({ room: 100 }))
        expect(refused).toBeInstanceOf(Full)
        yield* (yield* Replica).openSession(ofSession.sessionId)
        expect(yield* propose({ add: 60 })).toEqual({ sum: 60 })
        for (const _attempt of ["first", "again"]) {
          const full = proposeOnce({ add: 41 }, ofSession).pipe(
            Effect.as(0),
            Effect.catchTag("Full", ({ room }) => Effect.succeed(room))
          )
          expect(yield* full).toBe(40)
        }
        expect(yield* read("sum")).toEqual({ sum: 60 })
      }).pipe(Effect.provide(nodeOn(new MemoryDisk(), machine)))
    }
  )
})

it("the error type of SchemaMachine's `propose` has no application error if the machine declares no `refusal` schema", () => {
  type Replica = Effect.Success<typeof counter.replica>
  expectTypeOf<
    Extract<Effect.Error<ReturnType<Replica["propose"]>>, { _tag: "Full" }>
  >().toBeNever()
  expectTypeOf<Effect.Success<ReturnType<Replica["propose"]>>>().toEqualTypeOf<{
    readonly sum: number
  }>()
})
