/**
 * The mark that shows the source of a copy, and its way through the constructor of a `Schema.Class`.
 *
 * Effect's constructor builds its argument again, with every struct within it, keeps only the declared
 * fields, and has no hook. So during a trace, a subclass that passes the marks on stands between the
 * program's class and its base class. It changes no object that has no mark.
 * Proof: `test/layers/library/values/UnknownFields.test.ts`.
 */

import * as Chunk from "effect/Chunk"
import * as Effect from "effect/Effect"
import * as HashMap from "effect/HashMap"
import * as HashSet from "effect/HashSet"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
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

/** A mark is unique to one object and one trace. A call reports that a copy has lost it. */
export type Mark = () => void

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

/** Gives each rebuilt object the mark of the one in its place, unless the constructor has moved anything. */
function passOn<A>(input: unknown, made: A): A {
  const pairs: Array<readonly [mark: Mark, part: object]> = []
  let isAlike = true
  const visit = (given: unknown, part: unknown): void => {
    // A missing field has got its default.
    if (given === undefined || Object.is(given, part) || ArrayBuffer.isView(part)) return
    if (!hasFields(given) || !hasFields(part)) {
      isAlike = false
      return
    }
    if (key in given) pairs.push([given[key] as Mark, part])
    const givens = partsOf(given)
    for (const [name, inner] of Object.entries(partsOf(part))) visit(givens[name], inner)
  }
  visit(input, made)
  for (const [mark, part] of pairs) if (!isAlike || !Reflect.set(part, key, mark)) mark()
  return made
}

/** Other objects can be iterable too, and an `Option` or an error yields itself. */
function partsOf(value: Fields): Fields {
  if (Redacted.isRedacted(value)) return { value: Redacted.value(value) }
  const isCollection =
    value instanceof Map ||
    value instanceof Set ||
    Chunk.isChunk(value) ||
    HashMap.isHashMap(value) ||
    HashSet.isHashSet(value)
  return isCollection ? { ...([...(value as Iterable<unknown>)] as object) } : value
}
