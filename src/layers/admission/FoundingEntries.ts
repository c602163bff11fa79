/**
 * The first entries of a new cluster (SPEC §3, §15): one for each voter, the levels, and the encryption if
 * the cluster begins sealed. The founder writes all of them in one commit.
 *
 * Nobody leads without these entries: a node without them has no configuration, and does not campaign. What
 * must never happen: a write in front of the marker; a founding without its marker. Proof:
 * `test/layers/admission/Opening.test.ts`, `test/e2e/SealedFounding.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Command from "../../domain/encryption/Command.ts"
import type { KekUnavailable } from "../../domain/encryption/Errors.ts"
import type { ClusterId, LogIndex, ProposalId } from "../../domain/Ids.ts"
import * as Level from "../../domain/level/Level.ts"
import * as ProposalEnvelope from "../../domain/log/ProposalEnvelope.ts"
import * as Founding from "../../domain/members/Founding.ts"
import type { Member } from "../../domain/members/Member.ts"
import * as Members from "../../domain/members/Members.ts"
import * as PinTable from "../../domain/peer/PinTable.ts"
import type { Entry } from "../../domain/raft/Entry.ts"
import * as MembershipChange from "../../domain/raft/MembershipChange.ts"
import type { Keystore } from "../../services/encryption/Keystore.ts"

type Content = Pick<Entry, "data" | "kind">

/** Nobody waits for the answer. */
const proposalId = 0n as ProposalId

const proposed = (body: Uint8Array): Content => ({
  kind: "normal",
  data: ProposalEnvelope.encode({ proposalId, body })
})

const membershipOf = (voters: ReadonlyArray<Member>): ReadonlyArray<Content> =>
  Members.founding(voters.map((voter) => ({ ...voter, pin: undefined }))).map((change) => ({
    kind: "membership",
    data: MembershipChange.encode(change)
  }))

/** Without the keys of all voters the cluster begins at the first level. */
const levelsOf = (voters: ReadonlyArray<Member>, last: number): ReadonlyArray<Content> => {
  const pins = PinTable.of(voters)
  const levels = pins.size === 0 ? [] : Level.between(Level.pinned, last)
  return levels.map((level) => proposed(Level.encode({ level, pins })))
}

/** New data keys, the storage envelope, and the marker behind which all entries are sealed. */
const sealingOf = Effect.fnUntraced(function* (
  keystore: Keystore["Service"],
  clusterId: ClusterId,
  voters: ReadonlyArray<Member>
) {
  const storage = yield* keystore.draw({ purpose: "storage", clusterId, taken: new Set() })
  const taken = new Set([storage.keyId])
  const raft = yield* keystore.draw({ purpose: "raft", clusterId, taken })
  const writers = voters.map(({ incarnation, nodeName }) => ({ nodeName, incarnation }))
  return [
    Command.encode({ _tag: "Bootstrap", storage, raft, writers }),
    Command.encode({ _tag: "EnableStorageEnvelope", storageKeyId: storage.keyId }),
    Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId: raft.keyId })
  ].map(proposed)
})

export interface Founded {
  readonly clusterId: ClusterId
  readonly voters: ReadonlyArray<Member>
  /** The level that all of them can read. */
  readonly level: number
  /** `undefined`: the cluster begins in plaintext. */
  readonly keystore: Keystore["Service"] | undefined
}

export const make = ({
  clusterId,
  keystore,
  level,
  voters
}: Founded): Effect.Effect<ReadonlyArray<Entry>, KekUnavailable> =>
  Effect.map(
    keystore === undefined ? Effect.succeed([]) : sealingOf(keystore, clusterId, voters),
    (sealing) =>
      [...membershipOf(voters), ...levelsOf(voters, level), ...sealing].map((entry, at) => ({
        term: Founding.term,
        index: (at + 1) as LogIndex,
        ...entry
      }))
  )
