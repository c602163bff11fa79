/**
 * Carries the fields that a schema does not know from a stored record to the result of a program's change.
 *
 * An object of the result gets the unknown fields of its *origin*, the stored object that it stands for: the
 * record itself, the same object, the source of a copy, or the object with the same `id` or content. A place
 * proves nothing, because a changed object and its replacement stand in the same place. So a *stranger*, an
 * object without an origin, must not stand where unknown fields are gone, unless it is certainly new.
 * Proof: `test/layers/program/UnknownFields.test.ts`.
 */
import { memoize } from "effect/Function"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as ReadableError from "../../domain/ReadableError.ts"
import type { Trace } from "./CopyTrace.ts"
import * as JsonShape from "./JsonShape.ts"
import { contentKeyOf, type RecordObject } from "./RecordObjects.ts"

/** A view's change left it unclear which object owns the unknown fields. Nothing was stored. */
export class FieldOwnerUnclear extends ReadableError.WithSchema<FieldOwnerUnclear>()(
  "FieldOwnerUnclear",
  {
    /** The stored object, such as `$.members[0]`. The keys of a `Schema.Record` appear as `*`. */
    path: Schema.String
  }
) {
  override get message() {
    return `nothing was stored: the object at ${this.path} has fields that the schema does not know, and it is unclear whether the change has edited or replaced it. To keep those fields, copy the object with { ...object }, or give it an \`id\`. To drop them, pass \`newObjects: true\`, or replace the whole record with \`put\``
  }
}

type Objects = ReadonlyArray<RecordObject>
type Key = (object: RecordObject) => string | undefined

/** The objects that stood in one field or array, and those that stand there now. */
type Place = readonly [origins: Objects, objects: Objects]

/** Whether the object, or one within it, has unknown fields. */
export const bearsFields: (object: RecordObject) => boolean = memoize(
  (object) => object.unknown.length > 0 || object.children.some(bearsFields)
)

/** Whether only a trace can show an origin. Usually just the record itself has unknown fields. */
export function needsTrace(stored: Objects, next: Objects): boolean {
  const kept = new Set(stored.map(({ value }) => value))
  const isBuilt = (object: RecordObject) => object.value !== undefined && !kept.has(object.value)
  const isInner = ({ path }: RecordObject) => path !== "$"
  if (next[1] && stored[1] && !isInner(next[1]) && !isSameMember(stored[1], next[1])) return true
  return stored.filter(isInner).some(bearsFields) && next.filter(isInner).some(isBuilt)
}

/** Returns the JSON of each object of `next` that inherits fields. `areNew` declares every stranger new. */
export function merge(
  stored: Objects,
  next: Objects,
  { areNew, trace }: { readonly areNew: boolean; readonly trace: Trace }
): Result.Result<ReadonlyMap<unknown, unknown>, FieldOwnerUnclear> {
  const originOf = new Map<RecordObject, RecordObject>()
  const taken = new Set<RecordObject>()
  const unmarked = new Set(trace.unmarked.map((index) => stored[index]!))
  /** Each of these may have a copy or an equal among the strangers, whatever the program declares. */
  const disputed = new Set(trace.disputed.map((index) => stored[index]!))
  const placeOf = new Map<RecordObject, number>()
  const deduced = new Map<RecordObject, RecordObject>()
  const link = (origin: RecordObject, object: RecordObject) => {
    originOf.set(object, origin)
    taken.add(origin)
  }
  const isStranger = (object: RecordObject) => !originOf.has(object)
  const isGone = (origin: RecordObject) => !taken.has(origin)
  const isRebuilt = (object: RecordObject) => object.isConstructed && isStranger(object)

  const linkEqual = ([origins, objects]: Place) => {
    // A changed copy can have the content that another object had.
    const hasCopies = objects.some(isRebuilt)
    for (const keyOf of [idOf, contentOf]) {
      const isOpen = (origin: RecordObject) => keyOf === idOf || !hasCopies || !unmarked.has(origin)
      const open: Place = [origins.filter(isGone).filter(isOpen), objects.filter(isStranger)]
      for (const [old, equal] of groupsOf(open, keyOf)) {
        const heirs = heirsAmong([old, equal], keyOf === contentOf)
        if (heirs === undefined) for (const origin of old) disputed.add(origin)
        for (const [at, heir] of (heirs ?? []).entries())
          if (!isOther(old[at]!, heir)) link(old[at]!, heir)
      }
    }
  }
  const linkCopies = ([origins, objects]: Place) => {
    const sources = origins.filter(
      (each) => unmarked.has(each) && (isGone(each) || !each.isElement)
    )
    for (const [copy, source] of copiesAmong([sources, objects.filter(isRebuilt)], placeOf)) {
      link(source, copy)
      deduced.set(copy, source)
      unmarked.delete(source)
    }
  }

  const kept = new Map(stored.map((origin) => [origin.value, origin]))
  for (const [at, object] of next.entries()) {
    const origin = (object.value && kept.get(object.value)) ?? stored[trace.copies.get(at) ?? -1]
    const isRecord = object.path === "$" && stored[at]?.path === "$"
    if (at > 0 && origin !== undefined) link(origin, object)
    else if (at === 0 || (isRecord && isSameMember(stored[at]!, object))) link(stored[at]!, object)
  }

  // The search goes down from objects whose origin is known, so a new object inherits nothing at any depth.
  const places: Array<Place> = []
  const opened = new Set<RecordObject>()
  let loose: Place = [[], []]
  let parents = [...originOf]
  while (parents.length > 0) {
    for (const object of parents.flat()) opened.add(object)
    const families = parents.map(([object, origin]): Place => [origin.children, object.children])
    const fields = families.flatMap((family) => groupsOf(family, ({ field }) => `.${field}`))
    for (const place of fields) {
      linkEqual(place)
      places.push(place)
      for (const object of place.flat()) placeOf.set(object, places.length)
    }
    // An object can also have moved to another place.
    const looseOf = (side: 0 | 1) => [...loose[side], ...families.flatMap((each) => each[side])]
    loose = [looseOf(0), looseOf(1).filter(isStranger)]
    for (const kind of groupsOf(loose, kindOf))
      for (const step of [linkEqual, linkCopies]) step(kind)
    parents = [...originOf].filter(([object]) => !opened.has(object))
    if (parents.length > 0 || areNew) continue
    // A stranger in a field inherits nothing itself, but an object within it may be unchanged.
    for (const [[origin], [object]] of places as Array<[[RecordObject], [RecordObject]]>) {
      const isOpen = !opened.has(object) && !object.isElement && !origin.isElement
      if (isOpen && isGone(origin) && !isOther(origin, object)) parents.push([object, origin])
    }
  }

  const isLost = (origin: RecordObject): boolean =>
    isGone(origin) &&
    (origin.unknown.length > 0 || (!opened.has(origin) && origin.children.some(isLost)))
  const contestedIn = ([origins, objects]: Place) => {
    // Strangers of one kind differ only in whether they have an `id`.
    const rivals = [
      ...new Map(
        objects.map((each) => [`${idOf(each) === undefined}${kindOf(each)}`, each])
      ).values()
    ]
    return origins.filter(
      (origin) => isLost(origin) && rivals.some((rival) => !isOther(origin, rival))
    )
  }
  const strangers = next.filter(isStranger)
  const [unclear] = [
    ...(areNew ? [] : places.flatMap(([old, now]) => contestedIn([old, now.filter(isStranger)]))),
    ...groupsOf([stored.filter((each) => disputed.has(each)), strangers], kindOf).flatMap(
      contestedIn
    ),
    ...groupsOf([[...unmarked], strangers.filter(isRebuilt)], kindOf).flatMap(contestedIn),
    ...doubtfulAmong(deduced, strangers.filter(isRebuilt))
  ]
  if (unclear !== undefined) return Result.fail(new FieldOwnerUnclear({ path: unclear.path }))

  const merged = new Map<unknown, unknown>()
  for (const [{ json, shape }, { unknown }] of originOf) {
    // A field that the schema knows here is the program's to write or to leave out.
    const isUnknown = ([name]: readonly [string, unknown]) =>
      JsonShape.fieldOf(JsonShape.memberFor(shape, json), json, name) === undefined
    if (unknown.length > 0)
      merged.set(json, Object.fromEntries([...Object.entries(json), ...unknown.filter(isUnknown)]))
  }
  return Result.succeed(merged)
}

const valueOf =
  (name: string): Key =>
  ({ json }) =>
    contentKeyOf(json[name] ?? undefined)
const idOf = valueOf("id")
const contentOf: Key = memoize(({ json }) => contentKeyOf(json)!)
const kindOf: Key = ({ json, shape }) => JsonShape.signatureOf(JsonShape.memberFor(shape, json))
const storedOf = ({ children, unknown }: RecordObject): unknown => [unknown, children.map(storedOf)]

function isSameMember({ json }: RecordObject, { json: other, shape }: RecordObject): boolean {
  const members = JsonShape.membersFor(shape, json)
  return JsonShape.membersFor(shape, other).some((member) => members.includes(member))
}

/** Whether the object is certainly not the origin. */
const isOther = (origin: RecordObject, object: RecordObject): boolean =>
  (idOf(origin) ?? idOf(object)) !== (idOf(object) ?? idOf(origin)) || !isSameMember(origin, object)

/** Splits both sides by a key, and returns the groups that both sides have. */
function groupsOf([origins, objects]: Place, keyOf: Key): ReadonlyArray<Place> {
  if (origins.length === 0 || objects.length === 0) return []
  const groups = Map.groupBy(objects, keyOf)
  return [...Map.groupBy(origins, keyOf)].flatMap(
    ([key, group]): ReadonlyArray<Place> =>
      key !== undefined && groups.has(key) ? [[group, groups.get(key)!]] : []
  )
}

/** Returns the heir of each origin in turn, among objects with their `id` or content, if that is certain. */
function heirsAmong([origins, objects]: Place, haveSameContent: boolean): Objects | undefined {
  if (!haveSameContent) return origins.length + objects.length === 2 ? objects : undefined
  if (objects.length < origins.length)
    return new Set(origins.map((each) => JSON.stringify(storedOf(each)))).size === 1
      ? objects
      : undefined
  const paths = new Set(origins.map(({ path }) => path))
  return [objects, objects.filter(({ path }) => paths.has(path))].find(
    ({ length }) => length === origins.length
  )
}

/**
 * A constructor drops the marks of copies, so the trace shows only their sources. The place or a field tells
 * the copies apart if it pairs them all. Returns no pairs if two of these disagree.
 */
function copiesAmong(
  place: Place,
  placeOf: ReadonlyMap<RecordObject, number>
): ReadonlyArray<readonly [copy: RecordObject, source: RecordObject]> {
  const [sources, copies] = place
  const inPlace =
    (keyOf: Key): Key =>
    (each) =>
      placeOf.has(each) ? `${placeOf.get(each)} ${keyOf(each)}` : undefined
  const values = [contentOf, ...Object.keys(sources[0]?.json ?? {}).map(valueOf)]
  const keys = [...values, ...[...values, () => ""].map(inPlace)]
  const [first = [], ...others] = keys
    .map((keyOf) => groupsOf(place, keyOf).filter((group) => group.flat().length === 2))
    .map((groups) => groups.map(([[source], [copy]]) => [copy!, source!] as const))
    .filter(({ length }) => length === Math.min(sources.length, copies.length))
  const sourceOf = new Map(first)
  const isAgreed = others.flat().every(([copy, source]) => sourceOf.get(copy) === source)
  return isAgreed ? first.filter(([copy, source]) => !isOther(source, copy)) : []
}

/** Returns each source that shares a value with a stranger in another field, but not with its own copy. */
function doubtfulAmong(
  sourceOf: ReadonlyMap<RecordObject, RecordObject>,
  strangers: Objects
): Objects {
  const valuesOf = (object: RecordObject) =>
    Object.keys(object.json).map((name) => `${name}:${valueOf(name)(object)}`)
  const fieldsOf = new Map<string, Set<string>>()
  for (const stranger of sourceOf.size > 0 ? strangers : [])
    for (const value of valuesOf(stranger))
      fieldsOf.set(value, (fieldsOf.get(value) ?? new Set<string>()).add(stranger.field))
  return [...sourceOf].flatMap(([copy, source]) => {
    const own = new Set(valuesOf(copy))
    const isElsewhere = (value: string) =>
      [...(fieldsOf.get(value) ?? [])].some((field) => field !== copy.field)
    return bearsFields(source) &&
      valuesOf(source).some((value) => !own.has(value) && isElsewhere(value))
      ? [source]
      : []
  })
}
