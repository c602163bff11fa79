/**
 * Keeps an unfinished step "running" on the page of `sealog ui` while its command is between two members.
 *
 * `EncryptionProgress` follows the steps of the encryption, which the page shows one by one.
 * Proof: `test/layers/http/RunningSteps.test.ts`.
 */
import type * as Health from "../../domain/server/api/Health.ts"
import { idleMillisMax } from "./EncryptionProgress.ts"

/** Follows the polls of one cluster. Mutable. */
export class RunningSteps {
  /** When each unfinished step last showed work, by its remedy. `undefined` before the first poll. */
  private workedAtMillis: ReadonlyMap<string, number> | undefined

  /** Returns the findings of one poll, in which a step also runs if it has just begun or shown work. */
  observe(
    findings: ReadonlyArray<Health.Finding>,
    nowMillis: number
  ): ReadonlyArray<Health.Finding> {
    const previous = this.workedAtMillis
    const current = new Map<string, number>()
    this.workedAtMillis = current
    const begunAtMillis = previous === undefined ? Number.NEGATIVE_INFINITY : nowMillis
    return findings.map((finding) => {
      const { isRunning, kind, remedy } = finding
      if (kind !== "unfinished") return finding
      const atMillis = isRunning === true ? nowMillis : (previous?.get(remedy) ?? begunAtMillis)
      current.set(remedy, atMillis)
      return { ...finding, isRunning: nowMillis - atMillis < idleMillisMax }
    })
  }
}
