/**
 * Test-only bugs in reading and applying entries (SPEC §5, §11, §16): which entries count as sealed, what
 * happens to an entry that cannot be decrypted, and when a value is sealed.
 */

import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Record from "../../src/domain/base/bytes/Record.ts"
import * as Command from "../../src/domain/encryption/Command.ts"
import * as RaftEnvelope from "../../src/domain/encryption/RaftEnvelope.ts"
import * as SidecarRecord from "../../src/domain/encryption/SidecarRecord.ts"
import * as Sidecar from "../../src/domain/encryption/SidecarState.ts"
import * as StorageEnvelope from "../../src/domain/encryption/StorageEnvelope.ts"
import type { LogIndex, Revision } from "../../src/domain/Ids.ts"
import * as AppliedRecord from "../../src/domain/replication/apply/AppliedRecord.ts"
import { Applier } from "../../src/domain/replication/apply/Applier.ts"
import { isApplyFailure } from "../../src/domain/replication/apply/Errors.ts"
import type { ReplicatedState } from "../../src/domain/replication/apply/ReplicatedState.ts"
import type { AppliedOutcome } from "../../src/domain/replication/engine/Outcome.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import type { StateReader } from "../../src/domain/storage/StateTransaction.ts"
import * as KvCommand from "../../src/domain/store/kv/Command.ts"
import { EncryptionAdmin } from "../../src/services/encryption/EncryptionAdmin.ts"
import { Keystore } from "../../src/services/encryption/Keystore.ts"
import { Boot } from "../../src/services/node/Boot.ts"
import { Applier as ApplierService } from "../../src/services/replication/Applier.ts"
import { type ProposedEntry, RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import * as Encoders from "../support/Encoders.ts"
import { seen, swap } from "../support/SwappedLayers.ts"
import type * as Planted from "./Planted.ts"
import { noncesOfCounters } from "./PlantedNonceBugs.ts"
import * as PlantedPrograms from "./PlantedPrograms.ts"
import { both, type Method, patched, swapped, together } from "./PlantedServices.ts"
import { inState } from "./PlantedStores.ts"
import { groupId } from "./SimulatedDisk.ts"

/** How an applier reads the payload of an entry. */
type PayloadOf = (
  this: ApplierParts,
  entry: Entry,
  sidecar: Sidecar.SidecarState
) => Payload.Payload

interface ApplierParts {
  readonly parts: ConstructorParameters<typeof Applier>[0]
  /** The state as of the last commit. */
  readonly state: ReplicatedState
}

const patchPayloadOf = (replace: (original: PayloadOf) => PayloadOf): Planted.Planted =>
  patched<PayloadOf & Method>(
    Applier,
    "payloadOf",
    (original) => replace(original) as PayloadOf & Method
  )

/** Decrypts the entry as if it were sealed. Throws if it is not. */
function decryptEntry(
  { parts }: ApplierParts,
  { data, index, term }: Entry,
  body: Uint8Array
): never | Entry {
  const options = { keys: parts.keys, groupId: parts.groupId, term, index }
  const plain = Result.getOrThrow(RaftEnvelope.open(options, body))
  const proposalId = ProposalEnvelope.proposalIdOf(data)!
  return { term, index, kind: "normal", data: ProposalEnvelope.encode({ proposalId, body: plain }) }
}

const bodyOf = ({ data }: Entry): Uint8Array => ProposalEnvelope.bodyOf(data)!

const plainSidecar = (sidecar: Sidecar.SidecarState): Sidecar.SidecarState => ({
  ...sidecar,
  raftEnvelopeCutoverIndex: 0 as LogIndex
})

/** The private methods of `Applier` that bugs replace on a single instance. */
interface OpenApplier {
  payloadOf: (entry: Entry, sidecar: Sidecar.SidecarState) => Payload.Payload
  applyEntry: (entry: Entry, state: ReplicatedState, transaction: never) => AppliedOutcome
}

/** The member that lacks the keys to the sealed log until it restarts. */
const keyless = "n2"

const withoutKey: Planted.Planted = {
  ...swapped((name) => {
    const node = { bootCount: 0 }
    return [
      seen(Boot, (opening) => {
        node.bootCount = opening.bootCount
      }),
      swap(ApplierService, (applier) => {
        if (name !== keyless || node.bootCount > 1) return applier
        const open = applier as unknown as OpenApplier
        const { parts } = applier as unknown as ApplierParts
        const reader = Object.assign(Object.create(Applier.prototype) as OpenApplier, {
          parts: { ...parts, keys: () => undefined }
        })
        open.payloadOf = (entry, sidecar) => reader.payloadOf(entry, sidecar)
        return applier
      })
    ]
  }),
  mayHalt: keyless
}

/** Skips an entry that cannot be applied, and reports it as applied. */
const skipsFailures = swapped(() => [
  swap(ApplierService, (applier) => {
    const open = applier as unknown as OpenApplier
    const applyEntry = open.applyEntry.bind(open)
    open.applyEntry = (entry, state, transaction) => {
      try {
        return applyEntry(entry, state, transaction)
      } catch (error) {
        if (!isApplyFailure(error)) throw error
        state.applied = { ...state.applied, index: entry.index, term: entry.term }
        return { _tag: "Noop" }
      }
    }
    return applier
  })
])

type ApplyCommand = (entry: Entry, command: Command.Command, state: ReplicatedState) => unknown

/** Presents the state as if there had been no cutover, with valid checksums. */
function withoutCutover(reader: StateReader): StateReader {
  const rowOf = (table: string, key: Uint8Array, value: Uint8Array): Uint8Array => {
    if (table === "sidecar") return key[0] === 0 ? sidecarWithoutCutover(value) : value
    if (table !== "applied") return value
    const applied = Result.getOrThrow(AppliedRecord.decode(groupId, Buffer.from(value)))
    const [sidecar] = reader.range("sidecar", {})
    const sidecarChecksum = Record.checksumIn(sidecarWithoutCutover(sidecar!.value))
    return AppliedRecord.encode(groupId, { ...applied, sidecarChecksum })
  }
  return {
    ...reader,
    get: (table, key) => {
      const value = reader.get(table, key)
      return value === undefined ? undefined : rowOf(table, key, value)
    },
    range: (table, range) =>
      reader.range(table, range).map((row) => ({ ...row, value: rowOf(table, row.key, row.value) }))
  }
}

function sidecarWithoutCutover(value: Uint8Array): Buffer {
  const sidecar = Result.getOrThrow(SidecarRecord.decodeRecord(groupId, Buffer.from(value)))
  return SidecarRecord.encodeRecord(groupId, plainSidecar(sidecar))
}

/** Replaces the value of every put in the payload. */
const mapPuts = (payload: Payload.Payload, change: (put: KvCommand.Put) => Uint8Array) => {
  if (payload._tag !== "Requests") return payload
  const requests = payload.requests.map((request) => {
    const command = Result.getOrThrow(KvCommand.decode(request.content))
    if (command._tag !== "Put") return request
    return { ...request, content: KvCommand.encode({ ...command, value: change(command) }) }
  })
  return { ...payload, requests }
}

/** Makes the leader seal each value when it proposes it, using the revision that it expects. */
const sealedAtPropose = swapped(() => {
  const node: { applier?: ApplierService["Service"]; keystore?: Keystore["Service"] } = {}
  let last = 0
  const seal = ({ key: storeKey, value }: KvCommand.Put): Uint8Array => {
    const { revision: applied, sidecar } = node.applier!
    const key = node.keystore!.get(sidecar.active.storage)
    if (sidecar.storageEnvelopeIndex === 0 || key === undefined) return value
    last = Math.max(last, applied) + 1
    const place = { groupId, revision: last as Revision, storeKey }
    return Encoders.sealValue({ ...place, key }, value)
  }
  return [
    seen(ApplierService, (applier) => {
      node.applier = applier
    }),
    seen(Keystore, (keystore) => {
      node.keystore = keystore
    }),
    swap(RaftEngine, (engine) => ({
      ...engine,
      propose: (proposal) => {
        const sealed = <Entry extends ProposedEntry>(entry: Entry): Entry => {
          const payload = Result.getOrThrow(Payload.decode(entry.body))
          return { ...entry, body: Payload.encode(mapPuts(payload, seal)) }
        }
        return engine.propose({ ...sealed(proposal), following: proposal.following?.map(sealed) })
      }
    }))
  ]
})

/** Decrypts what `sealedAtPropose` sealed. With counter nonces, the nonce contains the revision. */
const openedAtApply = patchPayloadOf(
  (payloadOf) =>
    function (entry, sidecar) {
      const { keys } = this.parts
      return mapPuts(payloadOf.call(this, entry, sidecar), ({ key: storeKey, value }) => {
        if (value[0] !== 1) return value
        const revision = Buffer.from(value).readUIntBE(8, 6) as Revision
        return Result.getOrThrow(StorageEnvelope.open({ keys, groupId, revision, storeKey }, value))
      })
    }
)

const applyBugs = {
  /** The reader compares with `>=` instead of `>`, so it treats the marker as sealed. */
  readsMarkerAsSealed: {
    ...patchPayloadOf(
      (payloadOf) =>
        function (entry, sidecar) {
          const isOwn = Command.isEnableRaftEnvelope(bodyOf(entry))
          const isSealed = sidecar.raftEnvelopeCutoverIndex === 0 && isOwn
          return payloadOf.call(
            this,
            isSealed ? decryptEntry(this, entry, bodyOf(entry)) : entry,
            sidecar
          )
        }
    ),
    seed: 38
  },
  /** A cutover index of 0 is read as "everything is sealed". */
  zeroMeansAll: {
    ...patchPayloadOf(
      (payloadOf) =>
        function (entry, sidecar) {
          const isNone = sidecar.raftEnvelopeCutoverIndex === 0
          return payloadOf.call(
            this,
            isNone ? decryptEntry(this, entry, bodyOf(entry)) : entry,
            sidecar
          )
        }
    ),
    seed: 29
  },
  unwrapsWholeEntry: {
    ...patchPayloadOf(
      (payloadOf) =>
        function (entry, sidecar) {
          const isSealed = Sidecar.isEntrySealed(sidecar, entry.index)
          return payloadOf.call(
            this,
            isSealed ? decryptEntry(this, entry, entry.data) : entry,
            sidecar
          )
        }
    ),
    seed: 38
  },
  /** A marker takes effect only from the next state commit on, instead of from the next entry. */
  cutoverReadPerBatch: {
    ...patchPayloadOf(
      (payloadOf) =>
        function (entry) {
          return payloadOf.call(this, entry, this.state.sidecar)
        }
    ),
    seed: 41
  },
  /** A member that cannot decrypt an entry does not halt. */
  skipsFailedEntry: { ...both(withoutKey, skipsFailures), besides: withoutKey, seed: 25 },
  /** A marker cuts over even though its data key has been rotated out. */
  staleMarkerCutsOver: {
    ...patched<ApplyCommand & Method>(
      Applier,
      "applyCommand",
      (original) =>
        function (this: unknown, entry: Entry, command: Command.Command, state: ReplicatedState) {
          const { raft: raftKeyId } = state.sidecar.active
          const isMarker = command._tag === "EnableRaftEnvelope"
          return original.call(this, entry, isMarker ? { ...command, raftKeyId } : command, state)
        } as ApplyCommand & Method
    ),
    program: PlantedPrograms.rotationRacesMarker,
    seed: 10
  },
  /** A node that installs a snapshot does not learn that the log is sealed. */
  snapshotWithoutCutover: {
    ...inState((store) => ({
      snapshot: Effect.map(store.snapshot, ({ reader, ...view }) => ({
        ...view,
        reader: withoutCutover(reader)
      }))
    })),
    seed: 20
  },
  /** A lagging member reports that it has applied the current KEK slots. */
  kekPlacedTooEarly: {
    ...swapped(() => [
      swap(EncryptionAdmin, (admin) => ({
        ...admin,
        status: () => {
          const status = admin.status()
          const index = Number.MAX_SAFE_INTEGER as LogIndex
          return status.kek === undefined
            ? status
            : { ...status, appliedIndex: index, kek: { ...status.kek, index, isPast: true } }
        }
      }))
    ]),
    program: (drawn) => ({ ...PlantedPrograms.calm(drawn), losesPowerAtNewKek: true }),
    seed: 5
  },
  /** A value is sealed before it is committed, with the nonce of a revision that it may not get. */
  sealsBeforeCommitted: {
    ...together(noncesOfCounters, both(sealedAtPropose, openedAtApply)),
    seed: 11
  }
} satisfies Readonly<Record<string, Planted.Bug>>

export const all: Readonly<Record<string, Planted.Bug>> = applyBugs
