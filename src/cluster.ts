/**
 * The entry point for running an Effect cluster on Sealog. The layers exported here persist that cluster's
 * runners, messages, workflows and queues, so you need no separate database.
 *
 * Each layer requires `KvStore`. The runner storage also requires `Leases`, and the queue store requires
 * `Leases` and `Watch`. Provide these services from an embedded member (`sealog`) or from a client
 * (`sealog/client`). Proof: `test/layers/library/effect-cluster/`, `test/examples/Programs.test.ts`.
 */

/** `MessageStorage`: stores the messages sent to entities and workflows, and the replies. */
export * as SealogMessageStorage from "./layers/library/effect-cluster/SealogMessageStorage.ts"
/** Stores the items of Effect's `PersistedQueue`. */
export * as SealogPersistedQueue from "./layers/library/effect-cluster/SealogPersistedQueue.ts"
/** `RunnerStorage`: records the runners of the cluster, and the shards that each runner holds. */
export * as SealogRunnerStorage from "./layers/library/effect-cluster/SealogRunnerStorage.ts"
