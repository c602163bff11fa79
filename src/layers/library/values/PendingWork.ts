/**
 * Finds a promise, a generator or an Effect that a program passed instead of its result.
 *
 * A schema without a required field accepts any object, and would store a promise as `{}`. Such work is
 * harmless in a field that the schema drops, or if the schema describes it, as `Schema.Exit` does.
 * Proof: `test/layers/library/values/SchemaBytes.test.ts`.
 */
import * as Chunk from "effect/Chunk"
import * as Effect from "effect/Effect"
import * as Predicate from "effect/Predicate"
import * as Redacted from "effect/Redacted"

/** Names the kind of work, with its remedy. A tagged error is an Effect too, but its fields are data. */
export function describe(value: unknown): string | undefined {
  if (Predicate.isPromiseLike(value)) return "a promise; await it, or run it with Effect.promise"
  if (Effect.isEffect(value) && !(value instanceof Error))
    return "an Effect; run it with yield*, or describe an Exit with Schema.Exit"
  const tag = (value as Fields | undefined)?.[Symbol.toStringTag]
  return tag === "Generator" || tag === "AsyncGenerator"
    ? "a generator; collect its items, or run it with Effect.gen"
    : undefined
}

type Fields = Readonly<Record<PropertyKey, unknown>>

/** A part of a value, as the program passed it and as a read would return it. */
interface Part {
  readonly input: unknown
  readonly stored: unknown
  readonly place?: { readonly parent: Part; readonly key: number | string }
}

/** Describes the first work in a place where the schema, given as `isValid`, would accept `{}` as well. */
export function find(root: Part, isValid: (value: unknown) => boolean): string | undefined {
  const parts = [root]
  // A schema's transformation can build a cycle.
  const visited = new Set<unknown>()
  for (const part of parts) {
    const { input, stored } = part
    // An object that is on both sides did not pass through the bytes, so it has lost nothing.
    if (!hasFields(input) || !hasFields(stored) || input === stored || visited.has(stored)) continue
    visited.add(stored)
    const work = describe(input)
    if (work !== undefined && work !== describe(stored) && isValid(rootWith(part, {}))) return work
    const inputs = fieldsOf(input)
    const fields = fieldsOf(stored)
    for (const key of Array.isArray(fields) ? fields.keys() : Object.keys(fields)) {
      const field = decodedField(fields, key)
      if (hasFields(field))
        parts.push({ input: inputs[key], stored: field, place: { parent: part, key } })
    }
  }
  return undefined
}

const hasFields = (value: unknown): value is object =>
  typeof value === "object" && value !== null && !ArrayBuffer.isView(value)

/** A decoder creates no getter, so a getter is the program's own code, and must not run. */
const decodedField = (fields: Fields, key: number | string): unknown =>
  typeof key === "number" ? fields[key] : Object.getOwnPropertyDescriptor(fields, key)?.value

function fieldsOf(value: object): Fields {
  if (Redacted.isRedacted(value)) return { secret: Redacted.value(value) }
  const isCollection = value instanceof Map || value instanceof Set || Chunk.isChunk(value)
  return (isCollection ? [...value] : value) as Fields
}

/** Returns a copy of the whole stored value, in which one part is replaced. */
function rootWith({ place }: Part, replacement: unknown): unknown {
  if (place === undefined) return replacement
  const stored = place.parent.stored as object
  if (Redacted.isRedacted(stored))
    return rootWith(place.parent, Redacted.make(replacement, { label: stored.label }))
  const fields = fieldsOf(stored)
  const empty = Array.isArray(fields) ? [] : Object.create(Object.getPrototypeOf(stored))
  const copy = Object.assign(empty, fields, { [place.key]: replacement })
  if (Chunk.isChunk(stored)) return rootWith(place.parent, Chunk.fromIterable(copy))
  if (stored instanceof Map) return rootWith(place.parent, new Map(copy))
  return rootWith(place.parent, stored instanceof Set ? new Set(copy) : copy)
}
