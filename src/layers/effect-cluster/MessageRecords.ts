/**
 * The key layout and JSON records of an Effect cluster's messages in `KvStore`.
 *
 * Each request has its own record, a pending record until its final reply is stored, and its replies. Ids
 * start with a timestamp, so keys sort by when the requests were made.
 * Proof: `test/layers/effect-cluster/SealogMessageStorage.test.ts`.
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

type Control = Exclude<Envelope.Encoded, Envelope.PartialRequestEncoded>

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

type Address = Envelope.PartialRequestEncoded["address"]

const idText = (id: string): string => id.padStart(20, "0")

/**
 * For keys that are scanned in order. Ids made before 2025, as under `TestClock`, are negative and would sort
 * backwards, so a part that sorts correctly precedes them.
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

/** The data needed to mark a request as done. */
export interface Place {
  /** The key of the request's {@link Pending} record. */
  readonly key: Uint8Array
  readonly pending: Pick<Pending, "address">
}

/** Returns the id in the last segment of a key, or `before` segments earlier. */
export const idIn = (key: Uint8Array, before = 0): string =>
  textOf(key)
    .split("/")
    .at(-1 - before)!
    .replace(/^0+(?=.)/, "")

/** Sorts entries by the id at the end of their keys. */
export const sortById = <A extends { readonly key: Uint8Array }>(
  entries: ReadonlyArray<A>
): ReadonlyArray<A> =>
  entries.toSorted((left, right) => Number(BigInt(idIn(left.key)) - BigInt(idIn(right.key))))

export const keysUnder = (prefix: string) => {
  const key = (...parts: ReadonlyArray<string>) => bytesOf(prefix + parts.join("/"))
  const entity = ({ entityId, entityType }: Pick<Address, "entityId" | "entityType">) =>
    digestOf(entityType, entityId)
  return {
    request: (id: string) => key("request", idText(id)),
    /** Sorts by delivery time. A request without a delivery time is due immediately. */
    pending: (id: string, deliverAt: number | null) =>
      key("todo", timeText(deliverAt ?? 0), orderedIdText(id)),
    /** The same key, and for a negative id also the key that earlier releases wrote. */
    everyPending: (id: string, deliverAt: number | null) =>
      [...new Set([orderedIdText(id), idText(id)])].map((text) =>
        key("todo", timeText(deliverAt ?? 0), text)
      ),
    allPending: key("todo", ""),
    /** The first key that an immediate request created at `millis` can have. */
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
    /** The prefix of the chunks, the pieces and the large exit of a request. */
    chunks: (id: string) => key("chunk", idText(id), ""),
    /** Sorts after all chunks of a request, and before its pieces and its large exit. */
    chunksEnd: (id: string) => key("chunk", idText(id), ":"),
    /**
     * The head of an exit that is split into pieces, and the prefix of those pieces. An earlier release finds
     * no exit and waits. If the head were stored under `exit`, that release would fail the workflow for good.
     */
    largeExit: (id: string) => key("chunk", idText(id), "exit"),
    /** A piece of the chunk with this sequence number, or of the exit if `sequence` is omitted. */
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
