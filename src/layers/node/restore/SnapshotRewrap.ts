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
import { DataKey, keyBytes } from "../../../domain/encryption/DataKey.ts"
import type { KeySlot } from "../../../domain/encryption/KeySlot.ts"
import * as SlottedDek from "../../../domain/encryption/SlottedDek.ts"
import type { KeyId } from "../../../domain/Ids.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import type { Head } from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotFile from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../domain/replication/snapshot/SnapshotProof.ts"
import * as SnapshotState from "../../../domain/replication/snapshot/SnapshotState.ts"
import {
  SnapshotEncoder,
  type SnapshotOf,
  type TableRow
} from "../../../domain/replication/snapshot/SnapshotStream.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import * as NewFile from "../../procedures/NewFile.ts"
import { notWritten } from "../../procedures/SnapshotSave.ts"
import * as SnapshotReading from "./SnapshotReading.ts"
import * as SnapshotVerify from "./SnapshotVerify.ts"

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

export const rewrap = (options: Options) =>
  NewFile.write(options.out, (write) => copy(options, write)).pipe(
    Effect.catchTag("PlatformError", (cause) => Effect.fail(notWritten(options.out)(cause)))
  )

const copy = Effect.fnUntraced(function* (options: Options, write: NewFile.Write) {
  const { authentication, path, slots } = options
  const state = new SnapshotState.SnapshotState()
  /** Starts the new file. Call it after reading the metadata rows, which come first in a snapshot. */
  const begin = Effect.fnUntraced(function* (oldHead: Head, of: SnapshotOf) {
    const metadata = rewrapKeys(yield* SnapshotVerify.keysOf(path, state), slots)
    const { coverage, head, key } = yield* makeHead(oldHead, options)
    const encoder = new SnapshotEncoder(of)
    const file = new SnapshotFile.SnapshotFileWriter(head, key)
    const add = Effect.fnUntraced(function* (rows: ReadonlyArray<TableRow>) {
      for (const row of rows) {
        const chunk = encoder.add(row)
        if (chunk !== undefined) yield* write(file.frame(chunk, false))
      }
    })
    const end = () =>
      Buffer.concat([file.frame(encoder.end(), false), file.frame(new Uint8Array(), true)])
    yield* write(file.begin)
    yield* write(file.frame(encoder.header, false))
    yield* add(metadata)
    return { add, coverage, end }
  })
  let writer: Effect.Success<ReturnType<typeof begin>> | undefined
  const { of, origin } = yield* SnapshotReading.read(yield* SnapshotReading.opened(path), {
    authentication,
    accept: ({ slot }) =>
      slot === undefined ? Effect.fail(new SnapshotInClear({ path })) : Effect.void,
    rows: (rows, { head }, of) =>
      Effect.gen(function* () {
        for (const row of rows) state.add(row)
        const largeRows = rows.filter(({ table }) => SnapshotState.isLarge(table))
        if (largeRows.length === 0) return
        writer ??= yield* begin(head, of)
        yield* writer.add(largeRows)
      })
  })
  const { coverage, end } = writer ?? (yield* begin(origin.head, of))
  yield* write(end())
  const { clusterId, revision } = origin.head
  return {
    clusterId,
    revision,
    wasAuthenticated: origin.isAuthenticated,
    ...coverage
  } satisfies Rewrapped
})

type Slots = ReadonlyArray<KeySlot>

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
  return { head: { ...head, origin: { ...origin, proofs } }, key, coverage }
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
function rewrapKeys(
  { dataKeys, state: old }: Effect.Success<ReturnType<typeof SnapshotVerify.keysOf>>,
  slots: Slots
): ReadonlyArray<TableRow> {
  const state = old.copy()
  state.sidecar = {
    ...state.sidecar,
    keys: state.sidecar.keys.map((key) => ({
      ...key,
      wrapped: SlottedDek.seal({ slots, isExposed: true }, dataKeys.get(key.id)!)
    }))
  }
  return SnapshotState.rowsOf(state)
}

/** Generates the random key that encrypts the new file. */
const generateKey = ({ clusterId }: Head): DataKey =>
  new DataKey(
    { id: randomInt(1, 2 ** 32) as KeyId, purpose: "storage", clusterId },
    randomFillSync(new Uint8Array(keyBytes))
  )
