/**
 * The key layout and JSON records of an Effect cluster's messages in `KvStore`.
 *
 * Each request has a `Request` record, and its replies are stored separately. Until the final reply is
 * stored, the request also has a `Pending` record. Ids start with a timestamp, so keys sort by the requests'
 * creation time.
 * Proof: `test/layers/library/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type * as Envelope from "effect/cluster/Envelope"
import * as MachineId from "effect/cluster/MachineId"
import type * as Reply from "effect/cluster/Reply"
import * as ShardId from "effect/cluster/ShardId"
import * as Snowflake from "effect/cluster/Snowflake"
import { bytesOf, digestOf, textOf, timeText } from "./Records.ts"

/** A stored request. It never changes. */
export interface Request {
  readonly envelope: Envelope.PartialRequestEncoded
  readonly primaryKey: string | null
  readonly deliverAt: number | null
}

export type Control = Exclude<Envelope.Encoded, Envelope.PartialRequestEncoded>

/** Shard, type and id of an entity. */
export type AddressParts = readonly [shardId: string, entityType: string, entityId: string]

/** Marks a request as not yet answered. */
export interface Pending {
  readonly address: AddressParts
  /** The control messages for the request: interrupts, and acknowledgements of chunks. */
  readonly controls: ReadonlyArray<Control>
}

export type Exit = Reply.WithExitEncoded
export type Chunk = Reply.ChunkEncoded

export type Address = Envelope.PartialRequestEncoded["address"]

const idText = (id: string): string => id.padStart(20, "0")

/**
 * Formats an id for keys that are scanned in order. Ids from before 2025 (for example under `TestClock`) are
 * negative and would sort in reverse. Such an id gets an extra leading segment that sorts correctly.
 */
const orderedIdText = (id: string): string =>
  id.startsWith("-") ? `-${10n ** 20n + BigInt(id)}/${idText(id)}` : idText(id)

const partsOf = ({ entityId, entityType, shardId }: Address): AddressParts => [
  ShardId.toString(shardId),
  entityType,
  entityId
]

/** Returns a text that uniquely identifies the address of an entity. */
export const addressText = (address: Address): string => JSON.stringify(partsOf(address))

export const pendingOf = ({ envelope: { address } }: Request): Pending => ({
  address: partsOf(address),
  controls: []
})

/** A request's `pending` key, and the address of the target entity. Saving the final reply needs both. */
export interface Place {
  /** The key of the request's {@link Pending} record. */
  readonly key: Uint8Array
  readonly pending: Pick<Pending, "address">
}

/** Returns the id in the key's last slash-separated segment, after skipping `before` segments at the end. */
export const idIn = (key: Uint8Array, before = 0): string =>
  textOf(key)
    .split("/")
    .at(-1 - before)!
    .replace(/^0+(?=.)/, "")

/** Sorts entries by the id at the end of their keys. */
export const sortById = <A extends { readonly key: Uint8Array }>(
  entries: ReadonlyArray<A>
): ReadonlyArray<A> => entries.toSorted((a, b) => Number(BigInt(idIn(a.key)) - BigInt(idIn(b.key))))

export const keysUnder = (prefix: string) => {
  const key = (...parts: ReadonlyArray<string>) => bytesOf(prefix + parts.join("/"))
  const entity = ({ entityId, entityType }: Pick<Address, "entityId" | "entityType">) =>
    digestOf(entityType, entityId)
  return {
    request: (id: string) => key("request", idText(id)),
    /** The key of a pending record. Keys sort by delivery time. Requests with no such time come first. */
    pending: (id: string, deliverAt: number | null) =>
      key("todo", timeText(deliverAt ?? 0), orderedIdText(id)),
    /**
     * Returns every key under which the message can be listed as pending. A negative message id has two such
     * keys, because earlier releases encoded negative ids differently.
     */
    everyPending: (id: string, deliverAt: number | null) =>
      [...new Set([orderedIdText(id), idText(id)])].map((text) =>
        key("todo", timeText(deliverAt ?? 0), text)
      ),
    allPending: key("todo", ""),
    /**
     * The lowest possible `pending` key for a request that was created at `millis` and has no delivery time.
     */
    pendingMadeAt: (millis: number) => {
      const timestamp = Math.floor(millis)
      const first = Snowflake.make({ timestamp, machineId: MachineId.make(0), sequence: 0 })
      return key("todo", timeText(0), orderedIdText(String(first)))
    },
    pendingAfter: (millis: number) => key("todo", timeText(millis + 1)),
    exit: (id: string) => key("exit", idText(id)),
    /** These two keys hold the ids of the last chunk sent and the last chunk acknowledged. */
    lastChunk: (id: string) => key("sent", idText(id)),
    acked: (id: string) => key("acked", idText(id)),
    chunk: (id: string, replyId: string) => key("chunk", idText(id), idText(replyId)),
    /** The common prefix of a request's `chunk`, `piece` and `largeExit` keys. */
    chunks: (id: string) => key("chunk", idText(id), ""),
    /** A key that sorts after all chunks of a request, and before the `piece` and `largeExit` keys. */
    chunksEnd: (id: string) => key("chunk", idText(id), ":"),
    /**
     * If an exit (a final reply) is split into pieces, this key holds the head record. The keys of the pieces
     * start with this key.
     *
     * Earlier releases cannot decode a head record. If they found a head record under the `exit` key, they
     * would fail the workflow permanently. They never read the `largeExit` key, so they just keep waiting for
     * the exit.
     */
    largeExit: (id: string) => key("chunk", idText(id), "exit"),
    /** The key of one piece of a split reply. Pass `sequence` for a chunk, and omit it for the exit. */
    piece: (
      id: string,
      { index, sequence }: { readonly index: number; readonly sequence?: number | undefined }
    ) =>
      key("chunk", idText(id), sequence === undefined ? "exit" : `part-${sequence}`, String(index)),
    primary: (primaryKey: string) => key("key", digestOf(primaryKey)),
    ofEntity: (address: Pick<Address, "entityId" | "entityType">, id: string) =>
      key("entity", entity(address), idText(id)),
    allOfEntity: (address: Pick<Address, "entityId" | "entityType">) =>
      key("entity", entity(address), ""),
    done: (entityType: string, replyId: string, id: string) =>
      key("done", digestOf(entityType), orderedIdText(replyId), idText(id)),
    allDone: (entityType: string) => key("done", digestOf(entityType), "")
  }
}

export type Keys = ReturnType<typeof keysUnder>
