/**
 * Snapshots of `SharedLogSql`, and what is trimmed behind them (SPEC §25).
 *
 * A snapshot comes in pieces under an id of its own, and counts with one statement once all are there. Pieces
 * that never came to count are removed by the next one.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Semaphore from "effect/Semaphore"
import * as Stream from "effect/Stream"
import { SharedLogTrimmed } from "../../domain/database-log/Errors.ts"
import { kibibyte } from "../../domain/Limits.ts"
import type * as Position from "../../domain/raft/Position.ts"
import type { Lead, SharedLog, Snapshot } from "../../services/database-log/SharedLog.ts"
import type { Ask } from "./Asking.ts"
import * as Rows from "./Rows.ts"
import * as Rules from "./Rules.ts"
import { entriesAtOnce, type Statements } from "./Statements.ts"

type Log = SharedLog["Service"]

const pieceBytes = 256 * kibibyte

export const make = Effect.fnUntraced(function* (
  log: string,
  ask: Ask,
  statements: Statements
): Effect.fn.Return<Pick<Log, "saveSnapshot" | "snapshot" | "trim">> {
  const alone = yield* Semaphore.make(1)
  let saves = 0

  /** What there is, if that one leads still and the entry that it has seen is there. */
  const leading = Effect.fnUntraced(function* (lead: Lead, seen?: Position.Position) {
    const [row] = yield* ask("confirm the lead", statements.confirm, [log, seen?.index ?? 0])
    const stored = Rows.storedOf(row)
    const { last } = stored.head
    const found = seen === undefined ? { head: stored.head, termThere: last.term } : stored
    const refusal = Rules.refusalToLeader(log, found, { lead, seen: seen ?? last })
    return refusal === undefined ? stored : yield* refusal
  })

  const removePieces = (lead: Lead) =>
    Effect.repeat(
      ask("remove old pieces of a snapshot", statements.removePieces, [
        log,
        lead.term,
        lead.leader
      ]),
      { while: (removed) => removed.length > 0 }
    )

  const savePieces = Effect.fnUntraced(function* <E>(
    lead: Lead,
    id: string,
    { at, bytes }: Snapshot<E>
  ) {
    let count = 0
    yield* Stream.runForEach(inPieces(bytes), (piece) =>
      Effect.gen(function* () {
        const parameters = [log, lead.term, lead.leader, id, count, piece]
        const saved = yield* ask("save a piece of a snapshot", statements.savePiece, parameters)
        if (saved.length === 0) yield* leading(lead, at)
        count += 1
      })
    )
    return count
  })

  const saveSnapshot: Log["saveSnapshot"] = (lead, snapshot) =>
    Effect.gen(function* () {
      const { at } = snapshot
      const before = yield* leading(lead, at)
      if (before.snapshot !== undefined && before.snapshot.at.index >= at.index) return
      yield* removePieces(lead)
      // Never the same again: a piece of a save that has failed may still be on its way.
      const id = `${lead.leader}/${at.index}/${saves++}`
      const count = yield* savePieces(lead, id, snapshot)
      const parameters = [log, lead.term, lead.leader, id, at.term, at.index, count]
      const counts = yield* ask("finish a snapshot", statements.countSnapshot, parameters)
      if (counts.length === 0) {
        const { head, snapshot: newest } = yield* leading(lead, at)
        // The leader is alone, so nobody but the database can have taken pieces away.
        if (newest?.id !== id) return yield* Rules.rolledBack(log, head, at)
      }
      yield* removePieces(lead)
    }).pipe(alone.withPermits(1))

  const trim: Log["trim"] = (lead, through) =>
    Effect.gen(function* () {
      for (;;) {
        const { head, snapshot } = yield* leading(lead)
        const from = head.trimmed.index
        const until = Math.min(through, snapshot?.at.index ?? 0, from + entriesAtOnce)
        if (until <= from) return
        yield* ask("trim", statements.trim, [log, lead.term, lead.leader, until])
      }
    })

  return { saveSnapshot, snapshot: makeSnapshot(log, ask, statements), trim }
})

const makeSnapshot = (log: string, ask: Ask, statements: Statements): Log["snapshot"] => {
  const stored = Effect.map(ask("read the head", statements.head, [log]), ([row]) =>
    Rows.storedOf(row)
  )
  const pieceOf = ({ at, id }: Rows.StoredSnapshot, number: number) =>
    Effect.gen(function* () {
      const [row] = yield* ask("read a snapshot", statements.readPiece, [log, id, number])
      if (row !== undefined) return Rows.bytesOf(row.body)
      const trimmed = (yield* stored).snapshot?.at ?? Rules.newHead.trimmed
      return yield* new SharedLogTrimmed({ log, after: at, trimmed })
    })
  return Effect.map(stored, ({ snapshot }) =>
    snapshot === undefined
      ? undefined
      : {
          at: snapshot.at,
          bytes: Stream.paginate(0, (number) =>
            number === snapshot.pieces
              ? Effect.succeed([[], Option.none<number>()] as const)
              : Effect.map(
                  pieceOf(snapshot, number),
                  (piece) => [[piece], Option.some(number + 1)] as const
                )
          )
        }
  )
}

/** The same bytes, cut anew. */
const inPieces = <E>(bytes: Stream.Stream<Uint8Array, E>): Stream.Stream<Uint8Array, E> =>
  Stream.suspend(() => {
    let waiting: Array<Uint8Array> = []
    let size = 0
    const take = (chunk: Uint8Array): ReadonlyArray<Uint8Array> => {
      waiting.push(chunk)
      size += chunk.length
      if (size < pieceBytes) return []
      const all = Buffer.concat(waiting)
      const whole = size - (size % pieceBytes)
      const rest = Buffer.from(all.subarray(whole))
      waiting = [rest]
      size = rest.length
      return Array.from({ length: whole / pieceBytes }, (_, nth) =>
        all.subarray(nth * pieceBytes, (nth + 1) * pieceBytes)
      )
    }
    const last = Stream.suspend(() =>
      size === 0 ? Stream.empty : Stream.make(Buffer.concat(waiting))
    )
    return Stream.concat(
      Stream.flatMap(bytes, (chunk) => Stream.fromIterable(take(chunk))),
      last
    )
  })
