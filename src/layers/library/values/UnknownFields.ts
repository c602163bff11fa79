/**
 * Carries the fields that a schema does not know from a stored record to the result of a program's change.
 *
 * An object of the result gets the unknown fields of its *origin*, the stored object that it stands for: the
 * record itself, the same object, the source of a copy, or the object with the same `id` or content. A place
 * proves nothing, because a changed object and its replacement stand in the same place. So a *stranger*, an
 * object without an origin, must not stand where unknown fields are gone, unless it is certainly new.
 * Proof: `test/layers/library/values/UnknownFields.test.ts`.
 */
import { memoize } from "effect/Function"
import * as Result from "effect/Result"
import * as Schema from "effect/Schema"
import * as ReadableError from "../../../domain/ReadableError.ts"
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
    return `nothing was stored: the object at ${this.path} has fields that the schema does not know, and it is unclear whether the change has edited or replaced it. To keep those fields, copy the object with { ...object }, or store such objects with an \`id\` in their schema, which also helps if the change compares objects, or passes them to \`structuredClone\` or a struct's \`make\`. To drop them, pass \`newObjects: true\`, or replace the whole record with \`put\``
  }
}

type Objects = ReadonlyArray<RecordObject>
type Key = (object: RecordObject) => unknown

/** The objects that stood in one field or array, and those that stand there now. */
type Place = readonly [origins: Objects, objects: Objects]

/** Whether only a trace can show an origin. Usually just the record itself has unknown fields. */
export function needsTrace(stored: Objects, next: Objects): boolean {
  const kept = new Set(stored.map(({ value }) => value))
  const isBuilt = (object: RecordObject) => object.value !== undefined && !kept.has(object.value)
  const isInner = ({ path }: RecordObject) => path !== "$"
  if (next[1] && stored[1] && !isInner(next[1]) && !isSameMember(stored[1], next[1])) return true
  return (
    stored.filter(isInner).some(({ unknown }) => unknown.length > 0) &&
    next.filter(isInner).some(isBuilt)
  )
}

/** Returns the JSON of each object of `next` that inherits fields. `areNew` declares every stranger new. */
export function merge(
  stored: Objects,
  next: Objects,
  { areNew, trace }: { readonly areNew: boolean; readonly trace: Trace }
): Result.Result<ReadonlyMap<unknown, unknown>, FieldOwnerUnclear> {
  const originOf = new Map<RecordObject, RecordObject>()
  const taken = new Set<RecordObject>()
  /** Each of these may have a copy or an equal among the strangers, whatever the program declares. */
  const disputed = new Set(trace.disputed.map((index) => stored[index]!))
  const link = (origin: RecordObject, object: RecordObject) => {
    originOf.set(object, origin)
    taken.add(origin)
  }
  const isStranger = (object: RecordObject) => !originOf.has(object)
  const isGone = (origin: RecordObject) => !taken.has(origin)
  const linkEqual = ([origins, objects]: Place, keyOf: Key) => {
    const open: Place = [origins.filter(isGone), objects.filter(isStranger)]
    for (const [old, equal] of groupsOf(open, keyOf)) {
      const isCertain = old.length === equal.length && (old.length === 1 || keyOf === contentOf)
      for (const [at, origin] of old.entries()) {
        if (!isCertain) disputed.add(origin)
        else if (!isOther(origin, equal[at]!)) link(origin, equal[at]!)
      }
    }
  }

  const kept = new Map(stored.map((origin) => [origin.value, origin]))
  const renamed: Array<readonly [RecordObject, RecordObject]> = []
  for (const [at, object] of next.entries()) {
    const origin = (object.value && kept.get(object.value)) ?? stored[trace.copies.get(at) ?? -1]
    const isRecord = object.path === "$" && stored[at]?.path === "$"
    if (origin !== undefined && !isRecord && differInId(origin, object))
      renamed.push([origin, object])
    else if (origin !== undefined) link(origin, object)
    else if (at === 0 || (isRecord && isSameMember(stored[at]!, object))) link(stored[at]!, object)
  }
  // A copy with another `id` is a new object, unless it replaces its source.
  for (const pair of renamed.filter(([origin]) => isGone(origin))) link(...pair)

  // The search goes down from objects whose origin is known, so a new object inherits nothing at any depth.
  const places: Array<Place> = []
  const opened = new Set<RecordObject>()
  let loose: Place = [[], []]
  let parents = [...originOf]
  while (parents.length > 0) {
    for (const object of parents.flat()) opened.add(object)
    const families = parents.map(([object, origin]): Place => [origin.children, object.children])
    for (const place of families.flatMap((family) => groupsOf(family, ({ field }) => field))) {
      for (const keyOf of [idOf, contentOf]) linkEqual(place, keyOf)
      places.push(place)
    }
    // An object can also have moved to another place. An `id` counts only within one schema.
    const looseOf = (side: 0 | 1) => [...loose[side], ...families.flatMap((each) => each[side])]
    loose = [looseOf(0).filter(isGone), looseOf(1).filter(isStranger)]
    for (const alike of groupsOf(loose, memberOf)) linkEqual(alike, idOf)
    linkEqual(loose, contentOf)
    parents = [...originOf].filter(([object]) => !opened.has(object))
    if (parents.length > 0) continue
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
    // To `isOther`, the strangers of one member differ only in whether they have an `id`.
    const rivals = [...Map.groupBy(objects.filter(isStranger), memberOf).values()].map(
      (alike) => alike.find((each) => idOf(each) === undefined) ?? alike[0]!
    )
    return origins.filter(
      (origin) => isLost(origin) && rivals.some((rival) => !isOther(origin, rival))
    )
  }
  // No trace can show the copy of an object that has no value, so the program's word does not cover it.
  const isDeclared = (origin: RecordObject) => areNew && origin.value !== undefined
  const [unclear] = [
    ...places.flatMap(contestedIn).filter((origin) => !isDeclared(origin)),
    ...contestedIn([stored.filter((origin) => disputed.has(origin)), next])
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

const idOf: Key = ({ json }) => contentKeyOf(json.id ?? undefined)
const contentOf: Key = memoize(({ json }) => contentKeyOf(json)!)
const memberOf: Key = ({ json, shape }) => JsonShape.memberFor(shape, json)

const differInId = (origin: RecordObject, object: RecordObject): boolean =>
  (idOf(origin) ?? idOf(object)) !== (idOf(object) ?? idOf(origin))

function isSameMember({ json }: RecordObject, { json: other, shape }: RecordObject): boolean {
  const members = JsonShape.membersFor(shape, json)
  return JsonShape.membersFor(shape, other).some((member) => members.includes(member))
}

/** Whether the object is certainly not the origin. */
const isOther = (origin: RecordObject, object: RecordObject): boolean =>
  differInId(origin, object) || !isSameMember(origin, object)

/** Splits both sides by a key, and returns the groups that both sides have. */
function groupsOf([origins, objects]: Place, keyOf: Key): ReadonlyArray<Place> {
  if (origins.length === 0 || objects.length === 0) return []
  const groups = Map.groupBy(objects, keyOf)
  return [...Map.groupBy(origins, keyOf)].flatMap(
    ([key, group]): ReadonlyArray<Place> =>
      key !== undefined && groups.has(key) ? [[group, groups.get(key)!]] : []
  )
}
