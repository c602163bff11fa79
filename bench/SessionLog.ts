/** Fills a node's log with session writes that are committed but not yet applied. */
import * as Effect from "effect/Effect"
import type { LogIndex, ProposalId } from "../src/domain/Ids.ts"
import * as KvCommand from "../src/domain/kv/Command.ts"
import * as Payload from "../src/domain/log/Payload.ts"
import * as ProposalEnvelope from "../src/domain/log/ProposalEnvelope.ts"
import type { SessionId } from "../src/domain/log/Request.ts"
import type { Entry } from "../src/domain/raft/Entry.ts"
import * as Node from "../src/layers/node/Node.ts"
import { RaftLogStore } from "../src/services/storage/RaftLogStore.ts"

export const sessionOf = (number: number): SessionId =>
  number.toString(16).padStart(32, "0") as SessionId

const key = (number: number) => {
  const bytes = Buffer.alloc(16)
  bytes.writeUInt32BE(number)
  return bytes
}
const value = Buffer.alloc(100, 0x5a)

const writeOf = (sessionId: SessionId, sequence: number) => ({
  session: { sessionId, sequence },
  content: KvCommand.encode({ _tag: "Put", key: key(sequence % 1_000), value })
})

/** Opens the sessions, which then take turns writing. Each write is a separate entry. */
export function writesInTurn(sessions: ReadonlyArray<SessionId>, entryCount: number) {
  const opens = sessions.map((sessionId): Payload.Payload => ({ _tag: "OpenSession", sessionId }))
  const writes = Array.from({ length: entryCount }, (_, at): Payload.Payload => {
    const sequence = 1 + Math.floor(at / sessions.length)
    return { _tag: "Requests", requests: [writeOf(sessions[at % sessions.length]!, sequence)] }
  })
  return [...opens, ...writes]
}

/** Opens each session, and puts its `writeCount` writes into a single entry. */
export const writesAtOnce = (sessions: ReadonlyArray<SessionId>, writeCount: number) =>
  sessions.flatMap((sessionId): ReadonlyArray<Payload.Payload> => {
    const requests = Array.from({ length: writeCount }, (_, at) => writeOf(sessionId, at + 1))
    return [
      { _tag: "OpenSession", sessionId },
      { _tag: "Requests", requests }
    ]
  })

const entriesPerCommit = 2_000

/** Appends an entry for each payload and marks them all as committed. Returns the last index. */
export const append = (directory: string, payloads: ReadonlyArray<Payload.Payload>) =>
  Effect.gen(function* () {
    const { hardState, persist, reader } = yield* RaftLogStore
    const { term, vote } = hardState()
    const first = reader.lastIndex() + 1
    const entries = payloads.map((payload, at): Entry => {
      const body = Payload.encode(payload)
      const data = ProposalEnvelope.encode({ proposalId: BigInt(at) as ProposalId, body })
      return { term, index: (first + at) as LogIndex, kind: "normal", data }
    })
    for (let from = 0; from < entries.length; from += entriesPerCommit) {
      const next = entries.slice(from, from + entriesPerCommit)
      yield* persist({ entries: next, hardState: { term, vote, commit: next.at(-1)!.index } })
    }
    return reader.lastIndex()
  }).pipe(Effect.provide(Node.isolated(Node.storesOffline({ directory }))))
