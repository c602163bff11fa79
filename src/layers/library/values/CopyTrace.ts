/**
 * Finds the objects that a change copies with `{ ...object }`, by running it on objects that carry a mark.
 *
 * Structural equality sees a mark too, so that run can go another way, and its result is never stored.
 * Proof: `test/layers/library/values/UnknownFields.test.ts`.
 */
import { isDeepStrictEqual } from "node:util"
import * as Option from "effect/Option"
import * as CopyMark from "./CopyMark.ts"
import { hasFields } from "./JsonShape.ts"
import type { RecordObject } from "./RecordObjects.ts"

type Objects = ReadonlyArray<RecordObject>

/** Objects are named by their index in `RecordObjects.of`, which is the same in both runs. */
export interface Trace {
  /** For each object of the result that is a copy, or was kept, the stored object. */
  readonly copies: ReadonlyMap<number, number>
  /** The stored objects that may have a copy, but about which the two runs disagree. */
  readonly disputed: ReadonlyArray<number>
}

export const none: Trace = { copies: new Map(), disputed: [] }

/**
 * Marks the `stored` objects. Call the returned function after the second run, with the objects of the first
 * result and their `twins` in the second, or without twins if that run has failed.
 */
export function begin(stored: Objects): (objects: Objects, twins: Objects | undefined) => Trace {
  const originals = new Map<object, number>()
  const marks = new Map<unknown, number>()
  const disputed: Array<number> = []
  const maybeCopied = new Set<number>()
  for (const [index, { isStored, value }] of stored.entries()) {
    // A default, or `Option.none()`, can be a shared constant.
    if (value === undefined || Option.isOption(value) || !isStored) continue
    originals.set(value, index)
    const mark: CopyMark.Mark = () => void disputed.push(index)
    marks.set(mark, index)
    const get = () => {
      maybeCopied.add(index)
      return mark
    }
    // A frozen object takes no mark.
    if (!Reflect.defineProperty(value, CopyMark.key, { get, configurable: true, enumerable: true }))
      mark()
  }
  return (objects, twins) => {
    for (const value of originals.keys()) Reflect.deleteProperty(value, CopyMark.key)
    if (twins === undefined) return { ...none, disputed: [...originals.values()] }
    const copies = new Map<number, number>()
    const hasSameForm = objects.every(({ value }, at) => !value || twins[at]!.value)
    if (!hasSameForm) for (const index of maybeCopied) disputed.push(index)
    const origins = twins.map(
      ({ value }) => value && (originals.get(value) ?? marks.get(Reflect.get(value, CopyMark.key)))
    )
    const sourceKeys = origins.map((origin) =>
      origin === undefined ? undefined : leafKeyOf(stored[origin]!)
    )
    /** For each content in the second result, the contents that it was made from. */
    const sources = new Map<string, Set<string | undefined>>()
    for (const [at, key] of twins.map(leafKeyOf).entries())
      sources.set(key, (sources.get(key) ?? new Set()).add(sourceKeys[at]))
    for (const [at, object] of objects.entries()) {
      const twin = twins[at]!.value
      const origin = origins[at]
      if (origin === undefined || twin === undefined) continue
      const before = stored[origin]!.value!
      const agrees = (name: string) =>
        twin[name] !== before[name] || isDeepStrictEqual(twin[name], object.value?.[name])
      // A time or a random number may differ between the runs, but a random order must not pass for that.
      const others = sources.get(leafKeyOf(object))
      const hasMoved =
        leafKeyOf(object) !== leafKeyOf(twins[at]!) &&
        others !== undefined &&
        (others.size > 1 || !others.has(sourceKeys[at]))
      if (!hasMoved && Object.keys(twin).every(agrees)) copies.set(at, origin)
      else disputed.push(origin)
    }
    return { copies, disputed }
  }
}

const leafKeyOf = ({ value = {} }: RecordObject): string =>
  Object.values(value)
    .map((field) => (hasFields(field) ? "" : String(field)))
    .join("\n")
