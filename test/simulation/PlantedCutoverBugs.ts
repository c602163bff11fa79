/**
 * Test-only bugs in the cutover rules (SPEC §6, §10–§16). They replace services, or patch methods of domain
 * classes for the duration of a run.
 *
 * The append guard alone keeps plaintext out of the log above the marker. A rule of the second line of
 * defence is therefore broken together with the guard (`besides`). Its seed must violate nothing when only
 * the guard is off.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Command from "../../src/domain/encryption/Command.ts"
import type { LogIndex } from "../../src/domain/Ids.ts"
import { AppendGuard } from "../../src/domain/replication/engine/AppendGuard.ts"
import { Leadership } from "../../src/domain/replication/engine/Leadership.ts"
import type { ProposalEvent } from "../../src/domain/replication/engine/PendingProposals.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import { Driver } from "../../src/layers/replication/engine/Driver.ts"
import { Cutover } from "../../src/services/encryption/Cutover.ts"
import { QuiescenceBarrier } from "../../src/services/encryption/QuiescenceBarrier.ts"
import { WrapFlag } from "../../src/services/encryption/WrapFlag.ts"
import { type Proposal, RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { type Swap, seen, swap } from "../support/SwappedLayers.ts"
import * as Planted from "./Planted.ts"
import * as PlantedPrograms from "./PlantedPrograms.ts"
import { both, type Method, patched, swapped, together } from "./PlantedServices.ts"
import type { Program } from "./Program.ts"

const guardOff: Planted.Planted = {
  ...patched(AppendGuard, "letsIn", () => () => true),
  program: PlantedPrograms.administrationRacesMarker
}

/** Plants `bug` together with a disabled guard, which alone must violate nothing with the same seed. */
const behindGuard = (
  bug: Planted.Planted,
  program?: (drawn: Program) => Program
): Planted.Planted => {
  const { program: _, ...both } = together(guardOff, bug)
  return program === undefined ? both : { ...both, program }
}

const isMarker = ({ body, toBeSealed }: Proposal): boolean =>
  !toBeSealed && Command.isEnableRaftEnvelope(body)

/** Changes how a node's engine proposes a marker. */
const proposingMarker = (
  change: (
    propose: RaftEngine["Service"]["propose"],
    marker: Proposal,
    name: string
  ) => ReturnType<RaftEngine["Service"]["propose"]>,
  others: (name: string) => ReadonlyArray<Swap> = () => []
): Planted.Planted =>
  swapped((name) => [
    ...others(name),
    swap(RaftEngine, (engine) => ({
      ...engine,
      propose: (proposal) =>
        isMarker(proposal) ? change(engine.propose, proposal, name) : engine.propose(proposal)
    }))
  ])

/** Gives a bug access to each node's wrap flag, so that it can set the flag at the wrong time. */
function withFlag(plant: (flag: (name: string) => WrapFlag["Service"]) => Planted.Planted) {
  const flags = new Map<string, WrapFlag["Service"]>()
  const bug = plant((name) => flags.get(name)!)
  const keep = (name: string) =>
    seen(WrapFlag, (flag) => {
      flags.set(name, flag)
    })
  return { ...bug, swaps: (name: string) => [keep(name), ...bug.swaps(name)] }
}

/** A node sets its wrap flag only if `counts` accepts the first cause that it receives. */
const flagSetIf = (
  counts: (cause: Parameters<WrapFlag["Service"]["set"]>[0], node: FlagNode) => boolean
): Planted.Planted =>
  swapped(() => {
    const node: { engine: RaftEngine["Service"] | undefined } = { engine: undefined }
    let isIgnored: boolean | undefined
    return [
      swap(WrapFlag, (flag) => ({
        ...flag,
        set: (cause) => {
          isIgnored ??= !counts(cause, node)
          if (!isIgnored) flag.set(cause)
        }
      })),
      seen(RaftEngine, (engine) => {
        node.engine = engine
      })
    ]
  })

interface FlagNode {
  /** Undefined while the node starts. */
  readonly engine: RaftEngine["Service"] | undefined
}

/** Replaces methods of a node's barrier for all of its users. */
const barrierOf = (
  change: (barrier: QuiescenceBarrier["Service"]) => Partial<QuiescenceBarrier["Service"]>
): Planted.Planted =>
  swapped(() => [swap(QuiescenceBarrier, (barrier) => ({ ...barrier, ...change(barrier) }))])

const flagUnsetAtStart = flagSetIf((_, { engine }) => engine !== undefined)

interface OpenGuard {
  readonly markers: ReadonlyArray<LogIndex>
  readonly isCutOver: boolean
}

type Appended = (entries: ReadonlyArray<Entry>) => void

const truncated = new WeakSet<object>()

/** The interval at which a cutover polls whether its node still leads. */
const pollIntervalMillis = 1_500

/** Replaces the marker's events, except `Applied` and `Stopped`, with polling of the node's role. */
function pollRole(
  engine: RaftEngine["Service"],
  onEvent: Proposal["onEvent"]
): { readonly onEvent: Proposal["onEvent"]; readonly looking: Effect.Effect<void> } {
  let isOver = false
  const emit = (event: ProposalEvent) => {
    if (!isOver) onEvent(event)
    isOver = true
  }
  const checkRole = Effect.sync(() => {
    if (engine.status().role !== "Leader") emit({ _tag: "TermLeft" })
    return isOver
  })
  return {
    onEvent: (event) => {
      if (event._tag === "Applied" || event._tag === "Stopped") emit(event)
    },
    looking: Effect.asVoid(
      Effect.repeat(Effect.andThen(Effect.sleep(pollIntervalMillis), checkRole), { until: Boolean })
    )
  }
}

/** One in `onceIn` user batches reaches the engine `millis` after the wrap flag was read for it. */
const lateBatches = { onceIn: 4, millis: 300 }

const isUserBatch = ({ body, toBeSealed }: Proposal): boolean => {
  const payload = Payload.decode(body)
  return !toBeSealed && Result.isSuccess(payload) && payload.success._tag === "Requests"
}

/**
 * Delays some user batches. This is not a bug: nothing bounds how soon the fibre that submits batches runs.
 * Within a term, the drain waits for a late batch. Nothing waits for a batch admitted in an earlier term.
 */
const delayedBatches = swapped(() => {
  let count = 0
  return [
    swap(RaftEngine, (engine) => ({
      ...engine,
      propose: (proposal) => {
        const proposed = engine.propose(proposal)
        if (!isUserBatch(proposal) || ++count % lateBatches.onceIn !== 0) return proposed
        return Effect.andThen(Effect.sleep(lateBatches.millis), proposed)
      }
    }))
  ]
})

/** Not a bug: the operator's call times out long before the marker reaches a majority of slow disks. */
const callersHaveNoTime: Planted.Planted = {
  ...Planted.none,
  settings: { cutoverTimeoutMillis: 10 }
}

/**
 * A caller that times out after the marker was proposed opens the barrier. The cutover keeps running, because
 * it has not learned the marker's outcome, although no caller waits for it any more.
 */
const openedOnTimeOut = swapped(() => {
  const node: { barrier?: QuiescenceBarrier["Service"] } = {}
  return [
    seen(QuiescenceBarrier, (barrier) => {
      node.barrier = barrier
    }),
    swap(Cutover, (cutover) => ({
      ...cutover,
      enableRaftEnvelope: Effect.tapError(cutover.enableRaftEnvelope, ({ _tag }) =>
        Effect.sync(() => {
          const state = cutover.state()
          const hasTimedOut = "isAwaited" in state && !state.isAwaited
          if (_tag === "CutoverOutcomeUnknown" && hasTimedOut) node.barrier?.open()
        })
      )
    }))
  ]
})

type Propose = (proposal: Proposal, ...rest: ReadonlyArray<never>) => void

/** The engine accepts a proposal in any term in which it leads. */
const inAnyTerm = patched<Propose & Method>(
  Driver,
  "propose",
  (original) =>
    function (this: Driver, proposal: Proposal, ...rest: ReadonlyArray<never>) {
      original.call(this, { ...proposal, term: this.leadership.term }, ...rest)
    } as Propose & Method
)

/** The bugs that are planted together with the disabled guard. */
export const secondLine: Readonly<Record<string, Planted.Bug>> = {
  /** The writer compares with `>=` instead of `>`, so it seals the marker like the entries after it. */
  sealsMarkerItself: {
    ...behindGuard(proposingMarker((propose, marker) => propose({ ...marker, toBeSealed: true }))),
    seed: 38
  },
  flagUnsetAtStart: { ...behindGuard(flagUnsetAtStart), seed: 38 },
  flagSetByLeaderOnly: {
    ...behindGuard(
      flagSetIf((_, { engine }) => engine === undefined || engine.status().role === "Leader")
    ),
    seed: 6
  },
  snapshotLeavesFlag: {
    ...behindGuard(flagSetIf((cause) => cause !== "snapshotInstalled")),
    seed: 316
  },
  flagSetBeforeApply: {
    ...behindGuard(
      withFlag((flag) =>
        proposingMarker((propose, marker, name) => {
          flag(name).set("cutoverProgram")
          return propose(marker)
        })
      ),
      PlantedPrograms.markerIsTruncated
    ),
    seed: 23
  },
  staleMarkerSetsFlag: {
    ...behindGuard(
      withFlag((flag) =>
        proposingMarker((propose, marker, name) =>
          propose({
            ...marker,
            onEvent: (event) => {
              const isApplied = event._tag === "Applied" && event.outcome._tag === "Encryption"
              if (isApplied) flag(name).set("cutoverProgram")
              marker.onEvent(event)
            }
          })
        )
      ),
      PlantedPrograms.rotationRacesMarker
    ),
    seed: 10
  },
  secondMarkerLetIn: {
    ...behindGuard(
      proposingMarker((propose, marker) =>
        Effect.tap(propose(marker), () => Effect.exit(propose({ ...marker, onEvent: () => {} })))
      )
    ),
    seed: 38
  },
  intakeBeforeNoop: {
    ...behindGuard(
      patched(
        Leadership,
        "isReady",
        () =>
          function (this: Leadership) {
            return this.isLeader
          } as Method
      ),
      PlantedPrograms.markerIsInherited
    ),
    seed: 2
  },
  proposalNotBoundToTerm: {
    ...together(both(guardOff, delayedBatches), inAnyTerm),
    alone: both(inAnyTerm, delayedBatches),
    program: PlantedPrograms.leadershipGoesRound,
    seed: 3
  },
  drainNotAwaited: {
    ...behindGuard(
      barrierOf(() => ({ drained: Effect.void })),
      PlantedPrograms.slowDisks
    ),
    seed: 1
  },
  barrierLetsUsersIn: {
    ...behindGuard(
      barrierOf((barrier) => ({
        letIn: (request) => {
          const { isClosed } = barrier.state()
          if (!isClosed || request.source !== "user") return barrier.letIn(request)
          barrier.open()
          barrier.letIn(request)
          barrier.close()
          return true
        }
      }))
    ),
    seed: 2
  },
  barrierOpensOnTimeOut: {
    ...together(both(guardOff, callersHaveNoTime), openedOnTimeOut),
    alone: both(openedOnTimeOut, callersHaveNoTime),
    program: PlantedPrograms.slowDisks,
    seed: 18
  }
}

const cutoverBugs = {
  /** Only the second line remains: administrative entries pass the barrier and are written in plaintext. */
  guardOff: { ...guardOff, seed: 10 },
  ...secondLine,
  /** The marker waits for the barrier, which waits for the marker. */
  barrierGatesMarker: {
    ...swapped(() => {
      const node: { barrier?: QuiescenceBarrier["Service"] } = {}
      return [
        seen(QuiescenceBarrier, (barrier) => {
          node.barrier = barrier
        }),
        swap(RaftEngine, (engine) => ({
          ...engine,
          propose: (proposal) =>
            isMarker(proposal)
              ? Effect.andThen(node.barrier!.opened, engine.propose(proposal))
              : engine.propose(proposal)
        }))
      ]
    }),
    seed: 19
  },
  /** A cutover ends when it sees its node not leading, but misses a re-election in a later term. */
  releaseNotBoundToTerm: {
    ...swapped(() => [
      swap(RaftEngine, (engine) => ({
        ...engine,
        propose: (proposal) => {
          if (!isMarker(proposal)) return engine.propose(proposal)
          const { looking, onEvent } = pollRole(engine, proposal.onEvent)
          const proposed = engine.propose({ ...proposal, onEvent })
          return Effect.tap(proposed, () => Effect.forkDetach(looking))
        }
      }))
    ]),
    program: PlantedPrograms.markerIsTruncated,
    seed: 9
  },
  /** A marker that was truncated with the log's tail counts forever, so the node accepts no proposals. */
  truncatedMarkerCounts: {
    ...both(
      patched<Appended & Method>(
        AppendGuard,
        "appended",
        (original) =>
          function (this: OpenGuard, entries: ReadonlyArray<Entry>) {
            const before = [...this.markers]
            original.call(this, entries)
            if (before.some((marker) => !this.markers.includes(marker))) truncated.add(this)
          } as Appended & Method
      ),
      patched(
        AppendGuard,
        "markerCounts",
        () =>
          function (this: OpenGuard) {
            return this.isCutOver || this.markers.length > 0 || truncated.has(this)
          } as Method
      )
    ),
    program: PlantedPrograms.markerIsTruncated,
    seed: 1
  },
  /**
   * The guard knows of a marker only while the marker is still in the log. After compaction it rejects
   * entries that must be sealed. A leader that has also lost its wrap flag writes plaintext.
   */
  compactedMarkerForgotten: {
    ...together(
      flagUnsetAtStart,
      both(
        patched(AppendGuard, "applied", () => (() => {}) as Method),
        patched(
          AppendGuard,
          "markerCounts",
          () =>
            function (this: OpenGuard) {
              return this.markers.length > 0
            } as Method
        )
      )
    ),
    seed: 17
  }
} satisfies Readonly<Record<string, Planted.Bug>>

export const all: Readonly<Record<string, Planted.Bug>> = cutoverBugs
