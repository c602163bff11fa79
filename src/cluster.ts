/**
 * The entry point for an Effect cluster: stores its runners, messages, workflows and queues in Sealog instead
 * of a separate database.
 *
 * Each layer requires `KvStore`, and two of them also require `Leases` or `Watch`. Provide these from an
 * embedded member (`sealog`) or from a client (`sealog/client`). Proof: `test/layers/effect-cluster/`,
 * `test/examples/Programs.test.ts`.
 */

/** `MessageStorage`: keeps messages to entities, including those of workflows, until they are answered. */
export * as SealogMessageStorage from "./layers/effect-cluster/SealogMessageStorage.ts"
/** The store of `PersistedQueue`. */
export * as SealogPersistedQueue from "./layers/effect-cluster/SealogPersistedQueue.ts"
/** `RunnerStorage`: records the runners of the cluster, and the shards that each runner holds. */
export * as SealogRunnerStorage from "./layers/effect-cluster/SealogRunnerStorage.ts"
