/**
 * Changes which KEKs open a cluster, on its leader (SPEC §18).
 *
 * Every DEK is sealed again for the remaining slots, which needs none of their KEKs. What must never happen:
 * - a node that cannot start again: each member proves first that it can start with a remaining slot;
 * - a slot that is lost because two were changed at once: the entry names the change before it;
 * - a DEK in use that a removed KEK has opened: both active DEKs are replaced after a removal;
 * - a removed KEK and an old copy that are enough to impersonate the cluster to clients: the key of the
 *   cluster is renewed too.
 *
 * A call that failed half way is completed by the next one. Proof:
 * `test/layers/encryption/SlotChange.test.ts`, `test/e2e/RotateKek.test.ts`,
 * `test/security/OldBackup.test.ts`.
 */
import * as Effect from "effect/Effect"
import { SlotNeeded } from "../../domain/capability/Errors.ts"
import * as Verdict from "../../domain/capability/Verdict.ts"
import * as Command from "../../domain/encryption/Command.ts"
import type { KeyPurpose } from "../../domain/encryption/DataKey.ts"
import { EncryptionNotBootstrapped } from "../../domain/encryption/Errors.ts"
import * as KeySlot from "../../domain/encryption/KeySlot.ts"
import * as SidecarState from "../../domain/encryption/SidecarState.ts"
import { SlotRefused } from "../../domain/encryption/SlotErrors.ts"
import type { KeyId, Term } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as Level from "../../domain/level/Level.ts"
import * as ClusterKeyId from "../../domain/members/ClusterKeyId.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import { AdministrationTurn, type Turn } from "../../services/administration/AdministrationTurn.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { CapabilityGate } from "../../services/encryption/CapabilityGate.ts"
import { ClusterKey } from "../../services/encryption/ClusterKey.ts"
import type { EncryptionAdmin } from "../../services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { Sidecar } from "../../services/engine/Sidecar.ts"
import { Coordinator } from "../../services/requests/Coordinator.ts"
import * as LeadingTerm from "../administration/LeadingTerm.ts"
import * as LevelRise from "../administration/LevelRise.ts"
import type * as DekRotation from "./DekRotation.ts"

/** Rotations, or other changes, that may overtake one call. */
const staleTimesMax = 8

type Methods = Pick<EncryptionAdmin["Service"], "addSlot" | "removeSlots">
type Slots = ReadonlyArray<KeySlot.KeySlot>

export const make = Effect.fnUntraced(function* ({
  rotateDek
}: Effect.Success<typeof DekRotation.make>) {
  const applied = yield* AppliedState
  const { slots } = yield* Keystore
  const sidecar = yield* Sidecar
  const turns = yield* AdministrationTurn
  const leading = yield* LeadingTerm.make
  const raiseLevel = yield* LevelRise.make
  const requireStarts = yield* makeRequireStarts
  const rewrap = yield* makeRewrap
  const renewClusterKey = yield* makeRenewClusterKey

  const known = Effect.gen(function* () {
    const [first] = sidecar.state().keys
    if (first === undefined) return yield* new EncryptionNotBootstrapped({})
    return slots?.of(first.wrapped).slots ?? []
  })
  /** In the turn in which no member comes in: it would be asked for a KEK that is about to go. */
  const inTurn = <A, E, R>(change: (turn: Turn, term: Term) => Effect.Effect<A, E, R>) =>
    Effect.acquireUseRelease(
      turns.take("encryption"),
      (turn) => Effect.flatMap(leading, (term) => change(turn, term)),
      ({ end }) => Effect.sync(end)
    )
  const addSlot: Methods["addSlot"] = Effect.fnUntraced(function* (slot) {
    yield* leading
    yield* known
    if (applied.members.level < Level.slotted) yield* raiseLevel(Level.slotted)
    return yield* inTurn((turn, term) =>
      Effect.gen(function* () {
        const before = yield* known
        const problem = problemOf(before, slot, slots !== undefined)
        if (problem !== undefined) return yield* problem
        const wasAlreadyThere = before.some(({ name }) => name === slot.name)
        if (!wasAlreadyThere) yield* rewrap({ turn, term }, (now) => [...now, slot])
        return { index: sidecar.state().rewrappedIndex, wasAlreadyThere }
      })
    )
  })

  /** Did a removed KEK open it? */
  const isExposed = (keyId: KeyId): boolean => {
    const key = SidecarState.keyOf(sidecar.state(), keyId)
    return key !== undefined && slots?.of(key.wrapped).isExposed === true
  }
  const renewActive = Effect.fnUntraced(function* (purpose: KeyPurpose) {
    const replaces = sidecar.state().active[purpose]
    if (isExposed(replaces)) yield* rotateDek({ purpose, replaces })
  })
  const removeSlots: Methods["removeSlots"] = Effect.fnUntraced(function* (names) {
    yield* leading
    const removed = yield* inTurn((turn, term) =>
      Effect.gen(function* () {
        const before = yield* known
        const isLeft = ({ name }: KeySlot.KeySlot) => !names.includes(name)
        const left = before.filter(isLeft)
        const gone = before.filter((slot) => !isLeft(slot)).map(({ name }) => name)
        if (gone.length === 0) return gone
        if (!left.some(({ kind }) => kind === "node")) {
          return yield* new SlotRefused({ slotName: gone[0]!, reason: "lastSlot" })
        }
        yield* requireStarts(left)
        yield* rewrap({ turn, term }, (now) => now.filter(isLeft))
        return gone
      })
    )
    yield* renewActive("storage")
    const fingerprint = yield* renewClusterKey(isExposed)
    // Last: this node cannot seal entries until it is registered for the new raft DEK.
    yield* renewActive("raft")
    return { index: sidecar.state().rewrappedIndex, removed, ...(fingerprint && { fingerprint }) }
  })
  return { addSlot, removeSlots } satisfies Methods
})

/**
 * Derives the key of the cluster from the active storage DEK if the present one is exposed. Clients that know
 * the old key are still served. Returns the fingerprint.
 */
const makeRenewClusterKey = Effect.gen(function* () {
  const applied = yield* AppliedState
  const cluster = yield* ClusterKey
  const coordinator = yield* Coordinator
  const sidecar = yield* Sidecar
  const leading = yield* LeadingTerm.make
  return Effect.fnUntraced(function* (isExposed: (keyId: KeyId) => boolean) {
    const known = ClusterKeyId.clusterKeyIdOf(applied.members, sidecar.state())
    if (known !== undefined && isExposed(known)) {
      const term = yield* leading
      const keyId = sidecar.state().active.storage
      yield* coordinator.changeAccess({ _tag: "RenewClusterKey", keyId }, { term })
    }
    const key = cluster.current()
    return key && NodeKey.pinOf(key)
  })
})

const problemOf = (
  before: Slots,
  slot: KeySlot.KeySlot,
  hasSlots: boolean
): SlotRefused | undefined => {
  const refused = (slotName: string, reason: SlotRefused["reason"]) =>
    new SlotRefused({ slotName, reason })
  if (!hasSlots) return refused(slot.name, "unsupported")
  const named = before.find(({ name }) => name === slot.name)
  const same = before.find(({ publicKey }) => publicKey === slot.publicKey)
  if (named !== undefined && named !== same) return refused(slot.name, "nameTaken")
  if (same !== undefined) return named === undefined ? refused(same.name, "keyTaken") : undefined
  if (before.length >= KeySlot.countMax) return refused(slot.name, "tooMany")
  return KeySlot.isUsable(slot.publicKey) ? undefined : refused(slot.name, "unusable")
}

/** Every member takes a KEK of these slots from its source, this node first. */
const makeRequireStarts = Effect.gen(function* () {
  const gate = yield* CapabilityGate
  const keystore = yield* Keystore
  const sidecar = yield* Sidecar
  const { nodeName: self } = yield* Opening
  return Effect.fnUntraced(function* (left: Slots) {
    const { clusterId, keys } = sidecar.state()
    invariant(keystore.slots !== undefined, "a keystore that has slots can make them")
    const probe = keystore.slots.probe(clusterId, new Set(keys.map(({ id }) => id)), left)
    const refused = Verdict.refused(yield* gate.surveyOf([probe]))
    // Without one of these KEKs this node cannot judge the proofs of the others.
    const isJudge = refused.every(({ nodeName }) => nodeName !== self)
    const nodes = refused.filter(({ reason }) => isJudge || reason._tag !== "ProofWrong")
    if (nodes.length > 0) return yield* new SlotNeeded({ nodes })
  })
})

/**
 * Seals every DEK for the slots that `change` makes of those that are there; returns when that is applied.
 */
const makeRewrap = Effect.gen(function* () {
  const coordinator = yield* Coordinator
  const { slots } = yield* Keystore
  const sidecar = yield* Sidecar
  return Effect.fnUntraced(function* (
    { term, turn }: { readonly term: Term; readonly turn: Turn },
    change: (now: Slots) => Slots
  ) {
    invariant(slots !== undefined, "a keystore that has slots can change them")
    const propose = Effect.suspend(() => {
      const { keys, rewrappedIndex } = sidecar.state()
      const since = rewrappedIndex === 0 ? {} : { since: rewrappedIndex }
      const wrapped = slots.wrap(keys, change(slots.of(keys[0]!.wrapped).slots))
      const body = Command.encode({ _tag: "Rewrap", ...since, keys: wrapped })
      return coordinator.administer(body, { term, keep: turn.keep })
    })
    const outcome = yield* Effect.repeat(propose, {
      while: ({ _tag }) => _tag !== "Applied",
      times: staleTimesMax
    })
    invariant(outcome._tag === "Applied", `the DEKs are wrapped anew after ${outcome._tag}`)
  })
})
