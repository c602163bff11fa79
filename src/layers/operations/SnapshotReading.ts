/**
 * Reads a snapshot file from its beginning to its end, once, with a chunk of it in memory (SPEC §16).
 *
 * What must never happen: an incomplete file accepted as whole; content used of a file that the KEK does not
 * authenticate, unless the operator allows it. Proof: `test/e2e/Snapshot.test.ts`,
 * `test/security/ForgedSnapshot.test.ts`.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Result from "effect/Result"
import * as Stream from "effect/Stream"
import type { DataKey, KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import { KekMismatch } from "../../domain/encryption/Errors.ts"
import * as SlottedDek from "../../domain/encryption/SlottedDek.ts"
import { SnapshotCorrupted } from "../../domain/snapshot/Errors.ts"
import type { Head } from "../../domain/snapshot/SnapshotFile.ts"
import * as SnapshotFile from "../../domain/snapshot/SnapshotFile.ts"
import * as SnapshotProof from "../../domain/snapshot/SnapshotProof.ts"
import {
  SnapshotDecoder,
  type SnapshotOf,
  type TableRow
} from "../../domain/snapshot/SnapshotStream.ts"
import { KekProvider } from "../../services/encryption/KekProvider.ts"
import * as InputFile from "./InputFile.ts"
import * as SystemReason from "./SystemReason.ts"

/** Nothing was made of it. */
export class SnapshotFileUnreadable extends Data.TaggedError("SnapshotFileUnreadable")<{
  readonly path: string
  readonly cause: Error
}> {
  override get message() {
    return `the snapshot ${this.path} cannot be read: ${SystemReason.of(this.cause)}`
  }
}

export class SnapshotKeyMissing extends Data.TaggedError("SnapshotKeyMissing") {
  override get message() {
    return "the snapshot is sealed; give the KEK of its cluster with --kek-file"
  }
}

/** Nothing that was given shows who made the file: it can be anyone who has read a backup. */
export class SnapshotNotAuthenticated extends Data.TaggedError("SnapshotNotAuthenticated")<{
  readonly path: string
  readonly reason: "notSealed" | "noProof" | "noProofForRecoveryKey" | "otherFingerprint"
}> {
  override get message() {
    const { path, reason } = this
    const allow = "if you trust the place where it was kept, pass --allow-unauthenticated"
    return `cannot tell who made the snapshot ${path}: ${lacks[reason]}, or ${allow}`
  }
}

const fingerprint =
  "Pass --fingerprint with the fingerprint of its cluster, which is in each access file"
const lacks = {
  notSealed: "it is not encrypted, so anyone can have written it. Take another one",
  noProof: `it has no proof by this KEK; a forged one has none, and some of earlier releases. ${fingerprint}`,
  noProofForRecoveryKey: `a recovery key cannot check that. ${fingerprint}`,
  otherFingerprint:
    "it has no signature by a cluster with the fingerprint that was given. Take another one"
} as const

/** What has to show who made a file. */
export interface Authentication {
  /** Accepts a file although nothing shows who made it. */
  readonly allowsUnauthenticated: boolean
  /** Of the cluster that must have signed the file; its first digits are enough. */
  readonly fingerprint?: string | undefined
}

/** What is done with the content, in this order. */
export interface Reading<E, R, Refusal> {
  /** Refuses a file by what it says of itself, before a KEK or a proof is looked for. */
  readonly accept?: (head: Head) => Effect.Effect<void, Refusal>
  /** What does not pass is refused before anything is read. */
  readonly authentication: Authentication
  readonly begin: (head: Head, isAuthenticated: boolean) => Effect.Effect<void, E, R>
  readonly rows: (rows: ReadonlyArray<TableRow>, of: SnapshotOf) => Effect.Effect<void, E, R>
}

/** Of the first bytes alone. */
export const headOf = Effect.fnUntraced(function* (path: string) {
  const reader = new SnapshotFile.SnapshotFileReader()
  const bytes = Stream.mapError((yield* opened(path)).bytes, unreadable(path))
  const found = yield* Stream.mapEffect(bytes, (piece) => {
    reader.push(piece)
    return Effect.fromResult(reader.head())
  }).pipe(
    Stream.filter((head) => head !== undefined),
    Stream.runHead
  )
  return Option.getOrUndefined(found) ?? (yield* new SnapshotCorrupted({ reason: "truncated" }))
})

const unreadable = (path: string) => (cause: Error) => new SnapshotFileUnreadable({ path, cause })

export const opened = (path: string) => Effect.mapError(InputFile.open(path), unreadable(path))

export const openSource = (source: InputFile.Source) =>
  Effect.mapError(InputFile.openSource(source), unreadable(String(source)))

/** Returns what the snapshot stands for, once every row has been taken. */
export const read = Effect.fnUntraced(function* <E, R, Refusal = never>(
  { bytes, name }: InputFile.Input,
  { accept, authentication, begin, rows }: Reading<E, R, Refusal>
) {
  const file = new SnapshotFile.SnapshotFileReader()
  const decoder = new SnapshotDecoder()
  let known: { readonly key: DataKey | undefined } | undefined
  const beginning = Effect.gen(function* () {
    const head = yield* Effect.fromResult(file.head())
    if (head === undefined) return
    if (accept !== undefined) yield* accept(head)
    const kek = yield* Effect.flatMap(KekProvider, ({ load }) => load)
    const key = yield* keyOf(name, head, kek)
    const problem = problemOf(head, kek, authentication.fingerprint)
    if (problem !== undefined && !authentication.allowsUnauthenticated) {
      return yield* new SnapshotNotAuthenticated({ path: name, reason: problem })
    }
    known = { key }
    yield* begin(head, key !== undefined && problem === undefined)
  })
  const taken = (piece: Uint8Array) =>
    Effect.gen(function* () {
      file.push(piece)
      if (known === undefined) yield* beginning
      while (known !== undefined) {
        const content = yield* Effect.fromResult(file.next(known.key))
        if (content === undefined) return
        const found = yield* Effect.fromResult(decoder.push(content))
        if (found.length > 0 && decoder.of !== undefined) yield* rows(found, decoder.of)
      }
    })
  yield* Stream.runForEach(Stream.mapError(bytes, unreadable(name)), taken)
  const { isComplete, of } = decoder
  if (!file.isComplete || !isComplete || of === undefined) {
    return yield* new SnapshotCorrupted({ reason: "truncated" })
  }
  return of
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
  return yield* new KekMismatch({ keyIds: [slot.keyId], opening: { kind: "snapshot", path } })
})

/** A shorter prefix could be matched by a forger's key. */
const fingerprintDigitsMin = 32

/** Why nothing shows who made the file. Without a KEK and a fingerprint there is nothing to compare. */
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
  // Without slots the key of the file is wrapped under the KEK itself, which takes that KEK.
  if (slots === undefined) return undefined
  if (SnapshotProof.isProven(SnapshotProof.keyOf(kek), provable, head.origin)) return undefined
  const own = slots.find(({ publicKey }) => publicKey === kek.slotKey)
  return own?.kind === "recovery" ? "noProofForRecoveryKey" : "noProof"
}
