/**
 * Encodes snapshots for a database, either as the plaintext stream or as a sealed file (SPEC §16, §25).
 *
 * A sealed file has its own encryption key, so retiring a DEK never affects the file. Any KEK that can
 * decrypt the saved state can also decrypt the file.
 * Proof: `test/layers/node/SharedSealing.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { DataKey } from "../../../domain/encryption/DataKey.ts"
import { KekMismatch } from "../../../domain/encryption/Errors.ts"
import type { GroupId } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { SnapshotCorrupted, StateDamaged } from "../../../domain/replication/snapshot/Errors.ts"
import * as SnapshotFile from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../domain/replication/snapshot/SnapshotProof.ts"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import type { Snapshot } from "../../../services/replication/SharedLog.ts"
import { SharedSealing } from "../../../services/replication/SharedSealing.ts"
import * as WallClock from "../../base/runtime/WallClock.ts"
import * as SnapshotSource from "../engine/SnapshotSource.ts"

export type Needs = SharedSealing | SnapshotSource.Needs

/**
 * Takes a snapshot of the durable state. The new snapshot is encrypted if the option `sealing` is set, if the
 * database already holds an encrypted snapshot, or if the log is cut over at a level that encrypts names.
 * Every release that knows such a level can read an encrypted snapshot.
 */
export const take = Effect.fnUntraced(function* (groupId: GroupId) {
  const { accepted, mode, stored } = yield* SharedSealing
  yield* accepted.await
  const source = yield* Effect.orDie(SnapshotSource.open(groupId))
  invariant(source !== undefined, "entries were applied before a log is compacted or moved")
  const { index, term } = source.snapshot
  const hidesNames = source.level >= Level.sealedNames && source.of.cutover !== 0
  const isSealed = mode !== undefined || stored.hasSealedSnapshot || hidesNames
  const bytes = Stream.orDie(isSealed ? yield* seal(source) : source.bytes)
  return { at: { index, term }, bytes } satisfies Snapshot<never>
})

/** Turns damage that {@link take} or its stream met into a failure. A stored stream has no typed errors. */
export const failOnDamage = <A, E, R>(
  save: Effect.Effect<A, E, R>
): Effect.Effect<A, E | StateDamaged, R> =>
  Effect.catchDefect(save, (defect) =>
    defect instanceof StateDamaged ? Effect.fail(defect) : Effect.die(defect)
  )

const seal = Effect.fnUntraced(function* (source: SnapshotSource.SnapshotSource) {
  const { clusterId, keys } = source.sidecar
  const wrappedDek = keys[0]?.wrapped
  // `drawFileKey` needs a KEK. This node has one, or it could not have opened a sealed log.
  const { key, wrapped } = yield* Effect.orDie((yield* Keystore).drawFileKey(clusterId, wrappedDek))
  const head: SnapshotFile.Head = {
    level: source.level,
    clusterId,
    savedAtMillis: yield* WallClock.nowMillis,
    index: source.snapshot.index,
    revision: source.revision,
    slot: { keyId: key.id, wrapped },
    origin: SnapshotProof.unknown
  }
  // Create a new writer for each run of the stream, because a retried save starts again from frame 0.
  return Stream.suspend(() => {
    const writer = new SnapshotFile.SnapshotFileWriter(head, key)
    return Stream.succeed<Uint8Array>(writer.begin).pipe(
      Stream.concat(Stream.map(source.bytes, (piece) => writer.frame(piece, false))),
      Stream.concat(Stream.sync(() => writer.frame(new Uint8Array(), true)))
    )
  })
})

/** Whether the bytes start like a sealed file. {@link unseal} verifies the rest. */
export const isFile = <E>(bytes: Stream.Stream<Uint8Array, E>): Effect.Effect<boolean, E> =>
  Effect.suspend(() => {
    const { magic } = SnapshotFile
    let prefix = ""
    const prefixes = Stream.map(bytes, (piece) => {
      prefix += String.fromCharCode(...piece.subarray(0, magic.length))
      return prefix
    })
    return Effect.map(
      Stream.runHead(Stream.filter(prefixes, ({ length }) => length >= magic.length)),
      Option.exists((text) => text.startsWith(magic))
    )
  })

/** Returns the level in the head of a file that has a key, or `undefined` for any other bytes. */
export const sealedLevelOf = <E>(
  bytes: Stream.Stream<Uint8Array, E>
): Effect.Effect<number | undefined, E> =>
  Effect.suspend(() => {
    const file = new SnapshotFile.SnapshotFileReader()
    const heads = Stream.map(bytes, (piece) => {
      file.push(piece)
      return file.head()
    })
    const decided = Stream.filter(
      heads,
      (head) => Result.isFailure(head) || head.success !== undefined
    )
    return Effect.map(Stream.runHead(decided), (result) => {
      const head = Option.getOrUndefined(Option.flatMap(result, Result.getSuccess))
      return head?.slot === undefined ? undefined : head.level
    })
  })

/** Decrypts a sealed file, and fails for any other bytes. Call this before the keystore holds any DEKs. */
export const unseal = Effect.fnUntraced(function* <E>(bytes: Stream.Stream<Uint8Array, E>) {
  const keystore = yield* Keystore
  const file = new SnapshotFile.SnapshotFileReader()
  let key: DataKey | undefined
  const contentsOf = Effect.fnUntraced(function* (piece: Uint8Array) {
    file.push(piece)
    const head = key === undefined ? yield* Effect.fromResult(file.head()) : undefined
    if (head !== undefined) key = yield* unwrapKey(keystore, head)
    const contents: Array<Uint8Array> = []
    for (;;) {
      const content = yield* Effect.fromResult(file.next(key))
      if (content === undefined) return contents
      contents.push(content)
    }
  })
  const end = Stream.suspend(() =>
    file.isComplete ? Stream.empty : Stream.fail(new SnapshotCorrupted({ reason: "truncated" }))
  )
  return Stream.concat(Stream.flattenIterable(Stream.mapEffect(bytes, contentsOf)), end)
})

const unwrapKey = Effect.fnUntraced(function* (
  keystore: Keystore["Service"],
  { clusterId, index, slot }: SnapshotFile.Head
) {
  // Every sealed snapshot is saved with a wrapped key. If the key is missing, the file has been altered.
  if (slot === undefined) return yield* new SnapshotCorrupted({ reason: "altered" })
  const { keyId: id, wrapped } = slot
  yield* keystore.unwrap([{ id, purpose: "storage", clusterId, wrapped, createdIndex: index }])
  const key = keystore.get(id)
  if (key === undefined) return yield* new KekMismatch({ keyIds: [id] })
  keystore.forget?.(id)
  return key
})
