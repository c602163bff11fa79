/**
 * Records when a runner last named each shard in a call, and when the store last confirmed its lock.
 *
 * Each runner has one mutable instance. A confirmation carries the time at which the read was sent.
 * Proof: `test/layers/effect-cluster/SealogRunnerStorage.test.ts`.
 */
export class ShardMemory {
  private readonly seenAt = new Map<string, number>()
  /** Includes shards whose lock attempt has an unknown outcome. */
  private readonly namedAt = new Map<string, number>()
  /** Releases that were reported as done and that the store may still apply. */
  readonly pendingReleases = new Set<string>()

  seen(shardIds: ReadonlyArray<string>, atMillis: number): void {
    for (const shardId of shardIds) this.seenAt.set(shardId, atMillis)
  }

  wereSeenSince(shardIds: ReadonlyArray<string>, millis: number): boolean {
    return shardIds.every((shardId) => (this.seenAt.get(shardId) ?? -Infinity) > millis)
  }

  named(shardIds: ReadonlyArray<string>, atMillis: number): void {
    for (const shardId of shardIds) this.namedAt.set(shardId, atMillis)
  }

  notNamedSince(millis: number): ReadonlyArray<string> {
    return [...this.namedAt].flatMap(([shardId, at]) => (at <= millis ? [shardId] : []))
  }

  /** Call this when a release begins. The store may still hold the lock. */
  givesUp(shardId: string): void {
    this.seenAt.delete(shardId)
  }

  released(shardId: string): void {
    this.namedAt.delete(shardId)
    this.pendingReleases.delete(shardId)
  }

  /** Call this when one of the runner's leases has ended. */
  lost(): void {
    this.seenAt.clear()
  }
}
