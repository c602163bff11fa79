/**
 * Carries the fields that a schema does not know from a stored record to the result of a program's change.
 *
 * Each object of the result gets the unknown fields of its *origin*, the stored object that it stands for:
 *
 * 1. the same object, wherever the program has put it, or a copy that is known to come from it;
 * 2. in a struct or a record, the object that had the same name, unless its `id` or union member differs;
 * 3. in an array, the element with the same content, or else with the same `id`;
 * 4. in an array of class instances, an element that the program has copied, and that has a field in common.
 *
 * An index proves nothing, and neither does a resemblance: a changed element and its replacement can look
 * alike. {@link Origins.trace} tells them apart.
 * Proof: `test/layers/program/UnknownFields.test.ts`.
 */
import * as Predicate from "effect/Predicate"
import * as Redacted from "effect/Redacted"
import * as JsonShape from "./JsonShape.ts"
import { type Fields, hasFields, type Shape } from "./JsonShape.ts"

/** A value as the program sees it, and its JSON as the schema writes it. */
export interface Encoded {
  readonly value: unknown
  readonly json: unknown
}

interface Origin {
  /** The position among the record's origins, which is the same each time that the record is decoded. */
  readonly index: number
  readonly json: Fields
  readonly unknown: ReadonlyArray<readonly [name: string, field: unknown]>
  readonly children: Map<string, Origin>
  /** The program has copied this instance of a class. A constructor drops the mark of the copy. */
  isCopied?: boolean
}

export interface Merged {
  readonly text: string
  /** Unknown fields have no certain heir, and an object has no certain origin. */
  readonly isInDoubt: boolean
}

/** What a run of the change on marked objects has shown. */
export interface Trace {
  readonly result: unknown
  /** The index of the origin of each object of `result` that is a copy. */
  readonly copies: ReadonlyMap<unknown, number>
  /** The indexes of the instances of classes that were copied. */
  readonly copied: ReadonlyArray<number>
  /** Lists the stored objects that `result` holds unchanged, in order. */
  readonly survivors: string
}

export interface Origins {
  /**
   * Gives each decoded object a symbol, which `{ ...object }` copies. Structural equality sees it too, so the
   * result may be wrong, and must not be stored. The returned function reads the symbols in that result.
   */
  readonly trace: () => (result: unknown) => Trace
  /** A `trace` tells the origins of those objects that stand at the same places in its result. */
  readonly merge: (next: Encoded, trace?: Trace) => Merged
}

/** Call it before the program can change `current.value` in place. `text` is the stored record. */
export function of(shape: Shape, text: string, current: Encoded): Origins {
  const originKey = Symbol("origin")
  const origins: Array<Origin> = []
  const originals = new Map<unknown, Origin>()
  const copies = new Map<unknown, Origin>()

  const visit = (shape: Shape, stored: unknown, exact: unknown, { json, value }: Encoded) => {
    if (!hasFields(stored) || !hasFields(json) || shape._tag === "Any") return undefined
    if (Array.isArray(stored) !== Array.isArray(json)) return undefined
    const member = JsonShape.memberFor(shape, stored)
    const shapeOf = (name: string) => JsonShape.fieldOf(member, stored, name)
    const unknown = Object.entries(exact as Fields).filter(([name]) => shapeOf(name) === undefined)
    const origin: Origin = { index: origins.length, json, unknown, children: new Map() }
    origins.push(origin)
    if (hasFields(contentOf(value))) originals.set(contentOf(value), origin)
    const parts = partsOf({ json, value })
    for (const [name, storedName] of storedNamesOf(json, stored, member)) {
      const field = shapeOf(storedName)
      const part = { json: json[name], value: parts[name] }
      const child = field && visit(field, stored[storedName], (exact as Fields)[storedName], part)
      if (child !== undefined) origin.children.set(name, child)
    }
    return origin
  }
  const root = visit(shape, JSON.parse(text), parseExactly(text), current)

  const survivorsIn = (result: unknown): string => {
    const indexes: Array<number | undefined> = []
    forEachObject(
      result,
      (value) => originals.has(value) && indexes.push(originals.get(value)?.index)
    )
    return indexes.join()
  }
  const learn = (value: unknown, twin: unknown, trace: Trace): void => {
    if (!hasFields(value) || !hasFields(twin) || ArrayBuffer.isView(value)) return
    const origin = origins[trace.copies.get(twin) ?? -1]
    if (origin !== undefined) {
      // A random order puts another object in this place. It lacks the values that the twin has kept.
      const kept = new Set(Object.values(origin.json))
      if (Object.keys(twin).some((name) => kept.has(twin[name]) && twin[name] !== value[name]))
        return
      copies.set(value, origin)
    }
    const [parts, twins] = [childrenOf(value), childrenOf(twin)]
    if (parts.length === twins.length)
      for (const [at, part] of parts.entries()) learn(part, twins[at], trace)
  }

  const merge = (next: Encoded, trace?: Trace): Merged => {
    // The marks can mislead a change that compares objects. It then keeps other objects.
    if (trace?.survivors === survivorsIn(next.value)) {
      learn(next.value, trace.result, trace)
      for (const index of trace.copied) origins[index]!.isCopied = true
    }
    const certainOriginOf = (value: unknown) =>
      originals.get(contentOf(value)) ?? copies.get(contentOf(value))
    const claimed = new Set<Origin | undefined>()
    forEachObject(next.value, (value) => claimed.add(certainOriginOf(value)))
    const heirs = new Set<Origin | undefined>()
    let hasStranger = false

    const build = (shape: Shape, { json, value }: Encoded, guess?: Origin, isSure = true) => {
      if (!hasFields(json) || shape._tag === "Any") return json
      const certain = certainOriginOf(value)
      const isHeir =
        guess &&
        !claimed.has(guess) &&
        isSameMember(shape, guess.json, json) &&
        (guess === root || guess.isCopied || !differInId(guess.json, json))
      const origin = certain ?? (isHeir ? guess : undefined)
      const isKnown = certain !== undefined || (isSure && origin !== undefined)
      if (isKnown) heirs.add(origin)
      else hasStranger = true
      const member = JsonShape.memberFor(shape, json)
      const shapeOf = (name: string) => JsonShape.fieldOf(member, json, name)
      const parts = partsOf({ json, value })
      const isArray = Array.isArray(json)
      const guesses = isArray
        ? guessElements(
            [...(origin?.children.values() ?? [])].filter((child) => !claimed.has(child)),
            Object.entries(json).filter(([name]) => !certainOriginOf(parts[name]))
          )
        : origin?.children
      const fields = Object.keys(json).map((name): readonly [string, unknown] => {
        const part = { json: json[name], value: parts[name] }
        return [name, build(shapeOf(name) ?? shape, part, guesses?.get(name), isKnown && !isArray)]
      })
      if (isArray) return fields.map(([, field]) => field)
      // A field that the schema knows here is the program's to write or to leave out.
      const kept = origin?.unknown.filter(([name]) => shapeOf(name) === undefined) ?? []
      return Object.fromEntries([...fields, ...kept])
    }
    const text = JSON.stringify(build(shape, next, root))
    const hasOrphan = origins.some((origin) => origin.unknown.length > 0 && !heirs.has(origin))
    return { text, isInDoubt: hasOrphan && hasStranger }
  }

  return {
    merge,
    trace: () => {
      const copied: Array<number> = []
      for (const [value, origin] of originals) {
        // An object with nothing to inherit may be a shared constant, such as `Option.none()`.
        if (!Predicate.isObject(value) || origin.unknown.length + origin.children.size === 0)
          continue
        const get = () => {
          if (Object.getPrototypeOf(value) !== Object.prototype) copied.push(origin.index)
          return origin.index
        }
        Reflect.defineProperty(value, originKey, { get, enumerable: true, configurable: true })
      }
      return (result) => {
        for (const value of originals.keys()) Reflect.deleteProperty(value as object, originKey)
        const found = new Map<unknown, number>()
        forEachObject(result, (value) => {
          if (Object.hasOwn(value, originKey)) found.set(value, Reflect.get(value, originKey))
        })
        return { result, copies: found, copied, survivors: survivorsIn(result) }
      }
    }
  }
}

/** Keeps the digits of each number, which a double might round. */
const parseExactly = (text: string): unknown =>
  JSON.parse(text, (_, value: unknown, context?: { readonly source: string }) =>
    typeof value === "number" ? rawJSON(context!.source) : value
  )
const { rawJSON } = JSON as unknown as { readonly rawJSON: (text: string) => unknown }

const contentOf = (value: unknown): unknown =>
  Redacted.isRedacted(value) ? Redacted.value(value) : value

/** Returns the parts of a value under the names that they have in its JSON, as far as the two are alike. */
function partsOf({ json, value: wrapped }: Encoded): Readonly<Fields> {
  const value = contentOf(wrapped)
  if (!Array.isArray(json)) return hasFields(value) ? renamedLike(json, value) : {}
  const items = Predicate.isIterable(value) ? [...value] : []
  return items.length === json.length ? { ...(items as object) } : {}
}

/** A schema can rename fields. This pairs names that differ only in style, and then a last one. */
function renamedLike(json: unknown, value: Fields): Fields {
  const lonelyOf = (one: Fields, other: Fields) =>
    Object.keys(one).filter((name) => hasFields(one[name]) && !(name in other))
  const names = hasFields(json) ? lonelyOf(json, value) : []
  if (names.length === 0) return value
  const plainOf = (name: string) => name.toLowerCase().replaceAll(/[-_]/g, "")
  const others = new Map(
    lonelyOf(value, json as Fields).map((name) => [plainOf(name), value[name]])
  )
  const parts = new Map(names.map((name) => [name, others.get(plainOf(name))]))
  for (const name of names) others.delete(plainOf(name))
  const [last, ...more] = names.filter((name) => parts.get(name) === undefined)
  if (last !== undefined && more.length === 0 && others.size === 1)
    parts.set(last, [...others.values()][0])
  return { ...Object.fromEntries(Object.entries(value)), ...Object.fromEntries(parts) }
}

function childrenOf(value: Fields): ReadonlyArray<unknown> {
  if (Redacted.isRedacted(value)) return [contentOf(value)]
  return Predicate.isIterable(value) ? [...value] : Object.values(value)
}

/** Visits each object within a value once. */
function forEachObject(root: unknown, visit: (value: object) => void): void {
  const values = new Set([root])
  for (const value of values) {
    if (!hasFields(value) || ArrayBuffer.isView(value)) continue
    visit(value)
    for (const part of childrenOf(value)) if (hasFields(part)) values.add(part)
  }
}

const differInId = ({ id }: Fields, other: Fields): boolean =>
  id !== undefined && other.id !== undefined && contentKeyOf(id) !== contentKeyOf(other.id)

function isSameMember(shape: Shape, before: Fields, after: Fields): boolean {
  const members = JsonShape.membersFor(shape, before)
  return JsonShape.membersFor(shape, after).some((member) => members.includes(member))
}

const sorted = (_: string, value: unknown): unknown =>
  Predicate.isObject(value)
    ? Object.fromEntries(Object.entries(value).sort(([one], [other]) => (one < other ? -1 : 1)))
    : value
const contentKeyOf = (json: unknown): string | undefined => JSON.stringify(json, sorted)

type Named<A> = readonly [name: string, item: A]

/**
 * Pairs, in order, the items whose key occurs equally often on both sides, and at most `countMax` times.
 * Returns the right items by the left names.
 */
function pairsOf<A>(
  left: ReadonlyArray<Named<unknown>>,
  right: ReadonlyArray<readonly [item: A, json: unknown]>,
  keyOf: (json: unknown) => string | undefined,
  countMax = left.length
): Map<string, A> {
  const pairs = new Map<string, A>()
  if (left.length === 0 || right.length === 0) return pairs
  const groups = Map.groupBy(right, ([, json]) => keyOf(json))
  for (const [key, items] of Map.groupBy(left, ([, json]) => keyOf(json))) {
    const group = groups.get(key)
    if (key === undefined || group?.length !== items.length || items.length > countMax) continue
    for (const [at, [name]] of items.entries()) pairs.set(name, group[at]![0])
  }
  return pairs
}

function guessElements(
  origins: ReadonlyArray<Origin>,
  elements: ReadonlyArray<Named<unknown>>
): Map<string, Origin> {
  const pairs = new Map<string, Origin>()
  const pairBy = (among: ReadonlyArray<Origin>, keyOf: typeof contentKeyOf, countMax?: number) => {
    const taken = new Set(pairs.values())
    const left = elements.filter(([name]) => !pairs.has(name))
    const right = among.filter((each) => !taken.has(each)).map((each) => [each, each.json] as const)
    for (const pair of pairsOf(left, right, keyOf, countMax)) pairs.set(...pair)
  }
  const fieldKeyOf = (name: string) => (json: unknown) =>
    contentKeyOf(hasFields(json) ? (json[name] ?? undefined) : undefined)
  pairBy(origins, contentKeyOf)
  pairBy(origins, fieldKeyOf("id"), 1)
  const copied = origins.filter(({ isCopied }) => isCopied)
  for (const name of Object.keys(copied[0]?.json ?? {})) pairBy(copied, fieldKeyOf(name), 1)
  return pairs
}

/**
 * Pairs the names in a record's JSON with those in the stored JSON. A schema can reorder an array as it
 * decodes, so equal elements are paired first. The others were converted, and keep their order.
 */
function storedNamesOf(json: Fields, stored: Fields, member: Shape): Iterable<Named<string>> {
  if (!Array.isArray(json))
    return Object.keys(json).flatMap((name) => (Object.hasOwn(stored, name) ? [[name, name]] : []))
  const names = Object.keys(stored)
  const knownOf = (name: string) =>
    JsonShape.knownPartOf(JsonShape.fieldOf(member, stored, name)!, stored[name])
  const equal = pairsOf(
    Object.entries(json),
    names.map((name) => [name, knownOf(name)]),
    contentKeyOf
  )
  const taken = new Set(equal.values())
  const converted = Object.keys(json).filter((name) => !equal.has(name))
  const remaining = names.filter((name) => !taken.has(name))
  if (converted.length !== remaining.length) return equal
  return [...equal, ...converted.map((name, at) => [name, remaining[at]!] as const)]
}
