/**
 * Finds the objects that a change copies with `{ ...object }`, by running it on objects that carry a mark.
 *
 * Structural equality sees a mark too, so that run can go another way, and its result is never stored.
 * Proof: `test/layers/program/UnknownFields.test.ts`.
 */
import { isDeepStrictEqual } from "node:util"
import * as Option from "effect/Option"
import { hasFields } from "./JsonShape.ts"
import type { RecordObject } from "./RecordObjects.ts"

type Objects = ReadonlyArray<RecordObject>

/** Objects are named by their index in `RecordObjects.of`, which is the same in both runs. */
export interface Trace {
  /** For each object of the result that is a copy, the stored object. */
  readonly copies: ReadonlyMap<number, number>
  /** The stored objects whose copy has lost its mark in a constructor, or was thrown away. */
  readonly unmarked: ReadonlyArray<number>
  /** The stored objects that may have a copy, but about which the two runs disagree. */
  readonly disputed: ReadonlyArray<number>
}

export const none: Trace = { copies: new Map(), unmarked: [], disputed: [] }

/**
 * Marks the `stored` objects. Call the returned function after the second run, with the
 * objects of the first result and their `twins` in the second, or without twins if that run has failed.
 */
export function begin(stored: Objects): (objects: Objects, twins: Objects | undefined) => Trace {
  const [decoy, mark] = [Symbol("decoy"), Symbol("origin")]
  const copyCounts = stored.map(() => 0)
  const originals = new Map<object | undefined, number>()
  for (const [index, { isStored, value }] of stored.entries()) {
    // A default, or `Option.none()`, can be a shared constant.
    if (value === undefined || Option.isOption(value) || !isStored) continue
    originals.set(value, index)
    const counting = (step: number, result: number) => () => {
      copyCounts[index]! += step
      return result
    }
    // Effect's `Hash` and `Equal` read every symbol, but a copy reads only the enumerable one.
    Reflect.defineProperty(value, decoy, { get: counting(-1, 0), configurable: true })
    Reflect.defineProperty(value, mark, {
      get: counting(1, index),
      configurable: true,
      enumerable: true
    })
  }
  return (objects, twins) => {
    for (const value of originals.keys())
      for (const key of [decoy, mark]) Reflect.deleteProperty(value!, key)
    if (twins === undefined) return { ...none, disputed: [...originals.values()] }
    const copies = new Map<number, number>()
    const disputed: Array<number> = []
    const twinKeys = new Set(twins.map(leafKeyOf))
    for (const [at, object] of objects.entries()) {
      const twin = twins[at]!.value
      const origin =
        originals.get(twin) ?? (twin && (Reflect.get(twin, mark) as number | undefined))
      if (origin === undefined || twin === undefined) continue
      const before = stored[origin]!.value!
      const agrees = (name: string) =>
        twin[name] !== before[name] || isDeepStrictEqual(twin[name], object.value?.[name])
      // A time or a random number may differ between the runs, but a random order must not pass for that.
      const hasMoved =
        leafKeyOf(object) !== leafKeyOf(twins[at]!) && twinKeys.has(leafKeyOf(object))
      if (twin !== before && !hasMoved && Object.keys(twin).every(agrees)) copies.set(at, origin)
      else disputed.push(origin)
    }
    const found = new Set(copies.values())
    const unmarked = [...originals.values()].filter((at) => copyCounts[at]! > 0 && !found.has(at))
    const hasSameForm = objects.every(({ value }, at) => !value || twins[at]!.value)
    return hasSameForm
      ? { copies, unmarked, disputed }
      : { copies, unmarked: [], disputed: [...disputed, ...unmarked] }
  }
}

const leafKeyOf = ({ value = {} }: RecordObject): string =>
  Object.values(value)
    .map((field) => (hasFields(field) ? "" : String(field)))
    .join("\n")
