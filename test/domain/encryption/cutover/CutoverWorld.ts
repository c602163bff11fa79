/**
 * A simple model of the world around the cutover: one node of a cluster, its log, its users and two callers.
 *
 * The machine, the barrier and the preflight are the real code, or broken variants (see {@link Rules}). The
 * rest is minimal: an entry is a kind and a term, and a queue is a list. `CutoverEvents.ts` defines the
 * events, and `CutoverModel.test.ts` explores all states.
 */
import * as Barrier from "../../../../src/domain/encryption/cutover/Barrier.ts"
import * as Machine from "../../../../src/domain/encryption/cutover/CutoverMachine.ts"
import type * as Preflight from "../../../../src/domain/encryption/cutover/Preflight.ts"
import * as Sidecar from "../../../../src/domain/encryption/SidecarState.ts"
import type { ClusterId, KeyId, LogIndex, Term } from "../../../../src/domain/Ids.ts"
import {
  LeaderNotReady,
  NodeStopped,
  NotLeader
} from "../../../../src/domain/replication/engine/Errors.ts"

/** The parts that a test may break on purpose. */
export interface Rules {
  readonly transition: typeof Machine.transition
  readonly letIn: typeof Barrier.letIn
  readonly enterTerm: typeof Barrier.enterTerm
  readonly isDrained: typeof Barrier.isDrained
  /** Whether the append guard of SPEC §10 checks user proposals. */
  readonly isGuarded: boolean
  /** Whether a leader rejects proposals until its own noop is applied (SPEC §13). */
  readonly awaitsNoop: boolean
  readonly usersMax: number
  /** How often a node that has stopped may start again. */
  readonly startsMax: number
}

export const rules: Rules = {
  transition: Machine.transition,
  letIn: Barrier.letIn,
  enterTerm: Barrier.enterTerm,
  isDrained: Barrier.isDrained,
  isGuarded: true,
  awaitsNoop: true,
  usersMax: 2,
  startsMax: 0
}

/** The key before and after the rotation. The model allows at most one rotation. */
export type Key = 1 | 2

export type Entry =
  | { readonly kind: "user"; readonly term: number; readonly isSealed: boolean }
  /** A marker with `run` 0 was proposed by another leader. */
  | {
      readonly kind: "marker"
      readonly term: number
      readonly key: Key
      readonly run: number
      readonly isAcknowledged: boolean
    }
  | { readonly kind: "rotate"; readonly term: number }
  | { readonly kind: "noop"; readonly term: number }

export type Fate = "notProposed" | "unresolved" | "refused" | "applied" | "stale"

export interface World {
  readonly machine: Machine.CutoverState
  readonly barrier: Barrier.Barrier
  readonly isFlagSet: boolean
  /** An `unready` node leads, but has not applied its noop. */
  readonly role: "leader" | "unready" | "follower" | "stopped"
  readonly term: number
  /** The terms of the user proposals that are admitted but not yet in a batch. */
  readonly queue: ReadonlyArray<number>
  /** The proposals that the engine has not processed yet. */
  readonly inbox: ReadonlyArray<Entry>
  /** The entries above the applied index. */
  readonly log: ReadonlyArray<Entry>
  readonly key: Key
  readonly isCutOver: boolean
  /** How often the node has restarted. */
  readonly starts: number
  /** Callers that have passed the preflight. */
  readonly ready: ReadonlyArray<Preflight.Ready>
  /**
   * The number of runs so far. The next fields describe the newest run: its marker, its caller, and how often
   * it has ended.
   */
  readonly run: number
  readonly runKey: Key
  readonly caller: "none" | "waiting" | "told" | "gone"
  readonly fate: Fate
  readonly ends: number
  /** The first violation on the path to this state. */
  readonly wrong: string | undefined
}

export const start: World = {
  machine: Machine.idle,
  barrier: Barrier.enterTerm(Barrier.initial, 1 as Term),
  isFlagSet: false,
  role: "leader",
  term: 1,
  queue: [],
  inbox: [],
  log: [],
  key: 1,
  isCutOver: false,
  starts: 0,
  ready: [],
  run: 0,
  runKey: 1,
  caller: "none",
  fate: "notProposed",
  ends: 0,
  wrong: undefined
}

export const termsMax = 3
export const runsMax = 2
export const readyMax = 2

export const leads = ({ role }: World): boolean => role === "leader" || role === "unready"

export const markers = ({ inbox, log }: World) =>
  [...inbox, ...log].filter((entry) => entry.kind === "marker")

export const index = 1 as LogIndex

const cluster = Sidecar.initial("00".repeat(16) as ClusterId)

export const factsOf = (world: World): Preflight.Facts => ({
  state: world.machine,
  intake: intakeOf(world),
  sidecar: {
    ...cluster,
    active: { storage: 9 as KeyId, raft: world.key as KeyId },
    storageEnvelopeIndex: index,
    raftEnvelopeCutoverIndex: (world.isCutOver ? index : 0) as LogIndex
  },
  markerCounts: markerCounts(world),
  spaceLow: undefined
})

/** Returns whether a marker counts for the append guard (SPEC §10). */
export const markerCounts = ({ isCutOver, log }: World): boolean =>
  isCutOver || log.some(({ kind }) => kind === "marker")

export const intakeOf = ({ role, term }: World): Preflight.Facts["intake"] =>
  role === "leader" ? { _tag: "Open", term: term as Term } : shut[role]

/** These are created once, because creating an error costs more than the rest of a step. */
const shut = {
  unready: { _tag: "Shut", reason: new LeaderNotReady({ awaits: "noop" }) },
  follower: { _tag: "Shut", reason: new NotLeader({ leader: undefined }) },
  stopped: { _tag: "Shut", reason: new NodeStopped({ reason: "a test" }) }
} as const
