/**
 * Opens a data directory (SPEC §3, §6). An "opening" is one use of the directory, from start to shutdown. The
 * first opening creates the directory's identity and gets the node admitted to a cluster. Every opening
 * increments the boot count. To detect restored disks, this layer also remembers the latest opening of each
 * peer, and keeps this node's local epochs (one counter per raft data key).
 *
 * Only this layer writes the `LocalRecord`, one change at a time. Each new value reaches the disk before it
 * is used. The directory's identity is never replaced.
 * Proof: `test/layers/node/joining/Boot.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import { KekUnavailable, LocalEpochExhausted } from "../../../domain/encryption/Errors.ts"
import type {
  GroupId,
  Incarnation,
  KeyId,
  LocalEpoch,
  NodeName,
  OpeningId
} from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import type { LogWriteFailure } from "../../../domain/replication/log/Errors.ts"
import type { AdmittedAs, LocalRecord } from "../../../domain/replication/log/LocalRecord.ts"
import { KnownBoots } from "../../../domain/replication/peer/KnownBoots.ts"
import { DirectoryOfAnotherNode } from "../../../domain/storage/Errors.ts"
import { Telemetry } from "../../../services/base/Telemetry.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { LevelLimit } from "../../../services/membership/LevelLimit.ts"
import { Admission } from "../../../services/node/Admission.ts"
import { BeginsSealed } from "../../../services/node/BeginsSealed.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import { PeerBoots } from "../../../services/node/PeerBoots.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import { PeerKeys } from "../../../services/storage/PeerKeys.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"
import * as FoundingEntries from "./FoundingEntries.ts"

const hex128 = (bytes: Buffer): string => bytes.toString("hex")

const make = Effect.fnUntraced(function* (options: { readonly nodeName: NodeName }) {
  const csprng = yield* Csprng
  const local = yield* LocalStore
  const { nodeName } = options

  const stored = yield* attempt(local.read)
  if (stored !== undefined && stored.nodeName !== nodeName) {
    return yield* new DirectoryOfAnotherNode({ expected: nodeName, found: stored.nodeName })
  }
  const openedRecord: LocalRecord =
    stored === undefined
      ? createRecord(nodeName, csprng)
      : { ...stored, bootCount: stored.bootCount + 1 }
  yield* local.write(openedRecord)
  const admitted = openedRecord.admitted ?? (yield* admit(openedRecord))
  const { change, current } = makeRecord(local, { ...openedRecord, admitted })
  const openingId = hex128(csprng.bytes(16)) as OpeningId
  const epochs = makeEpochs(change)
  return Context.make(
    Boot,
    Boot.of({
      nodeName,
      ...admitted,
      incarnation: openedRecord.incarnation,
      groupId: openedRecord.groupId,
      openingId,
      bootCount: openedRecord.bootCount,
      ...epochs,
      newestEpoch: (keyId) => ({
        epoch: current().epochs.get(keyId) ?? 0,
        takenBy: epochs.currentEpoch(keyId) === undefined ? undefined : openingId
      })
    })
  ).pipe(Context.add(PeerBoots, PeerBoots.of(makePeerOpenings(change, current))))
})

const createRecord = (nodeName: NodeName, csprng: Csprng["Service"]): LocalRecord => ({
  nodeName,
  incarnation: hex128(csprng.bytes(16)) as Incarnation,
  groupId: 0 as GroupId,
  admitted: undefined,
  bootCount: 1,
  epochs: new Map(),
  peers: new Map()
})

/** Founds or joins a cluster, and stores the admission durably. Runs once in the life of a directory. */
const admit = Effect.fnUntraced(function* (record: LocalRecord) {
  const admission = yield* Admission
  const local = yield* LocalStore
  const keys = Option.getOrUndefined(yield* Effect.serviceOption(PeerKeys))
  const limit = yield* LevelLimit
  const keystore = yield* foundingKeystore
  const {
    founding,
    level: commonLevel,
    pins: receivedPins,
    ...admitted
  } = yield* admission.admit(record)
  const pins = limit < Level.memberPins ? undefined : receivedPins
  // Store the members' key fingerprints (pins) first, so that the pins are durable before this node can vote.
  // Replace any pins from an earlier attempt, because those may belong to another cluster.
  const shouldStorePins = pins !== undefined || (keys?.told().size ?? 0) > 0
  if (keys !== undefined && shouldStorePins) yield* keys.admit(pins ?? new Map())
  if (founding === undefined) yield* local.write({ ...record, admitted })
  else {
    const { clusterId } = admitted
    const entries = yield* FoundingEntries.make({
      clusterId,
      keystore,
      isInMemory: Option.getOrUndefined(yield* Effect.serviceOption(RaftLogStore))?.isInMemory,
      voters: founding,
      level: Math.min(commonLevel ?? limit, limit)
    })
    yield* local.found({ ...record, admitted }, entries)
    const telemetry = Option.getOrUndefined(yield* Effect.serviceOption(Telemetry))
    if (keystore !== undefined) telemetry?.report({ _tag: "FoundedSealed" })
  }
  return admitted
})

/**
 * Returns the keystore for founding an encrypted cluster, or `undefined` if the cluster begins in plaintext.
 *
 * Fails if the node is to begin encrypted, but its KEK source returned no KEK. A node without any KEK source
 * begins in plaintext, as `sealog serve` does when it is started without a KEK flag.
 */
const foundingKeystore = Effect.gen(function* () {
  const choice = yield* BeginsSealed
  if (choice === false) return undefined
  const keystore = Option.getOrUndefined(yield* Effect.serviceOption(Keystore))
  invariant(keystore !== undefined, "founding an encrypted cluster requires a keystore")
  if (keystore.hasKek) return keystore
  const provider = Option.getOrUndefined(yield* Effect.serviceOption(KekProvider))
  if (choice === "ifKek" || provider?.isOff === true) return undefined
  return yield* new KekUnavailable({
    source: provider?.source ?? "the keystore",
    reason: "missing",
    detail: "beginSealed needs a KEK, but the source returned none"
  })
})

type Admitted = LocalRecord & { readonly admitted: AdmittedAs }

/**
 * Changes the local record. If `next` returns a new record, that record is written to disk. The `then`
 * callback runs after the write, and before any other change starts.
 */
type Change = <A, E = never>(
  next: (record: Admitted) => Result.Result<Admitted | undefined, E>,
  then: (record: Admitted) => A
) => Effect.Effect<A, E | LogWriteFailure>

function makeRecord(local: LocalStore["Service"], openedRecord: Admitted) {
  let record = openedRecord
  const oneAtATime = Semaphore.makeUnsafe(1)
  const change: Change = (next, then) =>
    Effect.gen(function* () {
      const nextRecord = yield* Effect.fromResult(next(record))
      if (nextRecord !== undefined) yield* local.write(nextRecord)
      record = nextRecord ?? record
      return then(record)
    }).pipe(Effect.uninterruptible, oneAtATime.withPermits(1))
  return { change, current: () => record }
}

function makeEpochs(change: Change): Pick<Boot["Service"], "epochFor" | "currentEpoch"> {
  const epochs = new Map<KeyId, LocalEpoch>()
  const advanceEpoch = (keyId: KeyId) => (record: Admitted) => {
    if (epochs.has(keyId)) return Result.succeed(undefined)
    const last = record.epochs.get(keyId) ?? 0
    if (last >= Limits.localEpochMax) return Result.fail(new LocalEpochExhausted({ keyId }))
    const epoch = (last + 1) as LocalEpoch
    return Result.succeed({ ...record, epochs: new Map(record.epochs).set(keyId, epoch) })
  }
  return {
    epochFor: (keyId) =>
      change(advanceEpoch(keyId), (record) => {
        const epoch = record.epochs.get(keyId)
        invariant(epoch !== undefined, "the local record must contain the new epoch")
        epochs.set(keyId, epoch)
        return epoch
      }),
    currentEpoch: (keyId) => epochs.get(keyId)
  }
}

function makePeerOpenings(change: Change, current: () => Admitted): PeerBoots["Service"] {
  const openings = new KnownBoots()
  return {
    seenOf: (incarnation) => current().peers.get(incarnation),
    know: (members) => openings.know(members),
    remember: (peer) =>
      change(
        (record) =>
          Result.map(openings.with(record.peers, peer), (peers) =>
            peers === undefined ? undefined : { ...record, peers }
          ),
        () => {}
      )
  }
}

/** Fails with `DirectoryOfAnotherNode` if the directory was created under another node name. */
export const layer = (options: { readonly nodeName: NodeName }) =>
  Layer.effectContext(make(options))
