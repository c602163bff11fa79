/**
 * A fake node behind a network that loses requests and responses, and delivers some lost requests much
 * later. Like a real node, it applies each write of a session only once.
 */
import * as Effect from "effect/Effect"
import type { Revision } from "../../src/domain/Ids.ts"
import * as Limits from "../../src/domain/Limits.ts"
import { LeaderNotReady } from "../../src/domain/replication/engine/Errors.ts"
import type { SessionId } from "../../src/domain/replication/log/Request.ts"
import { ConnectionLost } from "../../src/domain/server/api/Errors.ts"
import type * as KvFrame from "../../src/domain/server/api/KvFrame.ts"
import * as KvResult from "../../src/domain/store/kv/Result.ts"
import { SequenceForgotten, SessionUnknown } from "../../src/domain/store/session/Errors.ts"
import type { SeededNumbers } from "./SeededNumbers.ts"
import { wayTo } from "./WayToNode.ts"

interface Session {
  readonly results: Map<number, Uint8Array>
  floor: number
}

const lost = new ConnectionLost({ endpoint: "n", cause: "it was cut" })
const notReady = new LeaderNotReady({ awaits: "noop" })

export interface Faults {
  /** The percentage of requests that suffer a fault. */
  readonly percent: number
  /** The percentage of frames before which all sessions expire. */
  readonly expiryPercent: number
}

export class LossyNode {
  /** How often each key was written. */
  readonly applied = new Map<string, number>()
  readonly frameSizes: Array<number> = []
  private readonly sessions = new Map<SessionId, Session>()
  /** Plants a bug: the client appears to retry opening a session under the same id. */
  opensAgain = false
  private opening: SessionId | undefined = undefined
  private readonly meant = new Map<SessionId, SessionId>()
  /** Requests that the network has delayed. */
  private readonly late: Array<() => void> = []
  private readonly random: SeededNumbers
  private faults: Faults

  constructor(random: SeededNumbers, faults: Faults) {
    this.random = random
    this.faults = faults
  }

  get sessionCount(): number {
    return this.sessions.size
  }

  /** Delivers the delayed requests in random order. */
  deliverLate(): void {
    while (this.late.length > 0) this.late.splice(this.random.below(this.late.length), 1)[0]!()
  }

  heal(): void {
    this.faults = { percent: 0, expiryPercent: 0 }
  }

  private readonly node = {
    KvOpenSession: ({ sessionId }: { readonly sessionId: SessionId }) => {
      if (!this.opensAgain) this.opening = undefined
      this.opening ??= sessionId
      const id = this.opening
      this.meant.set(sessionId, id)
      const opened = this.meet(() => {
        if (!this.sessions.has(id)) this.sessions.set(id, { results: new Map(), floor: 0 })
      })
      return Effect.tap(opened, () => {
        this.opening = undefined
        return Effect.void
      })
    },
    KvCloseSession: ({ sessionId }: { readonly sessionId: SessionId }) =>
      this.meet(() => void this.sessions.delete(this.meant.get(sessionId)!)),
    KvWriteAll: ({ writes }: { readonly writes: ReadonlyArray<KvFrame.Write> }) => {
      this.frameSizes.push(writes.length)
      if (this.random.below(100) < this.faults.expiryPercent) this.sessions.clear()
      return this.meet(() => ({ answers: writes.map((write) => this.apply(write)) }))
    }
  }
  readonly way = wayTo(this.node)

  private meet<A>(act: () => A): Effect.Effect<A, ConnectionLost | LeaderNotReady> {
    const isFaulty = this.random.below(100) < this.faults.percent
    const fate = isFaulty ? this.random.below(4) : undefined
    const after = <B, E>(then: Effect.Effect<B, E>) =>
      Effect.andThen(Effect.sleep(1 + this.random.below(20)), then)
    if (fate === 0) return after(Effect.fail(notReady))
    if (fate === 1) return after(Effect.fail(lost))
    if (fate === 2) {
      this.late.push(act)
      return after(Effect.fail(lost))
    }
    return after(
      Effect.suspend(() => {
        const answer = act()
        return fate === 3 ? Effect.fail(lost) : Effect.succeed(answer)
      })
    )
  }

  private apply({ command, session }: KvFrame.Write): KvFrame.Answer {
    if (session === undefined || command._tag !== "Put") throw new Error("each has a session")
    const record = this.sessions.get(this.meant.get(session.sessionId)!)
    if (record === undefined) return new SessionUnknown({ sessionId: session.sessionId })
    if (session.sequence <= record.floor) {
      return new SequenceForgotten({ ...session, floor: record.floor })
    }
    const recorded = record.results.get(session.sequence)
    if (recorded !== undefined) return recorded
    const key = String(command.key)
    this.applied.set(key, (this.applied.get(key) ?? 0) + 1)
    const result = KvResult.encode({ _tag: "Written", revision: 1 as Revision })
    record.results.set(session.sequence, result)
    if (record.results.size > Limits.sessionResultsMax) {
      record.floor = Math.min(...record.results.keys())
      record.results.delete(record.floor)
    }
    return result
  }
}
