/**
 * The reasons why a node cannot take part in encryption (SPEC §14). Their fields hold only numbers, names and
 * literals, so that the reasons can be sent over RPC.
 *
 * Proof: `Verdict.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as ReplaceMemberAdvice from "../../ReplaceMemberAdvice.ts"

const keyIds = { keyIds: Schema.Array(Schema.Int) }

const unreachable = {
  noAddress:
    "the other members have no address for it; start it with --peer-listen, or remove it from the cluster",
  noConnection: "no connection could be made; start the node, or remove it from the cluster",
  otherKey: "another node answers at its address; check what is running there",
  silent: "it did not answer in time; check that it is running and not overloaded",
  unreadable: "its answer cannot be read; run compatible releases on all nodes"
} as const

const differences = {
  cluster: "it belongs to another cluster",
  member: "another member answers at its address",
  name: "a node with a different name answers at its address",
  incarnation: "a node with the same name but another data directory answers at its address"
} as const

const kekProblems = {
  sourceFails:
    "its KEK source fails, so a restart after the encryption would lose the data; fix the cause that its log names, such as a missing file. If the cause is a rejected PIN, correct it first, because each attempt can lock the token. For a source that can be read only once, use --kek-env, or isFixed in a KekProvider",
  inDataDirectory:
    "its data directory holds the KEK, so anyone with a copy of the directory could read the data; move the file that its log names out of the directory, and restart the node"
} as const

/** Why a node did not answer the capability check. */
export type UnreachableDetail = keyof typeof unreachable
/** How the node that answered differs from the expected node. */
export type IdentityDifference = keyof typeof differences

/** Why a node cannot take part in encryption. For example, it is unreachable, or it has no KEK. */
export const CapabilityReason = Schema.Union([
  Schema.TaggedStruct("Unreachable", {
    detail: Schema.Literals(Object.keys(unreachable) as ReadonlyArray<UnreachableDetail>)
  }),
  /** A different node answered. */
  Schema.TaggedStruct("WrongIdentity", {
    difference: Schema.Literals(Object.keys(differences) as ReadonlyArray<IdentityDifference>)
  }),
  Schema.TaggedStruct("FormatTooOld", {
    format: Schema.String,
    needed: Schema.Int,
    /** The newest version of the format that the node supports, or 0 if it supports none. */
    understood: Schema.Int
  }),
  Schema.TaggedStruct("EncryptionOff", {}),
  Schema.TaggedStruct("KekMissing", {
    /** Set if the node runs with the right KEK, but no encryption may begin under it. */
    problem: Schema.optionalKey(Schema.Literals(["sourceFails", "inDataDirectory"]))
  }),
  Schema.TaggedStruct("KeyNotHeld", {
    ...keyIds,
    /** True if the node runs with the right KEK, but its source now returns another key. */
    isSourceChanged: Schema.optionalKey(Schema.Boolean)
  }),
  Schema.TaggedStruct("ProofWrong", keyIds),
  Schema.TaggedStruct("LocalEpochOutOfRange", { epoch: Schema.Finite }),
  Schema.TaggedStruct("EpochBelowRegistry", { epoch: Schema.Int, registered: Schema.Int }),
  Schema.TaggedStruct("EpochExhausted", { epoch: Schema.Int })
])
export type CapabilityReason = typeof CapabilityReason.Type

/** Describes the problem and its fix. The returned text refers to the node as "it". */
export function sentenceOf(reason: CapabilityReason): string {
  switch (reason._tag) {
    case "Unreachable":
      return unreachable[reason.detail]
    case "WrongIdentity":
      return `${differences[reason.difference]}; check the addresses of the members`
    case "FormatTooOld":
      return `it supports version ${reason.understood} of the ${reason.format}, but version ${reason.needed} is needed; upgrade it`
    case "EncryptionOff":
      return "it has no key-encryption key; restart it with --kek-file, or in a program with a KEK option such as kekFile. All nodes need the same KEK"
    case "KekMissing":
      if (reason.problem !== undefined) return kekProblems[reason.problem]
      return "its KEK source returned no key; fix the source and restart the node"
    case "KeyNotHeld":
      if (reason.isSourceChanged === true) {
        return "its KEK source now returns another key than at its start, so a restart would lose the encrypted data; put the earlier KEK back, or restart every node with the new KEK if `sealog status --check` passes"
      }
      return `its KEK cannot decrypt data keys ${reason.keyIds.join(", ")}; restart it with the KEK of the other nodes`
    case "ProofWrong":
      return `its copies of the data keys ${reason.keyIds.join(", ")} differ from the cluster's copies; ${ReplaceMemberAdvice.stepsOfRunning}`
    case "LocalEpochOutOfRange":
      return `its restart counter (local epoch ${reason.epoch}) is not within 0..65535; the node is damaged or runs an incompatible release`
    case "EpochBelowRegistry":
      return `its disk was restored or cloned: its restart counter (local epoch) is ${reason.epoch}, but the cluster has already recorded ${reason.registered}. To replace the node, ${ReplaceMemberAdvice.stepsOfRunning}`
    case "EpochExhausted":
      return `its restart counter (local epoch) has reached the maximum, ${reason.epoch}; rotate the raft key to reset the counter. To replace the node instead, ${ReplaceMemberAdvice.stepsOfRunning}`
  }
}
