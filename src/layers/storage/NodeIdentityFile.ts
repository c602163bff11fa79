/**
 * Stores the node's private key in the file `NODE-KEY`, which is created at the first start.
 *
 * The file is plaintext PEM until the cluster starts encrypting values. After that, the file is encrypted
 * under the cluster's KEKs (`SealedNodeKey`). If the node cannot decrypt the file, it never generates a
 * replacement key.
 *
 * The private key is written to disk before any peer learns the matching public key. Only the file's owner
 * can read the file.
 * Proof: `test/layers/storage/NodeIdentityFile.test.ts`, `test/security/StolenDirectory.test.ts`.
 */
import { createPrivateKey } from "node:crypto"
import { existsSync, readFileSync } from "node:fs"
import { join, resolve } from "node:path"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Semaphore from "effect/Semaphore"
import { KekMismatch, type KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { KeySlot } from "../../domain/encryption/KeySlot.ts"
import type { ClusterId, LogIndex, Pin } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import * as SealedNodeKey from "../../domain/replication/peer/SealedNodeKey.ts"
import { DataDirectoryFailure } from "../../domain/storage/Errors.ts"
import { Keystore } from "../../services/encryption/Keystore.ts"
import { Csprng } from "../../services/node/Csprng.ts"
import { type KeyPair, type KeySealing, NodeIdentity } from "../../services/storage/NodeIdentity.ts"
import * as Attempt from "./Attempt.ts"
import * as DurableFile from "./DurableFile.ts"

export const fileName = "NODE-KEY"

const pemBegin = "-----BEGIN"

export interface Options {
  /** A data directory that this process has locked. */
  readonly directory: string
}

/** The file `NODE-KEY`, on a real or a simulated disk. */
export interface KeyFile {
  /** Returns `undefined` if the file does not exist. Throws if the disk fails. */
  readonly read: () => Buffer | undefined
  /** Replaces the content atomically and durably. */
  readonly replace: (content: Buffer) => Effect.Effect<void, unknown>
}

const keyFileAt = (path: string): KeyFile => ({
  read: () => (existsSync(path) ? readFileSync(path) : undefined),
  replace: (content) => Attempt.promise(() => DurableFile.replace(path, content))
})

type Failure = DataDirectoryFailure | KekMismatch | KekUnavailable

/** Holds the node's key pairs for one data directory. Mutable. */
class Keys {
  /** The current and the previous key pair, newest first. */
  pairs: readonly [KeyPair, KeyPair?]
  sealed: SealedNodeKey.SealedNodeKey | undefined
  /** The content that is on its way to the disk, and may already be the file's. */
  pending: SealedNodeKey.SealedNodeKey | undefined
  /** The pin (public key hash) of this node's key, according to the member list. */
  memberPin: Pin | undefined

  constructor(pairs: Keys["pairs"], sealed?: SealedNodeKey.SealedNodeKey) {
    this.pairs = pairs
    this.sealed = sealed
  }

  get current(): KeyPair {
    const [newest, before] = this.pairs
    return before?.pin === this.memberPin ? (before ?? newest) : newest
  }

  get other(): KeyPair | undefined {
    const { current } = this
    return this.pairs.find((pair) => pair !== current)
  }
}

const pairOf = (privateKey: NodeKey.PrivateKey): KeyPair => ({
  privateKey,
  pin: NodeKey.pinOf(privateKey)
})

const make = Effect.fnUntraced(function* ({ directory }: Options, keyFile: KeyFile) {
  const { bytes } = yield* Csprng
  const keystore = yield* Keystore
  const path = join(directory, fileName)
  const attempt = <A>(operation: string, work: () => A) =>
    Attempt.inDirectory(directory, `${operation} ${fileName}`, work)
  const operation = `write the key file ${fileName}`
  const store = (content: Buffer) =>
    Effect.mapBoth(Effect.uninterruptible(keyFile.replace(content)), {
      onFailure: (cause) => new DataDirectoryFailure({ directory, operation, cause }),
      onSuccess: () => content
    })
  const content =
    (yield* attempt("read the key file", keyFile.read)) ??
    (yield* store(plainOf(bytes(NodeKey.seedBytes))))
  const keys = isPlain(content)
    ? yield* attempt("read the key file", () => new Keys([pairOf(createPrivateKey(content))]))
    : yield* Effect.flatMap(
        attempt("read the key file", () => Result.getOrThrow(SealedNodeKey.decode(content))),
        (sealed) =>
          Effect.catchTag(openKeys(sealed, keystore, attempt), "KekMismatch", (failure) => {
            const { keyIds, nodeName } = failure
            const opening = { kind: "nodeKey", path } as const
            return Effect.fail(new KekMismatch({ keyIds, ...(nodeName && { nodeName }), opening }))
          })
      )

  const write = (sealed: SealedNodeKey.SealedNodeKey, pairs: Keys["pairs"]) =>
    Effect.gen(function* () {
      keys.pending = sealed
      const result = yield* Effect.result(store(SealedNodeKey.encode(sealed)))
      keys.pending = undefined
      yield* Effect.fromResult(result)
      keys.sealed = sealed
      keys.pairs = pairs
    }).pipe(Effect.uninterruptible)
  const turn = yield* Semaphore.make(1)
  /**
   * Creates a new private key, and stores it encrypted. Also keeps the previous key, which the node needs
   * until the other members learn the new key.
   */
  const renew = Effect.fnUntraced(function* (clusterId: ClusterId, wrappedDek: Uint8Array) {
    const { key, wrapped } = yield* keystore.drawFileKey(clusterId, wrappedDek)
    const before = keys.current
    const sealed = SealedNodeKey.seal(key, wrapped, before.privateKey)
    yield* unwrapFileKey(keystore, sealed)
    yield* write(sealed, [pairOf(SealedNodeKey.keyOf(key)), before])
  })
  /** Returns how the cluster's set of KEKs has changed since the key file was sealed. */
  const kekChange = (sealed: SealedNodeKey.SealedNodeKey, wrappedDek: Uint8Array) => {
    const { slots } = keystore
    if (slots === undefined) return { _tag: "None" } as const
    const [before, now] = [slots.of(sealed.wrapped).slots, slots.of(wrappedDek).slots]
    const isIn = (list: ReadonlyArray<KeySlot>) => (slot: KeySlot) =>
      list.some(({ publicKey }) => publicKey === slot.publicKey)
    if (!before.every(isIn(now))) return { _tag: "Removed" } as const
    if (now.every(isIn(before))) return { _tag: "None" } as const
    const [wrapped] = slots.wrap([{ ...sealed, createdIndex: 0 as LogIndex }], now)
    invariant(wrapped !== undefined, "wrapping one key returns one wrapped key")
    return { _tag: "Added", wrapped: wrapped.wrapped } as const
  }
  const sealing: KeySealing = {
    isSealedFor: (wrappedDek) =>
      [keys.sealed, keys.pending].every(
        (sealed) => sealed === undefined || kekChange(sealed, wrappedDek)._tag === "None"
      ),
    isPlaintext: () =>
      keys.sealed === undefined || Attempt.orUndefined(() => isPlain(keyFile.read()!)),
    newestPin: () => keys.pairs[0].pin,
    knownBy: (pin) => {
      keys.memberPin = pin
    },
    seal: (clusterId, wrappedDek) =>
      Effect.suspend((): Effect.Effect<void, Failure> => {
        const { sealed } = keys
        if (sealed === undefined) return renew(clusterId, wrappedDek)
        const change = kekChange(sealed, wrappedDek)
        if (change._tag === "Removed") {
          // Wait until the member list has the newer key pair. Until then, `renew` would discard that pair.
          return keys.memberPin === keys.pairs[0].pin ? renew(clusterId, wrappedDek) : Effect.void
        }
        if (change._tag === "None") return Effect.void
        return write({ ...sealed, wrapped: change.wrapped }, keys.pairs)
      }).pipe(turn.withPermit)
  }
  return NodeIdentity.of({
    get privateKey() {
      return keys.current.privateKey
    },
    get pin() {
      return keys.current.pin
    },
    get other() {
      return keys.other
    },
    sealing
  })
})

const isPlain = (content: Buffer): boolean =>
  content.subarray(0, pemBegin.length).toString("latin1") === pemBegin

type KeystoreOf = Keystore["Service"]

/** Unwraps the secret that protects `NODE-KEY`. The keystore can then rewrap the secret for other KEKs. */
const unwrapFileKey = (keystore: KeystoreOf, sealed: SealedNodeKey.SealedNodeKey) =>
  keystore.unwrap([{ ...sealed, createdIndex: 0 as LogIndex }])

const openKeys = Effect.fnUntraced(function* (
  sealed: SealedNodeKey.SealedNodeKey,
  keystore: KeystoreOf,
  attempt: <A>(operation: string, work: () => A) => Effect.Effect<A, DataDirectoryFailure>
) {
  yield* unwrapFileKey(keystore, sealed)
  return yield* attempt("decrypt the key file", () => {
    const dek = keystore.get(sealed.id)
    if (dek === undefined)
      throw new Error("the keystore does not return the key that it has unwrapped")
    const previous = SealedNodeKey.previousOf(sealed, dek)
    if (previous === undefined) throw new Error("the file was modified")
    return new Keys([pairOf(SealedNodeKey.keyOf(dek)), pairOf(previous)], sealed)
  })
})

function plainOf(seed: Buffer): Buffer {
  const pem = Buffer.from(NodeKey.ofSeed(seed).export({ format: "pem", type: "pkcs8" }))
  seed.fill(0)
  return pem
}

/** Provides `NodeIdentity` from the key file. If the file is sealed, the keystore needs the cluster's KEK. */
export const layer = (
  options: Options,
  keyFile: KeyFile = keyFileAt(resolve(options.directory, fileName))
): Layer.Layer<NodeIdentity, Failure, Csprng | Keystore> =>
  Layer.effect(NodeIdentity, make(options, keyFile))
