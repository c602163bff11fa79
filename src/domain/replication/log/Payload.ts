/**
 * The state-machine command inside a proposal; its first byte is the opcode (SPEC §7).
 *
 * Shapes (numbers in parentheses are sizes in bytes):
 * - `0x00` one client request (see {@link Request})
 * - `0x01` a batch: `count(4)`, then `length(4) ‖ request` each; at least one
 * - `0x02`, `0x03` reserved
 * - `0x04`, `0x05` the commands of `encryption/Command`
 * - `0x06` client sessions, with a sub-tag:
 * - `0x06 0x01` opens a session: `sessionId(16)`
 * - `0x06 0x02` expires sessions: `count(4)`, then `sessionId(16) ‖ lastIndex(8)` for each session
 * - `0x07` the cluster's level: `level/Level`
 * - `0x08` client access: `grants/AccessCommand`
 * - `0x09` the rewrite: `encryption/RewriteCommand`
 * - `0x0a` the history kept for watchers: `watch/HistoryCommand`
 * - `0x0b` leases: `lease/LeaseCommand`
 * - `0x0c` the creation dates of data keys: `encryption/KeyDates`
 * - `0x0d` the purge: `log/PurgeCommand`
 * - `0x0e` the store's revision: `kv/RevisionCommand`
 * - `0x0f` the deletion of expired keys: `expiry/ExpireCommand`
 * - `0x10` the progress of a full rotation: `encryption/FullRotation`
 *
 * An unknown opcode or sub-tag means that a newer release wrote the payload, so decoding fails with
 * `UnknownOpcode` instead of `Malformed`. Both errors stop the node from applying entries (SPEC §11).
 *
 * The body of an entry may be sealed (encrypted), and a sealed body must never be decoded as a payload. The
 * only way to recognize a sealed body is to compare the entry's index with the cutover index.
 * Proof: `Payload.test.ts`.
 */

import * as Result from "effect/Result"
import { ByteReader, type Decoded } from "../../base/bytes/ByteReader.ts"
import { ByteWriter } from "../../base/bytes/ByteWriter.ts"
import * as CommandBody from "../../base/bytes/CommandBody.ts"
import type { Malformed } from "../../base/bytes/Errors.ts"
import { UnknownOpcode } from "../../base/bytes/Errors.ts"
import * as Command from "../../encryption/Command.ts"
import * as FullRotation from "../../encryption/FullRotation.ts"
import * as KeyDates from "../../encryption/KeyDates.ts"
import * as RewriteCommand from "../../encryption/RewriteCommand.ts"
import type { LogIndex } from "../../Ids.ts"
import { invariant } from "../../Invariant.ts"
import type { AccessCommand } from "../../membership/grants/Access.ts"
import * as AccessCommands from "../../membership/grants/AccessCommand.ts"
import * as Level from "../../membership/level/Level.ts"
import * as ExpireCommand from "../../store/expiry/ExpireCommand.ts"
import * as RevisionCommand from "../../store/kv/RevisionCommand.ts"
import * as LeaseCommand from "../../store/lease/LeaseCommand.ts"
import * as HistoryCommand from "../../store/watch/HistoryCommand.ts"
import * as PurgeCommand from "./PurgeCommand.ts"
import * as Request from "./Request.ts"

/** A list of requests from clients to the state machine. The list may hold just one request. */
export interface Requests {
  readonly _tag: "Requests"
  readonly requests: ReadonlyArray<Request.Request>
}

/** Opens a session, so that a client's repeated writes are applied only once. */
export interface OpenSession {
  readonly _tag: "OpenSession"
  readonly sessionId: Request.SessionId
}

/**
 * A session that the leader found idle. `lastIndex` is the log index of the session's last use, as the leader
 * saw it.
 */
export interface IdleSession {
  readonly sessionId: Request.SessionId
  readonly lastIndex: LogIndex
}

/**
 * Ends sessions that have been idle for too long. The `lastIndex` of each listed session is the last use that
 * the leader saw. A session that was used again after that index does not end.
 */
export interface ExpireSessions {
  readonly _tag: "ExpireSessions"
  readonly sessions: ReadonlyArray<IdleSession>
}

/** Any payload, distinguished by `_tag`. Each encryption command has its own tag. */
export type Payload =
  | Requests
  | Command.Command
  | OpenSession
  | ExpireSessions
  | Level.RaiseLevel
  | RevisionCommand.RaiseRevision
  | AccessCommand
  | RewriteCommand.RewriteCommand
  | PurgeCommand.PurgeCommand
  | HistoryCommand.KeepHistory
  | LeaseCommand.LeaseCommand
  | KeyDates.DateKeys
  | FullRotation.Command
  | ExpireCommand.Expire

const opcodes = { request: 0x00, batch: 0x01, session: 0x06 } as const
/**
 * The opcodes of the encryption and level commands. The audit uses this list to recognize log entries that
 * hold no user data.
 */
export const clusterOpcodes: ReadonlyArray<number> = [
  Level.opcode,
  ...Object.values(Command.opcodes)
]
const subTags = { open: 1, expire: 2 } as const
const idleSessionBytes = 24

/** Encodes a payload with one allocation. An out-of-range field is a bug in the caller. */
export function encode(payload: Payload): Buffer {
  switch (payload._tag) {
    case "Requests":
      return encodeRequests(payload.requests)
    case "OpenSession":
      return ByteWriter.allocate(18)
        .u8(opcodes.session)
        .u8(subTags.open)
        .hex128(payload.sessionId)
        .done()
    case "ExpireSessions": {
      const { sessions } = payload
      const writer = ByteWriter.allocate(6 + idleSessionBytes * sessions.length)
      writer.u8(opcodes.session).u8(subTags.expire).u32(sessions.length)
      for (const { lastIndex, sessionId } of sessions) writer.hex128(sessionId).u64(lastIndex)
      return writer.done()
    }
    case "RaiseLevel":
      return Level.encode(payload)
    case "RaiseRevision":
      return RevisionCommand.encode(payload)
    case "GrantAccess":
    case "ChangeAccess":
    case "RevokeAccess":
    case "OpenAccess":
    case "RenewClusterKey":
    case "ClusterKeySeen":
      return AccessCommands.encode(payload)
    case "BeginReseal":
    case "Reseal":
    case "ResealAll":
      return RewriteCommand.encode(payload)
    case "BeginPurge":
    case "PurgeResults":
    case "PurgeHistory":
    case "FinishPurge":
      return PurgeCommand.encode(payload)
    case "KeepHistory":
      return HistoryCommand.encode(payload)
    case "GrantLease":
    case "EndLeases":
    case "RecordLeaseTimes":
      return LeaseCommand.encode(payload)
    case "Expire":
      return ExpireCommand.encode(payload)
    case "BeginRotation":
    case "FinishRotation":
      return FullRotation.encodeCommand(payload)
    case "DateKeys":
      return KeyDates.encodeCommand(payload)
    default:
      return Command.encode(payload)
  }
}

/** Encodes one or more requests with one allocation. A batch of one is written as a single request. */
export function encodeRequests(requests: ReadonlyArray<Request.Request>): Buffer {
  const first = requests[0]
  invariant(first !== undefined, "a payload of requests has at least one request")
  if (requests.length === 1) {
    const writer = ByteWriter.allocate(1 + Request.bytesOf(first)).u8(opcodes.request)
    Request.write(writer, first)
    return writer.done()
  }
  let size = 5
  for (const request of requests) size += 4 + Request.bytesOf(request)
  const writer = ByteWriter.allocate(size).u8(opcodes.batch).u32(requests.length)
  for (const request of requests) {
    writer.u32(Request.bytesOf(request))
    Request.write(writer, request)
  }
  return writer.done()
}

/** Decodes a payload. The content of each request and each wrapped DEK shares memory with `body`. */
export function decode(body: Uint8Array): Result.Result<Payload, Malformed | UnknownOpcode> {
  switch (body[0]) {
    case opcodes.request:
      return decodeRequest(body)
    case opcodes.batch:
      return decodeBatch(body)
    case opcodes.session:
      return decodeSession(body)
    case Level.opcode:
      // If this release does not know the requested level, a later release wrote the command.
      return body[2] !== undefined && body[2] > Level.newest
        ? Result.fail(new UnknownOpcode({ opcode: Level.opcode, subTag: body[2] }))
        : Level.decode(body)
    case RevisionCommand.opcode:
      return RevisionCommand.decode(body)
    case AccessCommands.opcode:
      return body[1] === undefined || AccessCommands.isKnown(body[1])
        ? AccessCommands.decode(body)
        : Result.fail(new UnknownOpcode({ opcode: AccessCommands.opcode, subTag: body[1] }))
    case RewriteCommand.opcode:
      return RewriteCommand.decode(body)
    case PurgeCommand.opcode:
      return PurgeCommand.decode(body)
    case HistoryCommand.opcode:
      return HistoryCommand.decode(body)
    case LeaseCommand.opcode:
      return LeaseCommand.decode(body)
    case ExpireCommand.opcode:
      return ExpireCommand.decode(body)
    case FullRotation.opcode:
      return FullRotation.decodeCommand(body)
    case KeyDates.opcode:
      return KeyDates.decodeCommand(body)
    default:
      return Command.decode(body)
  }
}

function decodeRequest(body: Uint8Array): Decoded<Payload> {
  const reader = new ByteReader("request", body)
  reader.u8()
  return reader.end({ _tag: "Requests", requests: [Request.read(reader, reader.remaining)] })
}

function decodeBatch(body: Uint8Array): Decoded<Payload> {
  const reader = new ByteReader("batch of requests", body)
  reader.u8()
  const count = reader.count("u32", 4 + Request.bytesMin)
  if (count === 0) reader.refuse("outOfRange")
  const requests: Array<Request.Request> = []
  for (let position = 0; position < count && !reader.isRefused; position++) {
    const size = reader.within("u32", Request.bytesMin, reader.remaining)
    requests.push(Request.read(reader, size))
  }
  return reader.end({ _tag: "Requests", requests })
}

function decodeSession(body: Uint8Array): CommandBody.Decoded<Payload> {
  const format = { name: "client session", opcode: opcodes.session, subTags }
  return CommandBody.decode(format, body, (reader, subTag) => {
    switch (subTag) {
      case subTags.open:
        return { _tag: "OpenSession", sessionId: readSessionId(reader) }
      default: {
        const count = reader.count("u32", idleSessionBytes)
        const sessions: Array<IdleSession> = []
        for (let position = 0; position < count; position++) {
          const sessionId = readSessionId(reader)
          sessions.push({ sessionId, lastIndex: reader.u64() as LogIndex })
        }
        return { _tag: "ExpireSessions", sessions }
      }
    }
  })
}

const readSessionId = (reader: ByteReader): Request.SessionId =>
  reader.hex128() as Request.SessionId
