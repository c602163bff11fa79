/**
 * The sealed form of a payload in the log (SPEC §5).
 *
 * The envelope binds the payload to its position. The leader seals the payload when it appends the entry. The
 * term and the index are known by then, and both go into the AAD. An entry that is moved, swapped, replayed
 * or renumbered therefore does not open. Only the payload is encrypted. The entry's term, index and proposal
 * id stay readable.
 *
 * Shape: an {@link Envelope} with flag 0. The AAD is `"R" ‖ version ‖ flag ‖ keyId(4) ‖ clusterId(16) ‖
 * groupId(2) ‖ term(8) ‖ index(8)`. The numbers in parentheses are sizes in bytes, and the total is 41 bytes.
 * Proof: `RaftEnvelope.test.ts`.
 */
import * as Result from "effect/Result"
import type { GroupId, LogIndex, Term } from "../Ids.ts"
import { invariant } from "../Invariant.ts"
import type { DataKey } from "./DataKey.ts"
import * as Envelope from "./Envelope.ts"
import { RaftUnwrapFailed } from "./Errors.ts"

/** The bytes that sealing adds. */
export const overheadBytes = Envelope.overheadBytes

/** The position of an entry, to which its envelope is bound. */
export interface Place {
  readonly groupId: GroupId
  readonly term: Term
  readonly index: LogIndex
}

export interface SealOptions extends Place {
  /** A data key of purpose `raft`. */
  readonly key: DataKey
}

/**
 * Seals `body` into `out` at offset `from`. Use it with `ProposalEnvelope.allocate` to avoid a second buffer.
 */
export function sealInto(out: Buffer, from: number, options: SealOptions, body: Uint8Array): void {
  const { key } = options
  invariant(key.purpose === "raft", "an entry is sealed under a raft data key")
  Envelope.sealInto(out, from, { key, aad: aadOf(key, options) }, body)
}

export interface OpenOptions extends Place {
  readonly keys: Envelope.KeyLookup
}

/**
 * Decrypts `sealed` and returns the body. This succeeds only if the body was sealed for this log position,
 * under a raft data key that is in `options.keys`.
 */
export function open(
  options: OpenOptions,
  sealed: Uint8Array
): Result.Result<Buffer, RaftUnwrapFailed> {
  const { groupId, index, keys, term } = options
  const aad = (key: DataKey) => aadOf(key, options)
  return Result.mapError(
    Envelope.open({ purpose: "raft", keys, aadOf: aad }, sealed),
    (reason) =>
      new RaftUnwrapFailed({ groupId, index, term, keyId: Envelope.keyIdOf(sealed), reason })
  )
}

const aadOf = (key: DataKey, { groupId, index, term }: Place): Buffer =>
  Envelope.beginAad("R", { key, groupId }, 16).u64(term).u64(index).done()
