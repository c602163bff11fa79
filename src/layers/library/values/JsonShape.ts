/**
 * Finds the fields of stored JSON that a schema knows.
 *
 * A `Shape` is the encoded side of a schema's JSON codec, so it has the names that the stored fields have.
 * Proof: `test/layers/library/values/UnknownFields.test.ts`.
 */
import { memoize } from "effect/Function"
import * as Schema from "effect/Schema"
import * as SchemaAST from "effect/SchemaAST"

export type Shape = SchemaAST.AST
/** An object or an array. */
export type Fields = Record<string, unknown>

export const hasFields = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null

const membersOf = (shape: Shape): ReadonlyArray<Shape> => {
  if (shape._tag === "Suspend") return membersOf(shape.thunk())
  return shape._tag === "Union" ? shape.types.flatMap(membersOf) : [shape]
}

const guardOf = memoize((shape: Shape) => Schema.is(Schema.make<Schema.Top>(shape)))

/** `Schema.Json` is a declaration. */
const containerTags: ReadonlyArray<Shape["_tag"]> = ["Objects", "Arrays", "Declaration", "Any"]
const containersOf = memoize((shape: Shape) =>
  membersOf(shape).filter(({ _tag }) => containerTags.includes(_tag))
)

/** Returns the members of a union that accept the JSON, which the shape as a whole must accept. */
export function membersFor(shape: Shape, json: Fields): ReadonlyArray<Shape> {
  const members = containersOf(shape)
  return members.length > 1 ? members.filter((member) => guardOf(member)(json)) : members
}

const declaredIn = memoize(
  (shape: Shape): ReadonlyMap<PropertyKey, Shape> =>
    new Map(
      shape._tag === "Objects" ? shape.propertySignatures.map(({ name, type }) => [name, type]) : []
    )
)

export const declares = (member: Shape, name: string): boolean => declaredIn(member).has(name)

/** Returns the first member that declares every field that another member does, or else the first member. */
export function memberFor(shape: Shape, json: Fields): Shape {
  const members = membersFor(shape, json)
  if (members.length <= 1) return members[0] ?? SchemaAST.any
  const names = Object.keys(json).filter((name) => members.some((m) => declaredIn(m).has(name)))
  return (
    members.find((member) => names.every((name) => declaredIn(member).has(name))) ?? members[0]!
  )
}

/** Whether the codec leaves the fields of its input as they are. An empty struct does so too. */
const passesThrough = (shape: Shape): boolean =>
  shape._tag === "Objects"
    ? shape.propertySignatures.length + shape.indexSignatures.length === 0
    : shape._tag === "Any" || shape._tag === "Declaration"

/** Returns the shape of a field or an element of `json`, or `undefined` if the member does not know it. */
export function fieldOf(member: Shape, json: Fields, name: string): Shape | undefined {
  if (member._tag === "Arrays") {
    const { elements, rest } = member
    const inTail = Number(name) - (json.length as number) + rest.length
    return elements[Number(name)] ?? rest[Math.max(0, inTail)]
  }
  if (member._tag !== "Objects" || passesThrough(member)) return SchemaAST.any
  return (
    declaredIn(member).get(name) ??
    member.indexSignatures.find(({ parameter }) => guardOf(parameter)(name))?.type
  )
}

/** Returns the JSON without its unknown fields. If there are none, it returns the same object. */
export function knownPartOf(shape: Shape, json: unknown): unknown {
  if (!hasFields(json) || shape._tag === "Any") return json
  const member = memberFor(shape, json)
  const known: Array<readonly [string, unknown]> = []
  let isSame = true
  for (const name of Object.keys(json)) {
    const field = fieldOf(member, json, name)
    const part = field && knownPartOf(field, json[name])
    if (field !== undefined) known.push([name, part])
    isSame &&= part === json[name]
  }
  if (isSame) return json
  return Array.isArray(json) ? known.map(([, part]) => part) : Object.fromEntries(known)
}

/** Whether `to` certainly has every field of `from`. This quickly shows that a codec has dropped none. */
export function hasEveryField(from: unknown, to: unknown): boolean {
  if (!hasFields(from) || from === to) return true
  if (!hasFields(to)) return false
  if (Array.isArray(from)) return from.every((item, at) => hasEveryField(item, to[at]))
  for (const name in from) {
    if (!Object.hasOwn(to, name) || !hasEveryField(from[name], to[name])) return false
  }
  return !(Symbol.iterator in from)
}

/** Builds a test of whether any part of a shape may pass `test`. A recursive part is not searched. */
function mayHave(test: (shape: Shape) => boolean): (shape: Shape) => boolean {
  const search = memoize((shape: Shape): boolean => {
    if (shape._tag === "Suspend" || test(shape)) return true
    if (shape._tag === "Union") return shape.types.some(search)
    if (shape._tag === "Arrays") return [...shape.elements, ...shape.rest].some(search)
    if (shape._tag !== "Objects") return false
    return [...shape.propertySignatures, ...shape.indexSignatures].some(({ type }) => search(type))
  })
  return search
}

/** Whether the encoder may return a value that is not JSON. */
export const mayPassThrough = mayHave(passesThrough)

/** Whether two structs of one union may accept the same JSON. */
export const mayOverlap = mayHave((shape) => {
  const structs = membersOf(shape).filter(SchemaAST.isObjects)
  return structs.some((one, at) => structs.slice(0, at).some((other) => !differInTag(one, other)))
})

const differInTag = (one: SchemaAST.Objects, other: Shape): boolean =>
  one.propertySignatures.some(({ name, type }) => {
    const tag = declaredIn(other).get(name)
    return type._tag === "Literal" && tag?._tag === "Literal" && tag.literal !== type.literal
  })
