/** Checks every reply to an operator against the claim of its operation, and the rules that hold always. */
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Operations from "../../../src/domain/server/api/Operations.ts"
import { isDefinite, tagOf } from "../ClusterCalls.ts"
import type { Observer, Request } from "../SimulatedRpc.ts"
import type { World } from "../World.ts"
import {
  type ClusterHistory,
  clusterKeyOf,
  namesOf,
  type State,
  slotOf,
  usesExposedKey
} from "./ClusterHistory.ts"
import { type Claim, claims, type Success } from "./OperationClaims.ts"

/** `endedAt` stays infinite while the request may still take effect. */
interface Call extends Request {
  endedAt: number
}

const saysNothingWasDone = /nothing (was|has|has been) (done|proposed|changed)/i

export class ClaimsHold {
  private readonly world: World
  private readonly history: ClusterHistory
  private readonly calls: Array<Call> = []

  constructor(world: World, history: ClusterHistory) {
    this.world = world
    this.history = history
    history.listeners.push((before, after) => this.changed(before, after))
  }

  wasSent(tag: Operations.Tag): boolean {
    return this.calls.some((call) => call.tag === tag)
  }

  /** Whether a request of this operation is running, or has an unknown outcome. */
  isOpen(tag: Operations.Tag): boolean {
    return this.calls.some((call) => call.tag === tag && call.endedAt === Number.POSITIVE_INFINITY)
  }

  readonly observer: Observer = (request, handling) =>
    Effect.suspend(() => {
      const { world } = this
      const { findings, sim } = world
      const claim = claims[request.tag as Operations.Tag] as Claim<Operations.Tag> | undefined
      const node = world.node(request.name)
      const { life } = node
      const call = { ...request, endedAt: Number.POSITIVE_INFINITY }
      if (claim !== undefined) this.calls.push(call)
      const [startedAt, statesSince] = [sim.steps, this.history.from()]
      const firstTerm = this.history.now.applied.term
      const judge = (exit: Exit.Exit<unknown, unknown>) => {
        // A node that has lost power sends no reply.
        if (node.life !== life || Exit.hasInterrupts(exit)) return
        const what = `${request.tag} ${JSON.stringify(request.payload) ?? ""} at ${request.name}`
        if (Exit.isFailure(exit) && Exit.hasDies(exit))
          return findings.violated("run", `${what}: ${Cause.pretty(exit.cause)}`)
        if (claim === undefined) return
        const states = statesSince()
        if (Exit.isSuccess(exit) || isDefinite(exit.cause)) call.endedAt = sim.steps
        const outcome = Exit.isSuccess(exit)
          ? JSON.stringify(exit.value)
          : String(Cause.squash(exit.cause))
        world.log(`${what}: ${outcome}`)
        if (Exit.isSuccess(exit)) {
          findings.reach(request.tag)
          const lastTerm = Math.max(
            ...world.up.map(({ watched }) => watched?.raft.standing().term ?? 0)
          )
          const success = {
            payload: request.payload,
            result: exit.value,
            initial: states[0]!,
            world,
            hasRun: (name) => world.node(name).ranAt >= startedAt,
            hasLed: (name) =>
              Array.from({ length: lastTerm + 1 - firstTerm }, (_, at) =>
                world.watch.leaders.of(firstTerm + at)
              ).includes(name)
          } as Success<Operations.Tag>
          const holds = states.some((state) => claim.holds(state, success))
          return void findings.expect(
            holds,
            "success",
            () => `${what} reports ${outcome}, which was never true`
          )
        }
        if (!saysNothingWasDone.test(outcome) && tagOf(exit.cause) !== "NotLeader") return
        const tags: ReadonlyArray<string> = [request.tag, ...(claim.rivals ?? [])]
        const hasRival = this.calls.some(
          (other) => other !== call && tags.includes(other.tag) && other.endedAt >= startedAt
        )
        // A leader replaces an exposed key without a request.
        if (hasRival || (request.tag === "RotateDek" && states.some(usesExposedKey))) return
        findings.reach("nothing was done")
        const parts = new Set(
          states.map((state) => claim.touches?.(state, request.payload as never))
        )
        findings.expect(
          parts.size === 1,
          "refusal",
          () => `${what} changed ${[...parts].join(" to ")}, and reports: ${outcome}`
        )
      }
      return Effect.onExit(handling, (exit) => Effect.sync(() => judge(exit)))
    })

  private changed(before: State, after: State): void {
    const { findings } = this.world
    const [from, to] = [before, after].map((state) => clusterKeyOf(state)?.createdIndex ?? 0)
    findings.expect(
      to! >= from!,
      "fingerprint",
      () => `it goes back from the key of index ${from} to that of ${to}`
    )
    if (after.sidecar.rewrappedIndex === before.sidecar.rewrappedIndex) return
    for (const name of namesOf(after)) {
      const hasSlot = slotOf(after, this.world.disk(name).kekSource.value) !== undefined
      findings.expect(
        hasSlot,
        "restart",
        () => `entry ${after.applied.index} removes the KEK that ${name} starts with`
      )
    }
  }
}
