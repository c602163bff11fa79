/**
 * The data directory of an instance with `--database`. Its cache can be the only copy of writes that the
 * database has lost, so the instance first learns how far the cache reaches (SPEC §25).
 *
 * Proof: `test/e2e/DatabaseTroubles.test.ts`, `test/e2e/DatabaseService.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import type { ClusterId } from "../../../domain/Ids.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import * as LocalRecord from "../../../domain/replication/log/LocalRecord.ts"
import type { Position } from "../../../domain/replication/raft/Position.ts"
import type { SharedLog } from "../../../services/replication/SharedLog.ts"
import { RaftLogStore } from "../../../services/storage/RaftLogStore.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import * as Node from "../../node/Node.ts"
import type * as Standby from "../../replication/postgres/Standby.ts"
import * as DatabaseCache from "../../storage/DatabaseCache.ts"
import * as DataDirectoryLock from "../../storage/DataDirectoryLock.ts"
import * as FreeSpaceStatfs from "../../storage/FreeSpaceStatfs.ts"
import { DatabaseRefused } from "../Failure.ts"
import * as CacheProbe from "./CacheProbe.ts"
import { hasData } from "./UnknownSettings.ts"

export interface Cached {
  readonly path: string
  readonly clusterId: ClusterId
  readonly last: Position
}

export interface Found {
  /** Absent if the cache has applied no entry. */
  readonly cached?: Cached
  /** Set if the previous holder has died. The node may open the cache only after this fiber has ended. */
  readonly probe?: Fiber.Fiber<void> | undefined
}

/** Returns the cache's folder, if the cache holds a state. */
export function filledIn(directory: string | undefined): string | undefined {
  const path = directory && DatabaseCache.pathIn(directory)
  return hasData(path) ? path : undefined
}

/** Locks the directory until the scope closes. */
export const open: (directory: string) => Effect.Effect<Found, Error, Scope.Scope> =
  Effect.fnUntraced(function* (directory) {
    yield* Layer.build(DataDirectoryLock.layer({ directory }))
    if (hasData(directory)) {
      const message = `${directory} has a log of its own. Move that log with \`sealog log move\`, if you have not yet. With --database, use an empty directory, or none`
      return yield* new DatabaseRefused({ message })
    }
    yield* DatabaseCache.prepare(directory)
    const path = filledIn(directory)
    if (path === undefined) return {}
    return yield* Effect.mapError(
      read(path),
      ({ message }) =>
        new DatabaseRefused({
          message: `cannot read the cache ${path}: ${message}. Move it aside, and start again. Once you have checked that the service has your latest writes, you can delete this folder`
        })
    )
  })

const read = Effect.fnUntraced(function* (
  path: string
): Effect.fn.Return<Found, Error, Scope.Scope> {
  const death = CacheProbe.deathIn(path)
  if (death === "opening") yield* CacheProbe.requireReadable(path)
  const { generation, head } = yield* Effect.gen(function* () {
    const head = ReplicatedState.loadHead((yield* StateStore).durable, Node.groupId)
    const { generation } = (yield* RaftLogStore).snapshotPointer()
    return { generation, head: yield* Effect.fromResult(head) }
  }).pipe(Effect.provide(Node.storesOffline({ directory: path })))
  const probe = death === "node" ? yield* CacheProbe.start(path, generation) : undefined
  if (head === undefined || head.applied.index === 0) return { probe }
  const { index, term } = head.applied
  return { probe, cached: { path, clusterId: head.sidecar.clusterId, last: { term, index } } }
})

/** Refuses the cache of another log, which would otherwise look like a loss of writes. */
export const requireOf = (
  log: SharedLog["Service"],
  { clusterId, path }: Cached
): Effect.Effect<void, Error> =>
  Effect.flatMap(log.records, (records) => {
    const stored = records.get("local")
    const record = stored && Result.getOrUndefined(LocalRecord.decode(Node.groupId, stored))
    if (record?.admitted?.clusterId === clusterId) return Effect.void
    const finding =
      record === undefined
        ? `the database has no log ${log.name}, but ${path} is the cache of one`
        : `${path} is not a cache of the log ${log.name}`
    const message = `${finding}. Check --database and --database-log. If they are right, use an empty directory; keep this one if its log is lost`
    return Effect.fail(new DatabaseRefused({ message }))
  })

export const of = (directory: string, { cached, probe }: Found): Standby.Cache<Error> => ({
  last: cached?.last,
  empty: Effect.andThen(probe ? Fiber.interrupt(probe) : Effect.void, empty(directory)),
  freeBytes: FreeSpaceStatfs.reader(directory)
})

/** No audit sees a standby, so it keeps no state that could be plaintext, or open with a removed KEK. */
const empty: (directory: string) => Effect.Effect<void, Error> = Effect.fnUntraced(
  function* (directory) {
    const path = filledIn(directory)
    if (path === undefined) return
    yield* DatabaseCache.empty(directory)
    yield* Effect.logInfo(`emptied ${path}, because a standby keeps no state`)
  }
)
