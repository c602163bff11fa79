/**
 * Checks a stopped node's log against the cutover marker. Entries below the marker must be plaintext, and
 * entries above it sealed (SPEC §19: I7, I8), even those written before the operator got an answer.
 *
 * This check classifies each body by its bytes, whereas a node decides only by the index. A log counts as
 * checked only if it has entries on both sides of the marker. Proof: `test/processes/LogSides.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Command from "../../src/domain/encryption/Command.ts"
import * as Envelope from "../../src/domain/encryption/Envelope.ts"
import type { LogIndex } from "../../src/domain/Ids.ts"
import * as Limits from "../../src/domain/Limits.ts"
import * as Payload from "../../src/domain/replication/log/Payload.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import type { Entry } from "../../src/domain/replication/raft/Entry.ts"
import * as Position from "../../src/domain/replication/raft/Position.ts"
import * as StoppedNode from "../../src/layers/node/StoppedNode.ts"
import { RaftLogStore } from "../../src/services/storage/RaftLogStore.ts"

/** The index of the cutover marker, and the key that seals the entries above it. */
export interface Marker {
  readonly cutoverIndex: number
  readonly raftKeyId: number
}

/** The result for one node's log. */
export interface Sides {
  readonly nodeName: string
  readonly hasMarker: boolean
  /** The number of normal entries below and above the marker, regardless of their bodies. */
  readonly below: number
  readonly above: number
  /** One phrase for each entry whose body does not match its side of the marker. */
  readonly misplaced: ReadonlyArray<string>
}

type Part = Pick<Entry, "data" | "index" | "kind">

const shownMax = 5

export function sidesOf(nodeName: string, entries: ReadonlyArray<Part>, marker: Marker): Sides {
  const { cutoverIndex } = marker
  const normal = entries.filter(({ kind }) => kind === "normal")
  const isMisplaced = (entry: Part) => bodyKind(entry, marker) !== expectedKind(entry, marker)
  return {
    nodeName,
    hasMarker: entries.some(({ index }) => index === cutoverIndex),
    below: normal.filter(({ index }) => index < cutoverIndex).length,
    above: normal.filter(({ index }) => index > cutoverIndex).length,
    misplaced: entries
      .filter(({ index, kind }) => kind === "normal" || index === cutoverIndex)
      .filter(isMisplaced)
      .map((entry) => `${entry.index} is ${bodyKind(entry, marker)}`)
  }
}

type BodyKind = "the marker" | "plain" | "sealed" | "neither plain nor sealed under the raft key"

const expectedKind = ({ index }: Part, { cutoverIndex }: Marker): BodyKind => {
  if (index === cutoverIndex) return "the marker"
  return index < cutoverIndex ? "plain" : "sealed"
}

/** A sealed body never decodes as a payload: it would read as an empty batch, which is invalid. */
function bodyKind({ data, index, kind }: Part, { cutoverIndex, raftKeyId }: Marker): BodyKind {
  const body = (kind === "normal" && ProposalEnvelope.bodyOf(data)) || new Uint8Array()
  if (Result.isSuccess(Payload.decode(body))) {
    return index === cutoverIndex && Command.isEnableRaftEnvelope(body) ? "the marker" : "plain"
  }
  const isSealed =
    body.length >= Envelope.overheadBytes &&
    body[0] === Envelope.version &&
    Envelope.keyIdOf(body) === raftKeyId
  return isSealed ? "sealed" : "neither plain nor sealed under the raft key"
}

/** Returns one sentence for each node that has misplaced entries. */
export const findings = (all: ReadonlyArray<Sides>): ReadonlyArray<string> =>
  all.flatMap(({ misplaced, nodeName }) =>
    misplaced.length === 0
      ? []
      : [
          `${misplaced.length} entries in the log of ${nodeName} are on the wrong side of the marker: ${misplaced.slice(0, shownMax).join(", ")}`
        ]
  )

/** Returns why the check is inconclusive, if no log has the marker with entries on both sides of it. */
export const undecided = (all: ReadonlyArray<Sides>): ReadonlyArray<string> =>
  all.some(({ above, below, hasMarker }) => hasMarker && above > 0 && below > 0)
    ? []
    : ["no node has the marker in its log any more, with entries on both sides of it"]

const pieceBytesMax = 4 * Limits.mebibyte

/** Reads and classifies the log of a stopped node. */
export const read = ({ directory, nodeName }: Named, marker: Marker) =>
  Effect.gen(function* () {
    const { reader } = yield* RaftLogStore
    const until = Position.after(reader.lastIndex())
    const entries: Array<Part> = []
    for (let from: LogIndex = reader.firstIndex(); from < until; ) {
      const piece = reader.entries(from, until, pieceBytesMax)
      entries.push(...piece)
      from = Position.plus(from, piece.length)
    }
    return sidesOf(nodeName, entries, marker)
  }).pipe(Effect.provide(StoppedNode.stores({ directory })), Effect.scoped)

interface Named {
  readonly directory: string
  readonly nodeName: string
}
