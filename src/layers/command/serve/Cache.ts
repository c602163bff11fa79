/**
 * The data directory of an instance with `--database`. Its cache can be the only copy of writes that the
 * database has lost, so the instance first learns how far the cache reaches (SPEC §25).
 *
 * Proof: `test/e2e/DatabaseTroubles.test.ts`, `test/e2e/DatabaseService.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import type * as Scope from "effect/Scope"
import * as ReplicatedState from "../../../domain/apply/ReplicatedState.ts"
import type { ClusterId } from "../../../domain/Ids.ts"
import * as LocalRecord from "../../../domain/log/LocalRecord.ts"
import type { Position } from "../../../domain/raft/Position.ts"
import type { SharedLog } from "../../../services/database-log/SharedLog.ts"
import { StateStore } from "../../../services/storage/StateStore.ts"
import type * as Standby from "../../database-log/Standby.ts"
import * as Node from "../../node/Node.ts"
import * as DatabaseCache from "../../storage/DatabaseCache.ts"
import * as DataDirectoryLock from "../../storage/DataDirectoryLock.ts"
import * as FreeSpaceStatfs from "../../storage/FreeSpaceStatfs.ts"
import { DatabaseRefused } from "../Failure.ts"
import { hasData } from "./UnknownSettings.ts"

export interface Cached {
  readonly path: string
  readonly clusterId: ClusterId
  readonly last: Position
}

/** Returns the cache's folder, if the cache holds a state. */
export function filledIn(directory: string | undefined): string | undefined {
  const path = directory && DatabaseCache.pathIn(directory)
  return hasData(path) ? path : undefined
}

/** Locks the directory until the scope closes. Returns `undefined` if its cache has applied no entry. */
export const open: (directory: string) => Effect.Effect<Cached | undefined, Error, Scope.Scope> =
  Effect.fnUntraced(function* (directory) {
    yield* Layer.build(DataDirectoryLock.layer({ directory }))
    if (hasData(directory)) {
      const message = `${directory} has a log of its own. Move that log with \`sealog log move\`, if you have not yet. With --database, use an empty directory, or none`
      return yield* new DatabaseRefused({ message })
    }
    yield* DatabaseCache.prepare(directory)
    const path = filledIn(directory)
    if (path === undefined) return undefined
    const head = yield* StateStore.use(({ durable }) =>
      Effect.fromResult(ReplicatedState.loadHead(durable, Node.groupId))
    ).pipe(
      Effect.provide(Node.storesOffline({ directory: path })),
      Effect.mapError(
        ({ message }) =>
          new DatabaseRefused({
            message: `cannot read the cache ${path}: ${message}. Unless the database has lost writes, you can delete this folder`
          })
      )
    )
    if (head === undefined || head.applied.index === 0) return undefined
    const { index, term } = head.applied
    return { path, clusterId: head.sidecar.clusterId, last: { term, index } }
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

export const of = (directory: string, cached: Cached | undefined): Standby.Cache<Error> => ({
  last: cached?.last,
  empty: empty(directory),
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
