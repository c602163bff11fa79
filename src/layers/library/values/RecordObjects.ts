/**
 * Lists the objects of a record. Each has the form that the program sees, its JSON, and its unknown fields.
 * Proof: `test/layers/library/values/UnknownFields.test.ts`.
 */
import * as HashMap from "effect/HashMap"
import * as Option from "effect/Option"
import * as Predicate from "effect/Predicate"
import * as Redacted from "effect/Redacted"
import * as JsonShape from "./JsonShape.ts"
import { type Fields, hasFields, type Shape } from "./JsonShape.ts"

/** A value as the program sees it, and its JSON as the schema writes it. */
export interface Encoded {
  readonly value: unknown
  readonly json: unknown
}

interface Place {
  /** The field of the parent that holds the object, or its array. Each key of a map counts as a field. */
  readonly field: string
  /** As in `Malformed`, such as `$.lines[2]`. The keys of a `Schema.Record` are data, and appear as `*`. */
  readonly path: string
  readonly isElement: boolean
}

/** An object that is not an array. */
export interface RecordObject extends Place {
  /** It is `undefined` if the schema converts the record so that no value matches this JSON. */
  readonly value: Fields | undefined
  readonly json: Fields
  readonly shape: Shape
  /** It is false for an object that the schema has supplied as a default, or that the change has built. */
  readonly isStored: boolean
  readonly unknown: ReadonlyArray<readonly [name: string, field: unknown]>
  readonly children: Array<RecordObject>
}

/**
 * Returns the objects, each before its children. The first one is a holder whose children are the record, or
 * its elements. The unknown fields come from `text`, the stored record.
 */
export function of(shape: Shape, record: Encoded, text?: string): ReadonlyArray<RecordObject> {
  const top = { field: "", path: "$", isElement: false }
  const objects: Array<RecordObject> = [
    { ...top, value: undefined, json: {}, shape, isStored: false, unknown: [], children: [] }
  ]
  type Stored = { readonly json: unknown; readonly exact: unknown; readonly shape: Shape }
  const visit = (shape: Shape, part: Encoded, at: Place, parent: RecordObject, stored?: Stored) => {
    const { json } = part
    if (!hasFields(json) || shape._tag === "Any") return
    const value = contentOf(part)
    const isArray = Array.isArray(json)
    const old = hasFields(stored?.json) && Array.isArray(stored.json) === isArray ? stored.json : {}
    const isStored = old === stored?.json
    const exact = isStored ? (stored.exact as Fields) : {}
    const oldMember = JsonShape.memberFor(stored?.shape ?? shape, old)
    const oldShapeOf = (name: string) => JsonShape.fieldOf(oldMember, old, name)
    let holder = parent
    if (!isArray) {
      const unknown = Object.entries(exact).filter(([name]) => oldShapeOf(name) === undefined)
      const own = hasFields(value) ? value : undefined
      holder = { ...at, value: own, json, shape, isStored, unknown, children: [] }
      objects.push(holder)
      parent.children.push(holder)
    }
    const member = JsonShape.memberFor(shape, json)
    const parts = partsOf(json, value)
    const oldNames = isArray && stored ? storedIndexesOf(json, old, oldMember) : undefined
    for (const name of Object.keys(json)) {
      if (!hasFields(json[name])) continue
      const key =
        value instanceof Map || HashMap.isHashMap(value) ? JSON.stringify(json[name][0]) : ""
      const step = isArray ? `[${name}]` : JsonShape.declares(member, name) ? `.${name}` : ".*"
      const field = isArray ? at.field + key : name
      const place = { field, path: at.path + step, isElement: isArray }
      const oldName = oldNames === undefined ? name : oldNames.get(name)
      const oldShape = oldName !== undefined && Object.hasOwn(old, oldName) && oldShapeOf(oldName)
      const below = oldShape
        ? { json: old[oldName], exact: exact[oldName], shape: oldShape }
        : undefined
      const fieldShape = JsonShape.fieldOf(member, json, name)
      if (fieldShape)
        visit(fieldShape, { json: json[name], value: parts[name] }, place, holder, below)
    }
  }
  const stored =
    text === undefined ? undefined : { json: JSON.parse(text), exact: parseExactly(text), shape }
  visit(shape, record, top, objects[0]!, stored)
  return objects
}

/** Keeps the digits of each number, which a double might round. */
const parseExactly = (text: string): unknown =>
  JSON.parse(text, (_, value: unknown, context?: { readonly source: string }) =>
    typeof value === "number" ? rawJSON(context!.source) : value
  )
const { rawJSON } = JSON as unknown as { readonly rawJSON: (text: string) => unknown }

/** Removes the wrappers that the JSON lacks. */
function contentOf({ json, value }: Encoded): unknown {
  if (Redacted.isRedacted(value)) return contentOf({ json, value: Redacted.value(value) })
  const isWrapper =
    Option.isOption(value) && Option.isSome(value) && (json as Fields)._tag !== "Some"
  return isWrapper ? contentOf({ json, value: value.value }) : value
}

/** Returns the parts of a value under the names that they have in its JSON, as far as the two are alike. */
function partsOf(json: Fields, value: unknown): Readonly<Fields> {
  if (!Array.isArray(json)) return hasFields(value) ? renamedLike(json, value) : {}
  const items = Predicate.isIterable(value) ? [...value] : []
  return items.length === json.length ? { ...(items as object) } : {}
}

/** A schema can rename fields. This pairs names that differ only in style, and then a last one. */
function renamedLike(json: Fields, value: Fields): Fields {
  const lonelyOf = (one: Fields, other: Fields) =>
    Object.keys(one).filter((name) => hasFields(one[name]) && !(name in other))
  const names = lonelyOf(json, value)
  if (names.length === 0) return value
  const plainOf = (name: string) => name.toLowerCase().replaceAll(/[-_]/g, "")
  const others = new Map(lonelyOf(value, json).map((name) => [plainOf(name), value[name]]))
  const parts = new Map(names.map((name) => [name, others.get(plainOf(name))]))
  for (const name of names) others.delete(plainOf(name))
  const [last, ...more] = names.filter((name) => parts.get(name) === undefined)
  if (last !== undefined && more.length === 0 && others.size === 1)
    parts.set(last, [...others.values()][0])
  return { ...Object.fromEntries(Object.entries(value)), ...Object.fromEntries(parts) }
}

/** Equal JSON has equal keys, whatever the order of its fields. */
export const contentKeyOf = (json: unknown): string | undefined =>
  JSON.stringify(json, (_, value: unknown) =>
    Predicate.isObject(value)
      ? Object.fromEntries(Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1)))
      : value
  )

/**
 * Returns the stored index of each element. A schema can reorder an array as it decodes, so equal elements
 * are paired first. The others were converted, and keep their order.
 */
function storedIndexesOf(json: Fields, stored: Fields, member: Shape): Map<string, string> {
  const equal = Map.groupBy(Object.keys(stored), (name) =>
    contentKeyOf(JsonShape.knownPartOf(JsonShape.fieldOf(member, stored, name)!, stored[name]))
  )
  const indexes = new Map<string, string>()
  for (const [key, names] of Map.groupBy(Object.keys(json), (name) => contentKeyOf(json[name]))) {
    const group = equal.get(key)
    if (group?.length === names.length)
      for (const [at, name] of names.entries()) indexes.set(name, group[at]!)
  }
  const taken = new Set(indexes.values())
  const converted = Object.keys(json).filter((name) => !indexes.has(name))
  const remaining = Object.keys(stored).filter((name) => !taken.has(name))
  if (converted.length === remaining.length)
    for (const [at, name] of converted.entries()) indexes.set(name, remaining[at]!)
  return indexes
}
