/**
 * Reads a snapshot file in one pass, with one chunk in memory (SPEC §16).
 *
 * An incomplete file is never accepted. If the file's origin cannot be verified, its content is used only
 * with the operator's permission.
 * Proof: `test/e2e/Snapshot.test.ts`, `test/security/ForgedSnapshot.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { DataKey, KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { KekMismatch } from "../../../domain/encryption/Errors.ts"
import * as SlottedDek from "../../../domain/encryption/SlottedDek.ts"
import * as ReadableError from "../../../domain/ReadableError.ts"
import { SnapshotCorrupted } from "../../../domain/replication/snapshot/Errors.ts"
import type { Head } from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotFile from "../../../domain/replication/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../../domain/replication/snapshot/SnapshotProof.ts"
import {
  SnapshotDecoder,
  type SnapshotOf,
  type TableRow
} from "../../../domain/replication/snapshot/SnapshotStream.ts"
import { KekProvider } from "../../../services/encryption/KekProvider.ts"
import * as PathText from "../../base/runtime/PathText.ts"
import * as KekSourceCheck from "../../encryption/keys/KekSourceCheck.ts"
import * as InputFile from "../../procedures/InputFile.ts"
import * as SystemReason from "../../procedures/SystemReason.ts"

/** Reading the file failed, and nothing was created from it. */
export class SnapshotFileUnreadable extends ReadableError.Tagged("SnapshotFileUnreadable")<{
  readonly path: string
  readonly cause: Error
}> {
  override get message() {
    return `the snapshot ${this.path} cannot be read: ${SystemReason.of(this.cause)}`
  }
}

/** The snapshot is encrypted, but no KEK was provided. Provide a KEK of the cluster that saved it. */
export class SnapshotKeyMissing extends ReadableError.Tagged("SnapshotKeyMissing") {
  override get message() {
    return "the snapshot is sealed; pass the KEK of its cluster with --kek-file"
  }
}

/**
 * Neither the KEK nor a fingerprint proves the file's origin. Anyone who has read a backup could have
 * forged such a file.
 */
export class SnapshotNotAuthenticated extends ReadableError.Tagged("SnapshotNotAuthenticated")<{
  readonly path: string
  readonly reason: "notSealed" | "noProof" | "noProofForRecoveryKey" | "otherFingerprint"
}> {
  override get message() {
    const { path, reason } = this
    const allow = "if you trust the place where the file was kept, pass --allow-unauthenticated"
    return `cannot verify the origin of the snapshot ${path}: ${problems[reason]}. Or, ${allow}`
  }
}

const fingerprint =
  "Pass --fingerprint with the fingerprint from any access file of the cluster that saved the snapshot"
const problems = {
  notSealed: "it is not encrypted, so anyone could have written it. Use another snapshot",
  noProof: `this KEK does not authenticate the file. The file may be forged. A genuine file also fails this check if an earlier release or a node with another KEK saved it, or if the KEK was added later. ${fingerprint}`,
  noProofForRecoveryKey: `a recovery key cannot verify it. ${fingerprint}`,
  otherFingerprint:
    "it is not signed by the cluster whose fingerprint you passed. Check the fingerprint, or use another snapshot"
} as const

/** How the origin of a file is checked. */
export interface Authentication {
  /** Accepts a file whose origin cannot be verified. */
  readonly allowsUnauthenticated: boolean
  /** The fingerprint of the cluster that must have signed the file. The first 32 digits are enough. */
  readonly fingerprint?: string | undefined
}

export interface Origin {
  readonly head: Head
  readonly isAuthenticated: boolean
}

/** The checks and callbacks that `read` applies to a snapshot file, listed in the order in which they run. */
export interface Reading<E, R, Refusal> {
  /** Inspects the file's header and can reject the file. Runs before the KEK is loaded. */
  readonly accept?: (head: Head) => Effect.Effect<void, Refusal>
  /** How to verify the file's origin. A file that fails this check is refused before any row is read. */
  readonly authentication: Authentication
  readonly rows: (
    rows: ReadonlyArray<TableRow>,
    origin: Origin,
    of: SnapshotOf
  ) => Effect.Effect<void, E, R>
}

/** Reads only the file's header. */
export const headOf = Effect.fnUntraced(function* (path: string) {
  const reader = new SnapshotFile.SnapshotFileReader()
  const bytes = Stream.mapError((yield* opened(path)).bytes, unreadable(path))
  const decoded = yield* Stream.mapEffect(bytes, (piece) => {
    reader.push(piece)
    return Effect.fromResult(reader.head())
  }).pipe(
    Stream.filter((head) => head !== undefined),
    Stream.runHead
  )
  return Option.getOrUndefined(decoded) ?? (yield* new SnapshotCorrupted({ reason: "truncated" }))
})

/** Returns the header of a file that has all its frames. Decrypts nothing, so it needs no KEK. */
export const headOfComplete = Effect.fnUntraced(function* (path: string) {
  const reader = new SnapshotFile.SnapshotFileReader()
  let head: Head | undefined
  const skipFrames = Effect.fnUntraced(function* (piece: Uint8Array) {
    reader.push(piece)
    head ??= yield* Effect.fromResult(reader.head())
    while ((yield* Effect.fromResult(reader.next(undefined))) !== undefined);
  })
  yield* Stream.runForEach(
    Stream.mapError((yield* opened(path)).bytes, unreadable(path)),
    skipFrames
  )
  if (head !== undefined && reader.isComplete) return head as Head
  return yield* new SnapshotCorrupted({ reason: "truncated" })
})

export const unreadable = (path: string) => (cause: Error) =>
  new SnapshotFileUnreadable({ path: PathText.of(path), cause })

export const opened = (path: string) =>
  InputFile.open(path).pipe(
    Effect.mapError(unreadable(path)),
    Effect.filterOrFail(
      ({ isTerminal }) => isTerminal !== true,
      ({ name }) => unreadable(name === "stdin" ? "on stdin" : name)(InputFile.terminalRefusal())
    )
  )

export const openSource = (source: InputFile.Source) =>
  Effect.mapError(InputFile.openSource(source), unreadable(String(source)))

/**
 * Lets `work` load the KEK only once, because its source may ask for a password each time. Only the check
 * before a store's first data keys asks the source again.
 */
export const withOneKekLoad = <A, E, R>(
  work: Effect.Effect<A, E, R>
): Effect.Effect<A, E, R | KekProvider> =>
  Effect.gen(function* () {
    const provider = yield* KekProvider
    const load = yield* Effect.cached(provider.load)
    return yield* work.pipe(
      Effect.provideService(KekProvider, { ...provider, load }),
      Effect.provideService(KekSourceCheck.FreshLoad, provider.load)
    )
  })

/** Passes every row to `rows`, then returns the origin, and the log position that the snapshot covers. */
export const read = Effect.fnUntraced(function* <E, R, Refusal = never>(
  { bytes, name }: InputFile.Input,
  { accept, authentication, rows }: Reading<E, R, Refusal>
) {
  const file = new SnapshotFile.SnapshotFileReader()
  const decoder = new SnapshotDecoder()
  let opening: { readonly key: DataKey | undefined; readonly origin: Origin } | undefined
  const openHead = Effect.gen(function* () {
    const head = yield* Effect.fromResult(file.head())
    if (head === undefined) return
    if (accept !== undefined) yield* accept(head)
    const kek = yield* Effect.flatMap(KekProvider, ({ load }) => load)
    const key = yield* keyOf(name, head, kek)
    const problem = problemOf(head, kek, authentication.fingerprint)
    if (problem !== undefined && !authentication.allowsUnauthenticated) {
      return yield* new SnapshotNotAuthenticated({ path: name, reason: problem })
    }
    opening = { key, origin: { head, isAuthenticated: key !== undefined && problem === undefined } }
  })
  const consume = (piece: Uint8Array) =>
    Effect.gen(function* () {
      file.push(piece)
      if (opening === undefined) yield* openHead
      while (opening !== undefined) {
        const content = yield* Effect.fromResult(file.next(opening.key))
        if (content === undefined) return
        const decoded = yield* Effect.fromResult(decoder.push(content))
        if (decoded.length > 0 && decoder.of !== undefined)
          yield* rows(decoded, opening.origin, decoder.of)
      }
    })
  yield* Stream.runForEach(Stream.mapError(bytes, unreadable(name)), consume)
  const { isComplete, of } = decoder
  if (!file.isComplete || !isComplete || of === undefined || opening === undefined) {
    return yield* new SnapshotCorrupted({ reason: "truncated" })
  }
  return { of, origin: opening.origin }
})

const keyOf = Effect.fnUntraced(function* (
  path: string,
  { clusterId, slot }: Head,
  kek: KeyEncryptionKey | undefined
) {
  if (slot === undefined) return undefined
  if (kek === undefined) return yield* new SnapshotKeyMissing()
  const identity = { id: slot.keyId, purpose: "storage", clusterId } as const
  const key = SlottedDek.unwrap({ kek, identity }, slot.wrapped)
  if (Result.isSuccess(key)) return key.success
  const slots = SlottedDek.labelsOf(slot.wrapped)
  return yield* new KekMismatch({
    keyIds: [slot.keyId],
    opening: { kind: "snapshot", path },
    slots
  })
})

/**
 * The minimum length of a shortened fingerprint. With fewer digits, an attacker could generate a key whose
 * fingerprint starts with the same digits.
 */
const fingerprintDigitsMin = 32

/**
 * Checks the file's origin against the fingerprint, or against the KEK if there is no fingerprint. Returns
 * the reason if the check fails, and `undefined` if it passes.
 *
 * If the caller passes neither, there is nothing to check, and the result is also `undefined`.
 */
function problemOf(
  head: Head,
  kek: KeyEncryptionKey | undefined,
  fingerprint: string | undefined
): SnapshotNotAuthenticated["reason"] | undefined {
  if (head.slot === undefined) return (kek ?? fingerprint) ? "notSealed" : undefined
  const provable = SnapshotFile.provable(head)
  if (fingerprint !== undefined) {
    const signer = SnapshotProof.signerOf(provable, head.origin)
    const isSigner = fingerprint.length >= fingerprintDigitsMin && signer?.startsWith(fingerprint)
    return isSigner === true ? undefined : "otherFingerprint"
  }
  if (kek === undefined) return undefined
  const slots = SlottedDek.read(head.slot.wrapped)?.slots
  // If there are no `slots`, the file's encryption key was wrapped directly with the KEK, not with a public
  // key. Only a holder of the KEK can create such a file, so it needs no further proof of origin.
  if (slots === undefined) return undefined
  if (SnapshotProof.isProven(SnapshotProof.keyOf(kek), provable, head.origin)) return undefined
  const ownSlot = slots.find(({ publicKey }) => publicKey === kek.slotKey)
  return ownSlot?.kind === "recovery" ? "noProofForRecoveryKey" : "noProof"
}
