/**
 * The first log entries of a new cluster (SPEC §3, §15). There is one entry per voter, followed by the
 * entries that raise the level. If the cluster is encrypted from the start, the encryption commands come
 * last. The founder writes all these entries in one commit.
 *
 * These entries define the members, so a node must have them before it can become the leader. Every client
 * write therefore comes after these entries. In a cluster that is encrypted from the start, the cutover
 * marker is one of these entries, so it precedes every client write.
 * Proof: `test/layers/node/joining/Boot.test.ts`, `test/e2e/SealedFounding.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Command from "../../../domain/encryption/Command.ts"
import type { KekUnavailable } from "../../../domain/encryption/Errors.ts"
import type { ClusterId, LogIndex, ProposalId } from "../../../domain/Ids.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import * as Founding from "../../../domain/membership/members/Founding.ts"
import type { Member } from "../../../domain/membership/members/Member.ts"
import * as Members from "../../../domain/membership/members/Members.ts"
import * as ProposalEnvelope from "../../../domain/replication/log/ProposalEnvelope.ts"
import * as PinTable from "../../../domain/replication/peer/PinTable.ts"
import type { Entry } from "../../../domain/replication/raft/Entry.ts"
import * as MembershipChange from "../../../domain/replication/raft/MembershipChange.ts"
import type { Keystore } from "../../../services/encryption/Keystore.ts"

type Content = Pick<Entry, "data" | "kind">

/** A placeholder proposal id. The founding entries need no real one, because no caller waits for them. */
const proposalId = 0n as ProposalId

const proposalOf = (body: Uint8Array): Content => ({
  kind: "normal",
  data: ProposalEnvelope.encode({ proposalId, body })
})

const membershipOf = (voters: ReadonlyArray<Member>): ReadonlyArray<Content> =>
  Members.founding(voters.map((voter) => ({ ...voter, pin: undefined }))).map((change) => ({
    kind: "membership",
    data: MembershipChange.encode(change)
  }))

/**
 * Returns the entries that raise the cluster level to `last`. Returns no entries if the voters have no
 * recorded key fingerprints (pins).
 */
const levelsOf = (voters: ReadonlyArray<Member>, last: number): ReadonlyArray<Content> => {
  const pins = PinTable.of(voters)
  const levels = pins.size === 0 ? [] : Level.between(Level.memberPins, last)
  return levels.map((level) => proposalOf(Level.encode({ level, pins })))
}

/**
 * Returns three entries: one creates the data keys, one turns on value encryption, and one turns on log
 * encryption (the cutover marker).
 */
const sealingOf = Effect.fnUntraced(function* (
  keystore: Keystore["Service"],
  { clusterId, isInMemory, voters }: Founded
) {
  const isFirst = isInMemory !== true
  const storage = yield* keystore.draw({ purpose: "storage", clusterId, taken: new Set(), isFirst })
  const usedKeyIds = new Set([storage.keyId])
  const raft = yield* keystore.draw({ purpose: "raft", clusterId, taken: usedKeyIds })
  const writers = voters.map(({ incarnation, nodeName }) => ({ nodeName, incarnation }))
  return [
    Command.encode({ _tag: "Bootstrap", storage, raft, writers }),
    Command.encode({ _tag: "EnableStorageEnvelope", storageKeyId: storage.keyId }),
    Command.encode({ _tag: "EnableRaftEnvelope", raftKeyId: raft.keyId })
  ].map(proposalOf)
})

export interface Founded {
  readonly clusterId: ClusterId
  readonly voters: ReadonlyArray<Member>
  /** The newest level that all voters can read. */
  readonly level: number
  /** The keystore that generates the first data keys, or `undefined` if the cluster begins in plaintext. */
  readonly keystore: Keystore["Service"] | undefined
  /** True if the log ends with the process. */
  readonly isInMemory?: boolean | undefined
}

export function make(founded: Founded): Effect.Effect<ReadonlyArray<Entry>, KekUnavailable> {
  const { keystore, level, voters } = founded
  return Effect.map(
    keystore === undefined ? Effect.succeed([]) : sealingOf(keystore, founded),
    (sealing) =>
      [...membershipOf(voters), ...levelsOf(voters, level), ...sealing].map((entry, at) => ({
        term: Founding.term,
        index: (at + 1) as LogIndex,
        ...entry
      }))
  )
}
