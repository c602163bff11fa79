/**
 * Copies a snapshot that needs an old KEK, and re-encrypts the copy for the current KEKs (SPEC §16).
 *
 * The copy is encrypted with a new random key. That key and the snapshot's data keys are encrypted with the
 * public key of each current KEK. The cluster supplies those public keys, so the caller needs only the old
 * KEK.
 *
 * The stored values do not change. An incomplete copy is rejected when it is read.
 * Proof: `test/layers/command/Snapshot.test.ts`, `test/e2e/RecoveryKey.test.ts`.
 */
import { randomFillSync, randomInt } from "node:crypto"
import * as Effect from "effect/Effect"
import { DataKey, keyBytes } from "../../domain/encryption/DataKey.ts"
import type { KeySlot } from "../../domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../domain/encryption/SlottedDek.ts"
import type { GroupId, KeyId } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import type { Head } from "../../domain/snapshot/SnapshotFile.ts"
import * as SnapshotFile from "../../domain/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../domain/snapshot/SnapshotProof.ts"
import * as SnapshotState from "../../domain/snapshot/SnapshotState.ts"
import {
  SnapshotEncoder,
  type SnapshotOf,
  type TableRow
} from "../../domain/snapshot/SnapshotStream.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"
import * as NewFile from "./NewFile.ts"
import * as SnapshotReading from "./SnapshotReading.ts"
import { notWritten } from "./SnapshotSave.ts"
import * as SnapshotVerify from "./SnapshotVerify.ts"

const groupId = 0 as GroupId

/** The snapshot is plaintext, so no KEK protects it. */
export class SnapshotInClear extends ReadableError.Tagged("SnapshotInClear")<{
  readonly path: string
}> {
  override get message() {
    return `the snapshot ${this.path} is not encrypted, so it has no KEK to replace. Restore it as it is, or save an encrypted one with \`sealog snapshot save\``
  }
}

export interface Options {
  readonly path: string
  readonly out: string
  readonly slots: ReadonlyArray<KeySlot>
  readonly authentication: SnapshotReading.Authentication
  /**
   * Asks the cluster for a proof of origin for the new file's header. The caller would need the new KEK to
   * create that proof itself.
   */
  readonly prove: (begin: Uint8Array) => Effect.Effect<SnapshotProof.Origin>
  /** Asks for the slot of the newest KEK that the node has loaded. `prove` can change the answer. */
  readonly nodeSlot: Effect.Effect<string | undefined>
}

/** What the KEKs of the slots can do with the new file. */
interface Coverage {
  /** True if the file's header has a proof of origin, which a restore can verify with a KEK. */
  readonly isProven: boolean
  /** The slots for nodes whose KEK is not known to verify the file's origin. */
  readonly unprovenSlots: ReadonlyArray<string>
  /** The slot of the KEK that opened the old file, if that KEK opens the new file too. */
  readonly givenSlot: KeySlot | undefined
}

export interface Rewrapped extends Coverage, Pick<Head, "clusterId" | "revision"> {
  readonly wasAuthenticated: boolean
}

export const rewrap = Effect.fnUntraced(function* (options: Options) {
  const { authentication, out, path, slots } = options
  return yield* NewFile.write(out, (write) =>
    Effect.gen(function* () {
      const state = new SnapshotState.SnapshotState()
      let writing: Writer | undefined
      let head: Head | undefined
      let wasAuthenticated = false
      /** Starts the new file. Call it after reading the metadata rows, which come first in a snapshot. */
      const begin = Effect.fnUntraced(function* (of: SnapshotOf) {
        invariant(head !== undefined, "a file has a head in front of its rows")
        const keys = yield* SnapshotVerify.keysOf(path, state)
        const small = yield* rewrapKeys(state, keys, slots)
        writing = new Writer({ of, small, ...(yield* makeHead(head, options)) })
        for (const piece of writing.begin()) yield* write(piece)
        return writing
      })
      const of = yield* SnapshotReading.read(yield* SnapshotReading.opened(path), {
        authentication,
        accept: ({ slot }) =>
          slot === undefined ? Effect.fail(new SnapshotInClear({ path })) : Effect.void,
        begin: (oldHead, isAuthenticated) =>
          Effect.sync(() => {
            head = oldHead
            wasAuthenticated = isAuthenticated
          }),
        rows: (rows, of) =>
          Effect.gen(function* () {
            for (const row of rows) state.add(row)
            const largeRows = rows.filter(({ table }) => SnapshotState.isLarge(table))
            if (largeRows.length === 0) return
            const writer = writing ?? (yield* begin(of))
            for (const piece of writer.rows(largeRows)) yield* write(piece)
          })
      })
      const last = writing ?? (yield* begin(of))
      yield* write(last.end())
      const { clusterId, revision } = head!
      return { clusterId, revision, wasAuthenticated, ...last.coverage } satisfies Rewrapped
    })
  ).pipe(Effect.catchTag("PlatformError", (cause) => Effect.fail(notWritten(out)(cause))))
})

type Slots = ReadonlyArray<KeySlot>

interface NewHead {
  readonly head: Head
  readonly key: DataKey
  readonly coverage: Coverage
}

/**
 * Returns the header and the encryption key of the new file. The header includes any available proofs of the
 * file's origin.
 */
const makeHead = Effect.fnUntraced(function* (old: Head, { nodeSlot, prove, slots }: Options) {
  const key = generateKey(old)
  const slot = { keyId: key.id, wrapped: SlottedDek.seal({ slots, isExposed: false }, key) }
  const head: Head = { ...old, slot, origin: SnapshotProof.unknown }
  const begin = SnapshotFile.provable(head)
  const origin = yield* prove(begin)
  const kek = yield* Effect.flatMap(KekProvider, ({ load }) => load)
  const givenSlot = slots.find(({ publicKey }) => publicKey === kek?.slotKey)
  const givenKey = givenSlot && kek && SnapshotProof.keyOf(kek)
  const own = givenKey === undefined ? [] : [SnapshotProof.prove(givenKey, begin)]
  const proofs = origin.proofs.length > 0 ? origin.proofs : own
  const provenNames = [
    origin.proofs.length > 0 ? yield* nodeSlot : undefined,
    givenKey && SnapshotProof.isProven(givenKey, begin, { proofs }) ? givenSlot.name : undefined
  ]
  const unprovenSlots = unprovenAmong(slots, provenNames, proofs.length)
  const coverage = { isProven: proofs.length > 0, unprovenSlots, givenSlot }
  return { head: { ...head, origin: { ...origin, proofs } }, key, coverage } satisfies NewHead
})

/** A proof does not name its KEK. So the other slots count as proven only if a proof is left for each. */
function unprovenAmong(
  slots: Slots,
  provenNames: ReadonlyArray<string | undefined>,
  proofCount: number
): ReadonlyArray<string> {
  const others = slots.filter(({ name }) => !provenNames.includes(name))
  const names = others.filter(({ kind }) => kind === "node").map(({ name }) => name)
  const spareCount = proofCount - (slots.length - others.length)
  return spareCount >= names.length ? [] : names
}

/** Returns the snapshot's metadata rows, with every data key re-encrypted for the KEKs in `slots`. */
const rewrapKeys = Effect.fnUntraced(function* (
  snapshot: SnapshotState.SnapshotState,
  keys: ReadonlyMap<KeyId, DataKey>,
  slots: Slots
) {
  const state = (yield* Effect.fromResult(snapshot.load(groupId)))?.copy()
  invariant(state !== undefined, "a snapshot has a state")
  state.sidecar = {
    ...state.sidecar,
    keys: state.sidecar.keys.map((key) => ({
      ...key,
      wrapped: SlottedDek.seal({ slots, isExposed: true }, keys.get(key.id)!)
    }))
  }
  return SnapshotState.rowsOf(state)
})

/** Generates the random key that encrypts the new file. */
const generateKey = ({ clusterId }: Head): DataKey =>
  new DataKey(
    { id: randomInt(1, 2 ** 32) as KeyId, purpose: "storage", clusterId },
    randomFillSync(new Uint8Array(keyBytes))
  )

interface Parts extends NewHead {
  readonly of: SnapshotOf
  readonly small: ReadonlyArray<TableRow>
}

/** Encodes one snapshot file. An instance has mutable state, so it cannot be reused. */
class Writer {
  readonly coverage: Coverage
  private readonly encoder: SnapshotEncoder
  private readonly file: SnapshotFile.SnapshotFileWriter
  private readonly small: ReadonlyArray<TableRow>

  constructor({ coverage, head, key, of, small }: Parts) {
    this.coverage = coverage
    this.encoder = new SnapshotEncoder(of)
    this.file = new SnapshotFile.SnapshotFileWriter(head, key)
    this.small = small
  }

  begin(): ReadonlyArray<Uint8Array> {
    return [this.file.begin, this.file.frame(this.encoder.header, false), ...this.rows(this.small)]
  }

  rows(rows: ReadonlyArray<TableRow>): ReadonlyArray<Uint8Array> {
    return rows.flatMap((row) => {
      const chunk = this.encoder.add(row)
      return chunk === undefined ? [] : [this.file.frame(chunk, false)]
    })
  }

  end(): Uint8Array {
    return Buffer.concat([
      this.file.frame(this.encoder.end(), false),
      this.file.frame(new Uint8Array(), true)
    ])
  }
}
