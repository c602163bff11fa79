/**
 * The mark that shows the source of a copy, and its way through the constructor of a `Schema.Class`.
 *
 * Effect's constructor builds its argument again, with every struct within it, keeps only the declared
 * fields, and has no hook. So during a trace, a subclass that passes the marks on stands between the
 * program's class and its base class. It changes no object that has no mark.
 * Proof: `test/layers/program/UnknownFields.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Predicate from "effect/Predicate"
import * as Schema from "effect/Schema"
import { type Fields, hasFields } from "./JsonShape.ts"

type Arguments = [input: unknown, options?: unknown]

interface Class {
  new (...given: Arguments): object
  make(...given: Arguments): object
  makeOption(...given: Arguments): Option.Option<object>
  makeEffect(...given: Arguments): Effect.Effect<object, unknown>
}

/** The name of the mark. `{ ...object }` copies it, and JSON leaves it out. */
export const key: unique symbol = Symbol("origin")

/** Changes of different keys can trace a class at the same time. */
const traceCounts = new WeakMap<Class, number>()

/** Makes the classes of these values keep the marks while `work` runs. */
export function keptBy<A, E, R>(
  values: ReadonlyArray<unknown>,
  work: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R> {
  const classes = [
    ...new Set(values.map((value) => (hasFields(value) ? value.constructor : undefined)))
  ].filter(
    (each) => typeof each === "function" && Schema.isSchema(each) && Object.isExtensible(each)
  ) as unknown as Array<Class>
  const count = (step: 1 | -1) =>
    Effect.sync(() => {
      for (const each of classes) {
        const before = traceCounts.get(each) ?? 0
        const base = Object.getPrototypeOf(each)
        traceCounts.set(each, before + step)
        if (before === 0) Object.setPrototypeOf(each, keeperOf(base))
        if (before + step === 0) Object.setPrototypeOf(each, Object.getPrototypeOf(base))
      }
    })
  return Effect.acquireUseRelease(
    count(1),
    () => work,
    () => count(-1)
  )
}

const keeperOf = (Base: Class): Class =>
  class extends Base {
    constructor(...given: Arguments) {
      super(...given)
      passOn(given[0], this)
    }
    static override make(...given: Arguments) {
      // biome-ignore lint/complexity/noThisInStatic: `super` passes on the program's class.
      return passOn(given[0], super.make(...given))
    }
    static override makeOption(...given: Arguments) {
      // biome-ignore lint/complexity/noThisInStatic: `super` passes on the program's class.
      return Option.map(super.makeOption(...given), (made) => passOn(given[0], made))
    }
    static override makeEffect(...given: Arguments) {
      // biome-ignore lint/complexity/noThisInStatic: `super` passes on the program's class.
      return Effect.map(super.makeEffect(...given), (made) => passOn(given[0], made))
    }
  }

/** A constructor keeps the names of fields and the order of elements. */
function passOn<A>(input: unknown, made: A): A {
  if (input === made || !hasFields(input) || !hasFields(made) || ArrayBuffer.isView(made))
    return made
  if (key in input) Reflect.set(made, key, input[key])
  const partsOf = (value: Fields): Fields =>
    Predicate.isIterable(value) ? { ...([...value] as object) } : value
  const [given, parts] = [partsOf(input), partsOf(made)]
  for (const name of Object.keys(parts)) passOn(given[name], parts[name])
  return made
}
