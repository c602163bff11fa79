/**
 * Plants bugs in a node that is assembled as in production, by replacing services or by patching methods of
 * domain classes.
 *
 * Every patched class must be restored after the run.
 */
import type { Swap } from "../support/SwappedLayers.ts"
import * as Planted from "./Planted.ts"

export type Method = (...parts: ReadonlyArray<never>) => unknown

/** Replaces a method or getter on a class's prototype for the duration of a run. */
export function patched<M extends Method>(
  { prototype }: { readonly prototype: object },
  name: string,
  replace: (original: M) => M
): Planted.Planted {
  const during = <A>(run: () => A): A => {
    const original = Object.getOwnPropertyDescriptor(prototype, name)
    if (original === undefined) throw new Error(`there is no ${name} to be replaced`)
    const method = original.get ?? original.value
    const replacement = replace(method as M)
    const descriptor = original.get === undefined ? { value: replacement } : { get: replacement }
    Object.defineProperty(prototype, name, { ...original, ...descriptor })
    try {
      return run()
    } finally {
      Object.defineProperty(prototype, name, original)
    }
  }
  return { ...Planted.none, during }
}

export const swapped = (swaps: (name: string) => ReadonlyArray<Swap>): Planted.Planted => ({
  ...Planted.none,
  swaps
})

/** Combines two changes into one bug. */
export const both = (first: Planted.Planted, second: Planted.Planted): Planted.Planted => ({
  ...first,
  settings: { ...first.settings, ...second.settings },
  swaps: (name) => [...first.swaps(name), ...second.swaps(name)],
  during: (run) => first.during(() => second.during(run))
})

/** Plants `bug` together with `besides`, which alone must violate nothing with the seed that catches both. */
export const together = (besides: Planted.Planted, bug: Planted.Planted): Planted.Planted => ({
  ...both(bug, besides),
  besides,
  alone: bug
})
