/** The `ClusterAdmin` of a leader whose engine, members and peers are faked by the test (SPEC §15). */
import { assert } from "@effect/vitest"
import type * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Endpoint } from "../../src/domain/Endpoint.ts"
import type { CapabilityReason } from "../../src/domain/encryption/capability/Reason.ts"
import * as SidecarState from "../../src/domain/encryption/SidecarState.ts"
import * as WriterRegistry from "../../src/domain/encryption/WriterRegistry.ts"
import type {
  ClusterId,
  Incarnation,
  KeyId,
  LogIndex,
  MemberId,
  NodeName,
  Pin,
  Term
} from "../../src/domain/Ids.ts"
import * as Level from "../../src/domain/membership/level/Level.ts"
import { PeerNotEncryptionCapable } from "../../src/domain/membership/members/Errors.ts"
import type { Member } from "../../src/domain/membership/members/Member.ts"
import * as Members from "../../src/domain/membership/members/Members.ts"
import type {
  MembershipChangeRefused,
  TransferFailed
} from "../../src/domain/replication/engine/Errors.ts"
import type { RegistrationOutcome } from "../../src/domain/replication/engine/Outcome.ts"
import type { PeerStatus, Status } from "../../src/domain/replication/raft/Status.ts"
import * as AdminLockLive from "../../src/layers/membership/AdminLockLive.ts"
import * as ClusterAdminLive from "../../src/layers/membership/ClusterAdminLive.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import { type Candidate, CapabilityGate } from "../../src/services/encryption/CapabilityGate.ts"
import { Keystore } from "../../src/services/encryption/Keystore.ts"
import { AdminLock } from "../../src/services/membership/AdminLock.ts"
import { ClusterAdmin } from "../../src/services/membership/ClusterAdmin.ts"
import { Boot } from "../../src/services/node/Boot.ts"
import { Introductions } from "../../src/services/node/Introductions.ts"
import { AppliedState } from "../../src/services/replication/AppliedState.ts"
import { type Intake, RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { Sidecar } from "../../src/services/replication/Sidecar.ts"
import { Transport } from "../../src/services/replication/Transport.ts"
import { Coordinator } from "../../src/services/store/Coordinator.ts"

export const address = (port: number): Endpoint => ({ host: "127.0.0.1", port })
export const name = (number: number) => `n${number}` as NodeName

export const member = (number: number): Member => ({
  id: number as MemberId,
  nodeName: name(number),
  incarnation: String(number).padStart(32, "0") as Incarnation,
  address: address(7000 + number)
})

/** Provides a service that implements only the given members. */
const partialService = <Self, Shape extends object>(
  service: Context.Service<Self, Shape>,
  some: Partial<Shape>
): Layer.Layer<Self> => Layer.succeed(service, some as Shape)

const pinOf = (id: number) => String(id).repeat(64) as Pin
const silent = { _tag: "Unreachable", detail: "silent" } as const

const clusterId = "c".repeat(32) as ClusterId

/** A leader whose log, members and peers the test controls. */
export class FakeLeader {
  members = Members.founding([member(1), member(2)]).reduce(
    (members, step) => Members.apply(members, step).members,
    Members.empty
  )
  intake: Intake = { _tag: "Open", term: 1 as Term }
  commit = 500 as LogIndex
  matches: Record<number, number> = { 1: 500, 2: 500 }
  changes = 0
  readonly terms: Array<Term | undefined> = []
  sidecar = SidecarState.initial(clusterId)
  registry = WriterRegistry.empty
  /** Overrides the outcome of `registerWriter`. */
  registration: RegistrationOutcome | undefined
  readonly asked: Array<Candidate> = []
  incapable: CapabilityReason | undefined
  whenAsked: () => void = () => {}
  whenConfirming: () => void = () => {}
  /** The membership changes and registrations so far, in order. */
  readonly steps: Array<string> = []
  /** A membership change waits for this effect before it is applied. */
  until: Effect.Effect<void> = Effect.void
  isPending = false
  /** If set, the engine rejects membership changes with this error. */
  refusal: MembershipChangeRefused | undefined
  readonly disconnected = new Set<number>()
  /** These members keep their connections, but answer nothing. */
  readonly frozen = new Set<number>()
  private heartbeatCount = 0
  private readonly answered = new Map<number, number>()
  announceLeadership: () => void = () => {}
  transferred: Array<number> = []
  transferRefusal: TransferFailed | undefined

  constructor() {
    this.raise(Level.newest)
  }

  /** Sets the cluster's level, and gives each member a pin. */
  raise(level: number) {
    const rows = [...this.members.byId].map(
      ([id, row]) => [id, { ...row, pin: pinOf(id) }] as const
    )
    this.members = { ...this.members, level, byId: new Map(rows) }
  }

  /** Activates a storage DEK and a raft DEK. */
  encrypt() {
    this.sidecar = { ...this.sidecar, active: { storage: 5 as KeyId, raft: 7 as KeyId } }
  }

  get layer() {
    const applied = {} as AppliedState["Service"]
    Object.defineProperty(applied, "members", { get: () => this.members })
    return ClusterAdminLive.layer.pipe(
      Layer.provide([
        Layer.succeed(AppliedState, applied),
        Layer.succeed(Sidecar, {
          follow: () => {},
          state: () => this.sidecar,
          registry: () => this.registry
        }),
        this.engine,
        Layer.mock(CapabilityGate, {
          pinOf: ({ memberId = 3, nodeName }) =>
            this.frozen.has(memberId)
              ? Effect.fail(new PeerNotEncryptionCapable({ nodeName, reason: silent }))
              : Effect.succeed(pinOf(memberId)),
          checkNode: (node) =>
            Effect.suspend(() => {
              this.asked.push(node)
              this.whenAsked()
              const { nodeName } = node
              const reason = this.incapable
              return reason === undefined
                ? Effect.void
                : Effect.fail(new PeerNotEncryptionCapable({ nodeName, reason }))
            })
        }),
        partialService(Transport, {
          connections: () =>
            [2, 3].map((peer) => connectionOf(peer as MemberId, !this.disconnected.has(peer)))
        }),
        Layer.mock(Coordinator, {}),
        partialService(Keystore, {}),
        partialService(Introductions, {
          forget: () => {},
          newest: (nodeName) =>
            [introduction, introductionWithKek].find((candidate) => candidate.nodeName === nodeName)
        }),
        partialService(Boot, { memberId: 1 as MemberId })
      ]),
      Layer.provideMerge(AdminLockLive.layer),
      Layer.provide(
        NodeConfigLive.layer({
          tickMillis: 100,
          learnerLagMax: 10,
          learnerCatchUpTimeoutMillis: 5_000
        })
      )
    )
  }

  private get engine() {
    return partialService(RaftEngine, {
      intake: () => this.intake,
      isMembershipPending: () => this.isPending,
      watchLeadership: (listener) => {
        this.announceLeadership = listener
        return () => {}
      },
      readIndex: Effect.sync(() => {
        this.whenConfirming()
        this.heartbeatCount += 1
        for (const peer of [2, 3]) {
          if (this.disconnected.has(peer) || this.frozen.has(peer)) continue
          this.answered.set(peer, this.heartbeatCount)
        }
        return this.commit
      }),
      answersFromNow: () => {
        const { heartbeatCount } = this
        return (id) => (this.answered.get(id) ?? 0) > heartbeatCount
      },
      status: () =>
        ({
          role: this.intake._tag === "Open" ? "Leader" : "Follower",
          commit: this.commit,
          leader: 1 as MemberId,
          progress: this.progress()
        }) as Partial<Status> as Status,
      changeMembership: (change, term) =>
        Effect.gen({ self: this }, function* () {
          this.changes += 1
          this.terms.push(term)
          this.steps.push("changed")
          yield* this.until
          if (this.refusal !== undefined) return yield* this.refusal
          const { members, outcome } = Members.apply(this.members, change)
          assert(outcome._tag === "Changed")
          this.members = members
          return { index: this.commit, configuration: members.configuration }
        }),
      registerWriter: (writer, term) =>
        Effect.sync(() => {
          this.terms.push(term)
          this.steps.push("registered")
          const { outcome, registry } = WriterRegistry.allocate(this.registry, writer)
          this.registry = registry
          return this.registration ?? outcome
        }),
      transferLeadership: (to) =>
        Effect.suspend(() => {
          this.transferred.push(to)
          return this.transferRefusal === undefined
            ? Effect.void
            : Effect.fail(this.transferRefusal)
        })
    })
  }

  private progress() {
    return new Map(
      Object.entries(this.matches).map(([id, match]) => [
        Number(id) as MemberId,
        { match: match as LogIndex } as PeerStatus
      ])
    )
  }
}

const connectionOf = (peer: MemberId, isConnected: boolean) => ({
  peer,
  endpoint: `127.0.0.1:${8000 + peer}`,
  isConnected,
  refusal: undefined,
  bytesSent: 0,
  bytesReceived: 0,
  messagesDropped: 0
})

const introduction = {
  nodeName: name(3),
  incarnation: member(3).incarnation,
  address: address(7003),
  listDigest: undefined,
  hasKek: false,
  softwareVersion: "0"
}

const introductionWithKek = {
  ...introduction,
  nodeName: name(4),
  incarnation: member(4).incarnation,
  address: address(7004),
  hasKek: true
}

export const withKek = { nodeName: name(4), address: address(7004), learner: true }
export const notCapable = "PeerNotEncryptionCapable"

export const newcomer = { nodeName: name(3), address: address(7003), learner: false }

/** A learner that has no KEK. */
export const without = { ...newcomer, learner: true }

export const withLeader = <A, E>(
  test: (
    leader: FakeLeader,
    admin: ClusterAdmin["Service"],
    turns: AdminLock["Service"]
  ) => Effect.Effect<A, E>
) =>
  Effect.suspend(() => {
    const leader = new FakeLeader()
    return Effect.gen(function* () {
      return yield* test(leader, yield* ClusterAdmin, yield* AdminLock)
    }).pipe(Effect.provide(leader.layer))
  })

export const rolesOf = (admin: ClusterAdmin["Service"]) =>
  admin.members().map(({ nodeName, role }) => `${nodeName} ${role}`)
