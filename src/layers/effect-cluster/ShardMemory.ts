/**
 * What a runner of an Effect cluster has said of its shards, and when it was seen to have them.
 *
 * Mutable: of one runner. Times are counted from before the cluster was asked. Proof:
 * `test/layers/effect-cluster/SealogRunnerStorage.test.ts`.
 */
export class ShardMemory {
  private readonly seenAt = new Map<string, number>()
  /** Also of those that it has tried to lock, and does not know whether it has. */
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

  /** It is to be free, and may not be yet. */
  givesUp(shardId: string): void {
    this.seenAt.delete(shardId)
  }

  released(shardId: string): void {
    this.namedAt.delete(shardId)
    this.pendingReleases.delete(shardId)
  }

  /** Its lease has ended. */
  lost(): void {
    this.seenAt.clear()
  }
}
