/**
 * Saves and reads the snapshots of `SharedLogSql`, and trims the entries that a snapshot covers (SPEC §25).
 *
 * A snapshot is written in pieces under its own id. When all pieces are stored, one statement makes the new
 * snapshot current. If a save is interrupted, the next save removes the leftover pieces.
 * Proof: `test/contracts/SharedLogSnapshots.ts`, `test/layers/replication/postgres/LateStatements.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Semaphore from "effect/Semaphore"
import * as Stream from "effect/Stream"
import { ByteQueue } from "../../../domain/base/bytes/ByteQueue.ts"
import { kibibyte } from "../../../domain/Limits.ts"
import { SharedLogTrimmed } from "../../../domain/replication/postgres/Errors.ts"
import type * as Position from "../../../domain/replication/raft/Position.ts"
import type { Lead, SharedLog, Snapshot } from "../../../services/replication/SharedLog.ts"
import * as Rows from "./Rows.ts"
import * as Rules from "./Rules.ts"
import type { Ask } from "./StatementRunner.ts"
import { entriesAtOnce, type Statements } from "./Statements.ts"

type Log = SharedLog["Service"]

const pieceBytes = 256 * kibibyte

export const make = Effect.fnUntraced(function* (
  log: string,
  ask: Ask,
  statements: Statements
): Effect.fn.Return<Pick<Log, "leftoverPieces" | "saveSnapshot" | "snapshot" | "trim">> {
  const oneAtATime = yield* Semaphore.make(1)
  let saveCount = 0
  /** The parameters of a `countSnapshot` that has no answer yet, and so may still take effect. */
  let unanswered: ReadonlyArray<unknown> | undefined

  /**
   * Sends that statement, if there is one, and returns its rows. Until the database has answered, the pieces
   * of its snapshot must stay, and no other save may begin.
   */
  const finishSave = Effect.gen(function* () {
    if (unanswered === undefined) return []
    const rows = yield* ask("finish a snapshot", statements.countSnapshot, unanswered)
    unanswered = undefined
    return rows
  })

  const confirmLead = makeConfirmLead(log, ask, statements)

  const leftovers = ask("find old pieces", statements.leftovers, [log])

  const removePieces = Effect.fnUntraced(function* (lead: Lead) {
    const ids = (yield* leftovers).map(({ snapshot }) => String(snapshot))
    if (ids.length === 0) return
    const parameters = [log, lead.term, lead.leader, ids]
    const remove = ask("remove old pieces of a snapshot", statements.removePieces, parameters)
    yield* Effect.repeat(remove, { while: (rows) => rows.length > 0 })
  })

  const savePieces = Effect.fnUntraced(function* <E>(
    lead: Lead,
    id: string,
    { at, bytes }: Snapshot<E>
  ) {
    let count = 0
    yield* Stream.runForEach(inPieces(bytes), (piece) =>
      Effect.gen(function* () {
        const parameters = [log, lead.term, lead.leader, id, count, piece, at.index]
        const rows = yield* ask("save a piece of a snapshot", statements.savePiece, parameters)
        if (rows.length === 0) yield* confirmLead(lead, at)
        count += 1
      })
    )
    return count
  })

  const saveSnapshot: Log["saveSnapshot"] = (lead, snapshot) =>
    Effect.gen(function* () {
      const { at } = snapshot
      yield* finishSave
      const storedLog = yield* confirmLead(lead, at)
      // Remove old pieces even if the snapshot is stored, because an earlier attempt may have left them.
      yield* removePieces(lead)
      if (storedLog.snapshot !== undefined && storedLog.snapshot.at.index >= at.index) return
      // Use a new id for each save. A delayed piece from a failed save could otherwise end up in this
      // snapshot.
      const id = `${lead.leader}/${at.index}/${saveCount++}`
      const count = yield* savePieces(lead, id, snapshot)
      unanswered = [log, lead.term, lead.leader, id, at.term, at.index, count]
      const rows = yield* finishSave
      if (rows.length === 0) {
        const { head, snapshot: newest } = yield* confirmLead(lead, at)
        // The statement changed nothing, although this process is still the leader. Unless the new snapshot
        // is already current, some of its pieces are missing. Only the leader removes pieces, so the database
        // must have lost them.
        if (newest?.id !== id) return yield* Rules.rolledBack(log, head, at)
      }
      yield* removePieces(lead)
    }).pipe(oneAtATime.withPermits(1))

  const trim: Log["trim"] = (lead, through) =>
    Effect.gen(function* () {
      for (;;) {
        const { head, snapshot } = yield* confirmLead(lead)
        const from = head.trimmed.index
        const until = Math.min(through, snapshot?.at.index ?? 0, from + entriesAtOnce)
        if (until <= from) return
        yield* ask("delete old entries", statements.trim, [log, lead.term, lead.leader, until])
      }
    })

  // The pieces of a save in progress are not leftovers.
  const leftoverPieces: Log["leftoverPieces"] = {
    count: leftovers.pipe(
      Effect.map((rows) => rows.reduce((sum, { count }) => sum + Number(count), 0)),
      oneAtATime.withPermits(1)
    ),
    remove: (lead) => oneAtATime.withPermit(Effect.andThen(finishSave, removePieces(lead)))
  }

  return { leftoverPieces, saveSnapshot, snapshot: makeSnapshot(log, ask, statements), trim }
})

/**
 * Checks that the caller is still the leader. If the position `seen` is passed, also checks that the
 * database has not lost the entry at that position. Returns the log's row.
 */
export const makeConfirmLead = (log: string, ask: Ask, statements: Statements) =>
  Effect.fnUntraced(function* (lead: Lead, seen?: Position.Position) {
    const [row] = yield* ask("confirm leadership", statements.confirm, [log, seen?.index ?? 0])
    const storedLog = Rows.storedOf(row)
    const { last } = storedLog.head
    const view = seen === undefined ? { head: storedLog.head, termThere: last.term } : storedLog
    const refusal = Rules.refusalToLeader(log, view, { lead, seen: seen ?? last })
    return refusal === undefined ? storedLog : yield* refusal
  })

const makeSnapshot = (log: string, ask: Ask, statements: Statements): Log["snapshot"] => {
  const readStoredLog = Effect.map(ask("read the head", statements.head, [log]), ([row]) =>
    Rows.storedOf(row)
  )
  const pieceOf = ({ at, id }: Rows.StoredSnapshot, number: number) =>
    Effect.gen(function* () {
      const [row] = yield* ask("read a snapshot", statements.readPiece, [log, id, number])
      if (row !== undefined) return Rows.bytesOf(row.body)
      const trimmed = (yield* readStoredLog).snapshot?.at ?? Rules.newHead.trimmed
      return yield* new SharedLogTrimmed({ log, after: at, trimmed })
    })
  return Effect.map(readStoredLog, ({ snapshot }) =>
    snapshot === undefined
      ? undefined
      : {
          at: snapshot.at,
          size: snapshot.pieces * pieceBytes,
          bytes: Stream.mapEffect(Stream.range(0, snapshot.pieces - 1), (number) =>
            pieceOf(snapshot, number)
          )
        }
  )
}

/** Rechunks the stream into pieces of `pieceBytes`. */
const inPieces = <E>(bytes: Stream.Stream<Uint8Array, E>): Stream.Stream<Uint8Array, E> =>
  Stream.suspend(() => {
    const waiting = new ByteQueue()
    const take = (chunk: Uint8Array): ReadonlyArray<Uint8Array> => {
      waiting.push(chunk)
      const length = Math.floor(waiting.length / pieceBytes)
      return Array.from({ length }, () => waiting.take(pieceBytes))
    }
    const last = Stream.suspend(() =>
      waiting.length === 0 ? Stream.empty : Stream.make(waiting.take(waiting.length))
    )
    return Stream.concat(
      Stream.flatMap(bytes, (chunk) => Stream.fromIterable(take(chunk))),
      last
    )
  })
