/** The background tasks of a node that have failed. Proof: `test/layers/base/runtime/Periodic.test.ts`. */
import { LogThrottle } from "./LogThrottle.ts"

const shownMillis = 24 * 3_600_000

/** The names come from a fixed set, which bounds the map. Mutable. */
export class FailedTasks {
  readonly byName: Map<string, { readonly atMillis: number; readonly throttle: LogThrottle }> =
    new Map()

  /** Returns the number of earlier failures that were not logged, or `undefined` if no line is due. */
  add(name: string, atMillis: number): number | undefined {
    const throttle = this.byName.get(name)?.throttle ?? new LogThrottle()
    this.byName.set(name, { atMillis, throttle })
    return throttle.toReport(atMillis)
  }

  /** Returns the tasks that have failed in the last day. */
  recent(nowMillis: number): ReadonlyArray<string> {
    return [...this.byName].flatMap(([name, { atMillis }]) =>
      nowMillis - atMillis < shownMillis ? [name] : []
    )
  }
}
