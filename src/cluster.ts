/**
 * Sealog for those who run a cluster of Effect: what its runners, messages, workflows and queues are
 * stored in, instead of a database beside it.
 *
 * Each layer needs `KvStore`, and two of them `Leases` or `Watch`: of a member in the same program
 * (`sealog`), or of a client (`sealog/client`). Proof: `test/layers/effect-cluster/`,
 * `test/examples/Programs.test.ts`.
 */

/** `MessageStorage`: messages to entities, and with them workflows, until they are answered. */
export * as SealogMessageStorage from "./layers/effect-cluster/SealogMessageStorage.ts"
/** The store of `PersistedQueue`. */
export * as SealogPersistedQueue from "./layers/effect-cluster/SealogPersistedQueue.ts"
/** `RunnerStorage`: who runs in the cluster, and which shards each of them has. */
export * as SealogRunnerStorage from "./layers/effect-cluster/SealogRunnerStorage.ts"
