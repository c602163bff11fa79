/**
 * What the messages of an Effect cluster are in `KvStore`: JSON under keys of these names.
 *
 * Of each request: itself; that it is to be done, until its last reply is there; its replies. Ids are times,
 * so keys are in the order in which requests were made. Proof:
 * `test/layers/effect-cluster/SealogMessageStorage.test.ts`.
 */
import type * as Envelope from "effect/cluster/Envelope"
import * as MachineId from "effect/cluster/MachineId"
import type * as Reply from "effect/cluster/Reply"
import * as ShardId from "effect/cluster/ShardId"
import * as Snowflake from "effect/cluster/Snowflake"
import { bytesOf, digestOf, textOf, timeText } from "./Records.ts"

/** Never changed. */
export interface Request {
  readonly envelope: Envelope.PartialRequestEncoded
  readonly primaryKey: string | null
  readonly deliverAt: number | null
}

type Control = Exclude<Envelope.Encoded, Envelope.PartialRequestEncoded>

/** Shard, type and id of an entity. */
export type AddressParts = readonly [shardId: string, entityType: string, entityId: string]

/** That a request is to be done. */
export interface Pending {
  readonly address: AddressParts
  /** What came for it since: it was interrupted, or a part of its answer has arrived. */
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

/** One text for each address of an entity. */
export const addressText = (address: Address): string => JSON.stringify(partsOf(address))

export const pendingOf = ({ envelope: { address } }: Request): Pending => ({
  address: partsOf(address),
  controls: []
})

/** Enough to write that a request is done. */
export interface Place {
  /** Of its {@link Pending}. */
  readonly key: Uint8Array
  readonly pending: Pick<Pending, "address">
}

/** The id with which a key ends; `before`: the one so many parts before it. */
export const idIn = (key: Uint8Array, before = 0): string =>
  textOf(key)
    .split("/")
    .at(-1 - before)!
    .replace(/^0+(?=.)/, "")

/** Sorts entries by the ids with which their keys end. */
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
    /** By the time from which on it is to be done: at once if it has none. */
    pending: (id: string, deliverAt: number | null) =>
      key("todo", timeText(deliverAt ?? 0), orderedIdText(id)),
    /** The same key, and for a negative id also the key that earlier releases wrote. */
    everyPending: (id: string, deliverAt: number | null) =>
      [...new Set([orderedIdText(id), idText(id)])].map((text) =>
        key("todo", timeText(deliverAt ?? 0), text)
      ),
    allPending: key("todo", ""),
    /** Of those that are to be done at once, the first that may have been made at that time. */
    pendingMadeAt: (millis: number) => {
      const timestamp = Math.floor(millis)
      const first = Snowflake.make({ timestamp, machineId: MachineId.make(0), sequence: 0 })
      return key("todo", timeText(0), orderedIdText(String(first)))
    },
    pendingAfter: (millis: number) => key("todo", timeText(millis + 1)),
    exit: (id: string) => key("exit", idText(id)),
    /** The id of the last part of an answer that was sent, and of the last that has arrived. */
    lastChunk: (id: string) => key("sent", idText(id)),
    acked: (id: string) => key("acked", idText(id)),
    chunk: (id: string, replyId: string) => key("chunk", idText(id), idText(replyId)),
    /** The prefix of the chunks, the pieces and the large exit of a request. */
    chunks: (id: string) => key("chunk", idText(id), ""),
    /** Sorts after all chunks of a request, and before its pieces and its large exit. */
    chunksEnd: (id: string) => key("chunk", idText(id), ":"),
    /**
     * The head of an exit in pieces, and the prefix of these pieces. A release that cannot read it finds no
     * exit and waits. Under `exit`, it would make that release fail the workflow for good.
     */
    largeExit: (id: string) => key("chunk", idText(id), "exit"),
    /** A piece of the chunk with this sequence, or without a sequence of the exit. */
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
