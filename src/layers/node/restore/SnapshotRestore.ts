/**
 * Creates the data directory of a new cluster from a snapshot file (SPEC §16). The node that uses this
 * directory is the only member at first. Other nodes join with empty directories.
 *
 * No node starts on the directory until it is complete. The new cluster has a new id, so members of the old
 * cluster never mistake it for their own. With a KEK, each plaintext value is sealed before it is written.
 * Proof: `test/e2e/Snapshot.test.ts`, `test/layers/node/restore/RestoredEncryption.test.ts`.
 */

import * as Clock from "effect/Clock"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import type { KeySlot } from "../../../domain/encryption/KeySlot.ts"
import type { WrappedKey } from "../../../domain/encryption/SidecarState.ts"
import type {
  ClusterId,
  Incarnation,
  KeyId,
  LeaseId,
  MemberId,
  NodeName,
  Term
} from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import * as ClusterKeyId from "../../../domain/membership/members/ClusterKeyId.ts"
import type { ReplicatedState } from "../../../domain/replication/apply/ReplicatedState.ts"
import * as SealedValueStore from "../../../domain/replication/apply/SealedValueStore.ts"
import * as SealsRecord from "../../../domain/replication/apply/SealsRecord.ts"
import * as RowCheck from "../../../domain/replication/integrity/RowCheck.ts"
import * as NodeKey from "../../../domain/replication/peer/NodeKey.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import * as CopyCheck from "../../../domain/replication/snapshot/CopyCheck.ts"
import { SnapshotCorrupted } from "../../../domain/replication/snapshot/Errors.ts"
import { RestoredRows } from "../../../domain/replication/snapshot/RestoredRows.ts"
import * as SnapshotCheck from "../../../domain/replication/snapshot/SnapshotCheck.ts"
import type { Head } from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotState from "../../../domain/replication/snapshot/SnapshotState.ts"
import type { SnapshotOf, TableRow } from "../../../domain/replication/snapshot/SnapshotStream.ts"
import * as FirstRevision from "../../../domain/store/kv/FirstRevision.ts"
import type { LostKeys } from "../../../domain/store/kv/LostKeys.ts"
import * as Value from "../../../domain/store/kv/Value.ts"
import type { KekProvider } from "../../../services/encryption/KekProvider.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { automaticLevel } from "../../../services/membership/LevelLimit.ts"
import { Csprng } from "../../../services/node/Csprng.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { type Staging, StateStore } from "../../../services/storage/StateStore.ts"
import * as OptionArguments from "../../base/calls/OptionArguments.ts"
import * as ClusterKeyLive from "../../encryption/keys/ClusterKeyLive.ts"
import * as KeystoreLive from "../../encryption/keys/KeystoreLive.ts"
import * as FingerprintChange from "../../procedures/FingerprintChange.ts"
import * as InputFile from "../../procedures/InputFile.ts"
import * as Procedure from "../../procedures/Procedure.ts"
import * as FirstNodeKey from "../../storage/FirstNodeKey.ts"
import * as NewDataDirectory from "../../storage/NewDataDirectory.ts"
import * as CsprngNode from "../CsprngNode.ts"
import * as Node from "../Node.ts"
import * as NodeConfigLive from "../NodeConfigLive.ts"
import * as NodeOptions from "../NodeOptions.ts"
import * as SnapshotReading from "./SnapshotReading.ts"

export interface Options {
  /** The bytes of a snapshot file. */
  readonly input: InputFile.Input
  readonly directory: string
  readonly nodeName: NodeName
  /**
   * Keeps the old access files valid. Set it only if the old machines are destroyed: a surviving machine
   * could impersonate the new cluster.
   */
  readonly keepsAccess: boolean
  /** How to verify the file's origin. By default, the KEK must prove the origin. */
  readonly authentication?: SnapshotReading.Authentication
  /** Leaves out damaged keys instead of failing, and lists them in `lost`. Default: false. */
  readonly skipsDamaged?: boolean | undefined
  /** See {@link ProgramOptions.beginSealed}. */
  readonly beginSealed?: boolean | undefined
}

/** The result of {@link restoreSnapshot}. */
export type Restored = {
  /** The metadata of the snapshot file, such as its revision and the time when it was saved. */
  readonly head: Head
  /** Whether a KEK or the fingerprint proved which cluster saved the file. */
  readonly isAuthenticated: boolean
  /** The number of restored keys. */
  readonly keyCount: number
  /** The id of the new cluster. It differs from the id of the cluster that saved the snapshot. */
  readonly clusterId: ClusterId
  /** True if the new cluster refuses local users without an access file, as the old cluster did. */
  readonly isClosed?: boolean
  /** False if the new cluster holds or writes plaintext. That takes `beginSealed: false`, or no KEK. */
  readonly isEncrypted?: boolean
  /** The slots whose KEKs open the new cluster. A slot that was removed after the snapshot is back. */
  readonly slots?: ReadonlyArray<KeySlot>
  /** With `keepsAccess`: the clients that have access, even if they were removed after the snapshot. */
  readonly clients?: ReadonlyArray<string>
  /** The new cluster's fingerprint, if it differs from the snapshot's. */
  readonly fingerprint?: string
  /** With `skipsDamaged`: the keys that were left out. */
  readonly lost?: ReadonlyArray<LostKeys>
  /** With `skipsDamaged`: the leases whose time to live was lost. They now have the longest time. */
  readonly damagedLeases?: ReadonlyArray<LeaseId>
}

/** A progress event of {@link restoreSnapshot}: either a step begins, or more bytes have been read. */
export type Event = Procedure.Step<"copy" | "check" | "install"> | InputFile.Read

/** The errors of {@link restoreSnapshot}. A failed restore leaves nothing behind. */
export type Failure = Effect.Error<ReturnType<typeof restore>>

/**
 * Returns a procedure that restores the snapshot and reports its progress. A restore that fails, or is
 * interrupted before its last step has ended, leaves no files, so you can run it again.
 */
export const make = (
  options: Options
): Procedure.Procedure<Restored, Event, Failure, KekProvider> =>
  Procedure.make((report: Report) => restore(options, report))

/** The snapshot that {@link restoreSnapshot} reads, and the node that it creates. */
export interface ProgramOptions {
  /** A snapshot file, or a stream of its bytes such as `ClusterOperations.snapshotSave`. */
  readonly from: InputFile.Source
  /** The data directory to create. It must be empty or absent, and may be a mount point or a link. */
  readonly directory: string
  /** The name of the new cluster's first member. Start the node with this name. */
  readonly nodeName: NodeName
  /**
   * Keeps the old access files valid. Set it only if the old machines are destroyed: a surviving machine
   * could impersonate the new cluster. Default: false.
   */
  readonly keepsAccess?: boolean | undefined
  /** Accepts a snapshot whose origin cannot be verified. Default: false. */
  readonly allowsUnauthenticated?: boolean | undefined
  /** The fingerprint of the cluster that must have signed the snapshot: 32 to 64 hex digits. */
  readonly fingerprint?: string | undefined
  /** Leaves out damaged keys instead of failing, and lists them in `lost`. Default: false. */
  readonly skipsDamaged?: boolean | undefined
  /**
   * By default, a restore that has a KEK encrypts the new store, even if the old store was plaintext. With
   * `false`, the new store is only as encrypted as the old one was. With `true`, a KEK source that returns
   * no KEK is an error.
   */
  readonly beginSealed?: boolean | undefined
}

/**
 * Creates the data directory of a new cluster from a snapshot, like `sealog snapshot restore`. The node in
 * that directory is the only member at first. Run the procedure with `runProcedure`.
 *
 * Restore on one node only, because each restore creates a separate cluster. The other members then join
 * with empty directories.
 */
export const restoreSnapshot = (
  options: ProgramOptions
): Procedure.Procedure<Restored, Event, Failure, KekProvider> =>
  Stream.suspend(() =>
    fromProgram(
      OptionArguments.ofProcedure(
        "restoreSnapshot",
        options,
        "from",
        "directory",
        "nodeName",
        "fingerprint",
        "keepsAccess",
        "skipsDamaged",
        "beginSealed",
        "allowsUnauthenticated"
      )
    )
  )

const fromProgram = ({
  allowsUnauthenticated = false,
  fingerprint,
  from,
  keepsAccess = false,
  ...target
}: ProgramOptions): Procedure.Procedure<Restored, Event, Failure, KekProvider> =>
  Stream.unwrap(
    Effect.map(SnapshotReading.openSource(from), (input) =>
      make({
        ...target,
        input,
        keepsAccess,
        beginSealed:
          target.beginSealed === undefined
            ? undefined
            : OptionArguments.switchOf(target, "beginSealed"),
        authentication: { allowsUnauthenticated, fingerprint }
      })
    )
  ).pipe(
    Stream.tap((event) =>
      Procedure.logWarnings(event._tag === "Done" ? warningsOf(event.result) : [])
    )
  )

/** Returns the warnings about a restored or recovered store. */
export const warningsOf = ({ fingerprint, slots }: Restored): ReadonlyArray<string> =>
  fingerprint === undefined ? [] : FingerprintChange.warningsOf(slots, fingerprint)

type Report = Procedure.Report<Event>
const ignoreEvents: Report = () => Effect.void

/** Restores into an empty or absent directory. */
export const restore = Effect.fnUntraced(function* (
  options: Options,
  report: Report = ignoreEvents
) {
  yield* NodeOptions.checkName(options)
  return yield* NewDataDirectory.fill(options.directory, ({ draft }) =>
    restoreDraft({ ...options, directory: draft }, report)
  )
}, SnapshotReading.withOneKekLoad)

/** Restores into the draft of a `NewDataDirectory`. */
export const restoreDraft = (options: Options, report: Report = ignoreEvents) =>
  restoreHere(options, FirstNodeKey.createIn(options.directory), report).pipe(
    // Build fresh layers. The calling program may run its own node, whose keystore and stores must not be
    // reused here.
    Effect.provide(partsIn(options.directory), { local: true }),
    Effect.scoped
  )

const partsIn = (directory: string) =>
  KeystoreLive.layer.pipe(
    Layer.provideMerge(Node.storesOfTool({ directory })),
    Layer.provideMerge(Layer.mergeAll(CsprngNode.layer, NodeConfigLive.layer()))
  )

/** Restores into the stores that the Effect context provides. These stores must be empty. */
export const restoreHere = Effect.fnUntraced(function* (
  {
    authentication = { allowsUnauthenticated: false },
    beginSealed,
    input,
    keepsAccess,
    nodeName,
    skipsDamaged
  }: Omit<Options, "directory">,
  createNodeKey: FirstNodeKey.Create,
  report: Report = ignoreEvents
) {
  const csprng = yield* Csprng
  const clusterId = csprng.bytes(16).toString("hex") as ClusterId
  const incarnation = csprng.bytes(16).toString("hex") as Incarnation
  const member = { nodeName, incarnation, address: undefined }
  const staging = yield* Effect.flatMap(StateStore, (store) => store.stage)
  const old = new SnapshotState.SnapshotState()
  let keyCount = 0
  let plaintextCount = 0
  const { encryption, hasKek } = yield* Keystore
  const encrypts = beginSealed === undefined ? hasKek : beginSealed && encryption !== "off"
  const life = { clusterId, member, keepsAccess, encrypts, level: yield* automaticLevel }
  let begun: Effect.Success<ReturnType<typeof writeState>> | undefined
  const begin = Effect.fnUntraced(function* ({ savedAtMillis }: Head) {
    if (begun !== undefined) return begun
    const times = { nowMillis: yield* Clock.currentTimeMillis, savedAtMillis }
    begun = yield* writeState(staging, old, { ...life, times }, createNodeKey)
    return begun
  })
  const loadReading = yield* Effect.cached(readingOf(old))
  const salvage = skipsDamaged === true ? new RestoredRows() : undefined
  yield* report({ _tag: "Step", step: "copy" })
  const { of: saved, origin } = yield* SnapshotReading.read(InputFile.reporting(input, report), {
    authentication,
    rows: (rows, { head }) =>
      Effect.gen(function* () {
        const storeRows = rows.filter((row) => {
          old.add(row)
          return row.table === "kv" || row.table === "leases"
        })
        if (storeRows.length === 0) return
        const { seal } = yield* begin(head)
        const reading = yield* loadReading
        if (
          salvage === undefined &&
          !storeRows.every((row) => RowCheck.isSound(row.table, row, reading))
        ) {
          return yield* new SnapshotCorrupted({ reason: "malformed", hasDamagedRow: true })
        }
        const soundRows = salvage
          ? storeRows.flatMap((row) => salvage.rowsFor(row, reading))
          : storeRows
        keyCount += soundRows.filter(({ table }) => table === "kv").length
        plaintextCount += soundRows.filter(isPlaintext).length
        yield* staging.write(
          encrypts ? soundRows.map((row) => (isPlaintext(row) ? seal(row) : row)) : soundRows
        )
      })
  })
  const { access, addedIndexCount, level, times } = yield* begin(origin.head)
  const of = afterCutover(saved, addedIndexCount)
  if (salvage !== undefined) yield* staging.write(salvage.end(Node.groupId))
  if (encrypts) yield* staging.write([sealsRowOf(plaintextCount)])
  staging.begunAt(of.ceiling)
  yield* report({ _tag: "Step", step: "check" })
  const reader = yield* staging.complete
  yield* Effect.fromResult(SnapshotCheck.check(reader, { groupId: Node.groupId, clusterId, of }))
  yield* report({ _tag: "Step", step: "install" })
  yield* install(staging, { of, level, times, record: { nodeName, incarnation, clusterId } })
  const losses: Pick<Restored, "damagedLeases" | "lost"> = salvage
    ? { lost: salvage.lost, damagedLeases: salvage.damagedLeases }
    : {}
  const isEncrypted = encrypts || (of.cutover !== 0 && plaintextCount === 0)
  return { ...origin, keyCount, clusterId, ...access, isEncrypted, ...losses } satisfies Restored
})

/** Returns the snapshot's position after the indexes that `sealedFromStart` has added, if any. */
function afterCutover(saved: SnapshotOf, addedIndexCount: number): SnapshotOf {
  if (addedIndexCount === 0) return saved
  const ceiling = Position.plus(saved.ceiling, addedIndexCount)
  return { ...saved, ceiling, cutover: saved.cutover || ceiling }
}

const isPlaintext = ({ table, value }: TableRow): boolean =>
  table === "kv" && !Value.isSealedIn(value)

/** The record of how many values the new storage data key has sealed. */
const sealsRowOf = (storage: number): TableRow => ({
  table: "sidecar",
  key: SealsRecord.key,
  value: SealsRecord.encode(Node.groupId, { storage, raft: 0 })
})

/** Unwraps the old cluster's storage keys, with which the rows are verified. */
const readingOf = Effect.fnUntraced(function* (snapshot: SnapshotState.SnapshotState) {
  const keystore = yield* Keystore
  const old = yield* Effect.fromResult(snapshot.load(Node.groupId))
  invariant(old !== undefined, "a snapshot has a state")
  const keys = old.sidecar.keys.filter(({ purpose }) => purpose === "storage")
  if (keys.length > 0) yield* keystore.unwrap(keys)
  return CopyCheck.readingOf(old, keystore.get)
})

/** Writes the new cluster's metadata, which precedes the key-value rows. */
const writeState = Effect.fnUntraced(function* (
  staging: Staging,
  snapshot: SnapshotState.SnapshotState,
  { encrypts, ...life }: Omit<SnapshotState.NewLife, "keys"> & { readonly encrypts: boolean },
  createNodeKey: FirstNodeKey.Create
) {
  const old = yield* Effect.fromResult(snapshot.load(Node.groupId))
  invariant(old !== undefined, "a snapshot has a state")
  const keystore = yield* Keystore
  const wasSealing = old.sidecar.storageEnvelopeIndex !== 0
  const keys =
    encrypts || old.sidecar.keys.length > 0
      ? yield* generateKeys(life.clusterId, old, { isFirst: encrypts && !wasSealing })
      : undefined
  const level = Math.max(life.level, old.members.level)
  const sealsNodeKey = level >= Level.sealedNodeKeys && (encrypts || wasSealing)
  const pin = yield* createNodeKey(sealsNodeKey ? keys?.storage : undefined)
  const begun = SnapshotState.begun(old, { ...life, keys, member: { ...life.member, pin } })
  const state = encrypts ? SnapshotState.sealedFromStart(begun) : begun
  if (keys !== undefined) {
    // Load the new storage data key, which encrypts the names of the stored keys and the plaintext values.
    yield* keystore.unwrap([keys.storage])
    staging.unlock(keystore.get)
  }
  const rows: ReadonlyArray<TableRow> = SnapshotState.rowsOf(state)
  yield* staging.write(rows)
  // The old state says which values may be plaintext, and the new one says under which key to seal them.
  const { active, keys: dataKeys } = state.sidecar
  const sidecar = { ...old.sidecar, active, keys: dataKeys }
  const sealing = CopyCheck.readingOf({ ...old, sidecar }, keystore.get)
  return {
    level,
    times: life.times,
    access: accessOf(old, state, keystore),
    addedIndexCount: state.applied.index - old.applied.index,
    /** Seals a plaintext row of `kv` that has passed its check. */
    seal: (row: TableRow): TableRow => {
      const value = SealedValueStore.resealed(row, sealing)
      invariant(value !== undefined, "a sound plaintext value can be sealed")
      return { ...row, value }
    }
  }
})

type Access = Pick<Restored, "clients" | "fingerprint" | "isClosed" | "slots">

function accessOf(
  old: ReplicatedState,
  { members, sidecar }: ReplicatedState,
  keystore: Keystore["Service"]
): Access {
  const activeKey = sidecar.keys.find(({ id }) => id === sidecar.active.storage)
  const keyId = ClusterKeyId.clusterKeyIdOf(members, sidecar)
  const isKept = keyId === ClusterKeyId.clusterKeyIdOf(old.members, old.sidecar)
  const newKey = keyId === undefined || isKept ? undefined : keystore.get(keyId)
  return {
    isClosed: members.isClosed,
    slots: (activeKey && keystore.slots?.of(activeKey.wrapped).slots) ?? [],
    clients: [...members.access.values()].map(({ name }) => name),
    ...(newKey && { fingerprint: NodeKey.pinOf(ClusterKeyLive.derive(newKey)) })
  }
}

/**
 * Generates new active data keys, so that the old cluster's data keys cannot decrypt new data. The KEKs that
 * protect the old data keys also protect the new ones. `isFirst` says that they begin the encryption.
 */
const generateKeys = Effect.fnUntraced(function* (
  clusterId: ClusterId,
  { applied, sidecar: { keys: oldKeys } }: ReplicatedState,
  options: { readonly isFirst: boolean }
) {
  const keystore = yield* Keystore
  const usedIds = new Set<KeyId>(oldKeys.map(({ id }) => id))
  const beside = oldKeys[0] && { beside: oldKeys[0].wrapped }
  const draw = Effect.fnUntraced(function* (purpose: WrappedKey["purpose"], isFirst = false) {
    const drawing = { purpose, clusterId, taken: usedIds, isFirst, ...beside }
    const { keyId: id, wrapped } = yield* Effect.mapError(keystore.draw(drawing), (refusal) =>
      isFirst ? withPlaintextAdvice(refusal) : refusal
    )
    usedIds.add(id)
    return { id, purpose, clusterId, wrapped, createdIndex: applied.index }
  })
  return { storage: yield* draw("storage", options.isFirst), raft: yield* draw("raft") }
})

/** Another KEK is no general cure, because only the refused KEK may open the snapshot. */
const withPlaintextAdvice = (refusal: KekUnavailable): KekUnavailable =>
  new KekUnavailable({
    ...refusal,
    advice: `${refusal.advice ?? "provide a KEK"}. Or restore without encryption: pass --begin-in-plaintext, or \`beginSealed: false\` in a program`
  })

/** Installs the restored state, and records this node as member 1 of the new cluster. */
const install = Effect.fnUntraced(function* (
  staging: Staging,
  {
    level,
    of: { ceiling: index, cutover, term },
    record: { clusterId, incarnation, nodeName },
    times
  }: {
    readonly level: number
    readonly times: FirstRevision.Times
    readonly of: SnapshotOf
    readonly record: {
      readonly clusterId: ClusterId
      readonly incarnation: Incarnation
      readonly nodeName: NodeName
    }
  }
) {
  const log = yield* RaftLogStore
  const store = yield* StateStore
  yield* log.raiseFormat(level)
  yield* (yield* LocalStore).write({
    nodeName,
    incarnation,
    groupId: Node.groupId,
    bootCount: 0,
    admitted: { clusterId, memberId: 1 as MemberId },
    epochs: new Map(),
    peers: new Map()
  })
  // A leader's term is a fencing number too.
  const firstTerm = FirstRevision.after(term, times) as number as Term
  const hardState = { term: firstTerm, vote: undefined, commit: index }
  const { generation } = staging
  yield* store.install(staging, log.install({ index, term, cutover, generation, hardState }))
})
