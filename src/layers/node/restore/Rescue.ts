/**
 * Makes the copy of a damaged data directory safe to open, for `recover --skip-damaged` (SPEC §26).
 *
 * Proof: `test/layers/node/restore/RescueBasics.test.ts`, `test/layers/node/restore/Rescue.test.ts`.
 */

import { existsSync, readdirSync, renameSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import type * as Scope from "effect/Scope"
import { RecordCorrupted } from "../../../domain/base/bytes/Errors.ts"
import { prefixOf } from "../../../domain/encryption/names/StoredRows.ts"
import type { LogIndex, StateGeneration } from "../../../domain/Ids.ts"
import * as ReplicatedState from "../../../domain/replication/apply/ReplicatedState.ts"
import { FileDamaged } from "../../../domain/replication/integrity/StateDamage.ts"
import * as Position from "../../../domain/replication/raft/Position.ts"
import * as ProgressMeter from "../../procedures/ProgressMeter.ts"
import * as LmdbEnvironment from "../../storage/LmdbEnvironment.ts"
import * as LmdbFile from "../../storage/LmdbFile.ts"
import * as LmdbHeader from "../../storage/LmdbHeader.ts"
import * as LmdbRemoval from "../../storage/LmdbRemoval.ts"
import * as RescuedRows from "../../storage/RescuedRows.ts"
import * as StateEnvironmentLmdb from "../../storage/StateEnvironmentLmdb.ts"
import * as Underway from "../../storage/Underway.ts"
import * as Node from "../Node.ts"

export interface Place {
  readonly directory: string
  readonly generation: StateGeneration
}

export interface Rescued {
  readonly appliedIndex: LogIndex
  readonly losses: ReadonlyArray<RescuedRows.Loss>
  /** Why the log must not be replayed: an entry could take a lost row for an absent one. */
  readonly obstacle: RecordCorrupted | undefined
}

type Failure = Effect.Error<ReturnType<typeof StateEnvironmentLmdb.open>>

const { groupId, mapSizeBytes } = Node

const pathOf = (place: Place): string => LmdbEnvironment.pathOf({ ...place, environment: "state" })

/** Chooses the state without the log. A generation is removed only after a higher one is complete. */
export function generationIn(directory: string): Effect.Effect<StateGeneration, FileDamaged> {
  const folder = join(directory, "state")
  const generations = (existsSync(folder) ? readdirSync(folder) : [])
    .filter((name) => /^\d+$/.test(name) && !Underway.has(join(folder, name), "staging"))
    // A crash during a removal can leave a directory without its file.
    .filter((name) => existsSync(LmdbFile.dataFileOf(join(folder, name))))
    .map(Number)
  return generations.length === 0
    ? Effect.fail(new FileDamaged("there is no complete state"))
    : Effect.succeed(Math.min(...generations) as StateGeneration)
}

/** Opens the state without its log. */
export const open = ({
  directory,
  generation
}: Place): Effect.Effect<StateEnvironmentLmdb.StateEnvironment, Failure, Scope.Scope> =>
  Effect.acquireRelease(
    StateEnvironmentLmdb.open({ directory, groupId, mapSizeBytes }, { generation, isMade: false }),
    ({ close }) => close
  )

/**
 * Replaces the state file with its reachable rows. LMDB keeps the previous commit too, so that commit is
 * tried if the newest has lost a root.
 */
export const state: (
  place: Place
) => Effect.Effect<Rescued, Failure | FileDamaged | ReplicatedState.LoadFailure> =
  Effect.fnUntraced(function* (place: Place) {
    const path = pathOf(place)
    const source = join(place.directory, "source.unfinished")
    const headers = LmdbHeader.soundOnesIn(LmdbFile.dataFileOf(path))
    if (headers.length === 0) return yield* Effect.fail(new FileDamaged("its file has no header"))
    renameSync(path, source)
    const tryHeader = (header: Buffer) =>
      Effect.flatMap(Effect.orDie(LmdbRemoval.remove(path)), () => {
        LmdbHeader.impose(LmdbFile.dataFileOf(source), header)
        return RescuedRows.copy(source, { ...place, groupId, mapSizeBytes, showRows })
      }).pipe(Effect.flatMap((losses) => Effect.exit(judge(place, losses))))
    let outcome = yield* tryHeader(headers[0]!)
    if (Exit.isFailure(outcome) && headers[1] !== undefined) outcome = yield* tryHeader(headers[1])
    yield* Effect.orDie(LmdbRemoval.remove(source))
    return yield* outcome
  })

const showRows = <E>(total: Effect.Effect<number, E>) =>
  ProgressMeter.count({ unit: "rows", totalIs: "at most" }, total)

/** Replaces the state with an empty one, into which a whole log can be replayed. */
export const emptyState = ({ directory, generation }: Place): Effect.Effect<Rescued, Failure> =>
  Effect.orDie(LmdbRemoval.remove(pathOf({ directory, generation }))).pipe(
    Effect.andThen(
      StateEnvironmentLmdb.openStaged({ directory, groupId, mapSizeBytes }, generation)
    ),
    Effect.flatMap(({ close }) => close),
    Effect.as({ appliedIndex: Position.noIndex, losses: [], obstacle: undefined })
  )

const judge = Effect.fnUntraced(function* (place: Place, all: Rescued["losses"]) {
  const { databases, file } = yield* open(place)
  const isSealed = file.head !== undefined
  const losses = all.filter(({ table }) => isSealed || table !== "names")
  const missing = (record: string) => new RecordCorrupted({ record, groupId, reason: "missing" })
  const rootless = losses.find(
    ({ table }) =>
      ["applied", "sidecar", "kv", "names"].includes(table) &&
      LmdbEnvironment.rowCountOf(databases[table]) === 0
  )
  if (rootless !== undefined) return yield* missing(rootless.table)
  const head = yield* Effect.fromResult(
    ReplicatedState.loadHead({ get: file.reader.get, range: () => [] }, groupId)
  )
  const allowsReplay = ({ isLocated, table }: RescuedRows.Loss): boolean =>
    table === "history" ||
    table === "meta" ||
    table === "sessions" ||
    (isSealed ? table === "names" || prefixOf(table) !== 0 : isLocated && file.hasChecksums)
  const unnoticed = losses.find((loss) => !allowsReplay(loss))
  const appliedIndex = head?.applied.index ?? Position.noIndex
  return { appliedIndex, losses, obstacle: unnoticed && missing(unnoticed.table) }
}, Effect.scoped)
