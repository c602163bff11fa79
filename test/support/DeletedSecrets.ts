/** Writes and deletes secrets, so that every place that can keep deleted data holds one (SPEC §27). */
import * as Effect from "effect/Effect"
import { withWrites } from "../../scripts/processes/PlainClient.ts"
import type { SessionId } from "../../src/domain/replication/log/Request.ts"
import { type Client, untilKnown } from "../../src/layers/procedures/ProcedureClient.ts"

export const deleted = {
  name: "erased-name",
  small: "erased-small",
  large: "erased-large"
} as const
/** A search must still find these after a purge, or it is blind. */
export const live = { name: "living-name", content: "living-content" } as const
export const all: ReadonlyArray<string> = [...Object.values(deleted), ...Object.values(live)]

export const sessionId = "5e".repeat(16) as SessionId
const numbered = (sequence: number) => ({ session: { sessionId, sequence } })

/** A transaction that changes nothing, but leaves the key's value in a result of the session. */
const readInSession = (client: Client, key: string, sequence: number) =>
  withWrites(client).txn({
    compares: [],
    onSuccess: [{ _tag: "Get", key: Buffer.from(key) }],
    onFailure: [{ _tag: "Delete", key: Buffer.from("absent") }],
    ...numbered(sequence)
  })

/** The first write of the session, which holds no secret. */
export const firstWrite = (client: Client) => withWrites(client).put("once", "1", numbered(1))

export const plant = Effect.fnUntraced(function* (client: Client) {
  const writer = withWrites(client)
  const writes: ReadonlyArray<Effect.Effect<unknown, { readonly _tag: string }>> = [
    client.call("WatchKeep", { isRenewed: false }),
    writer.openSession(sessionId),
    firstWrite(client),
    writer.put(deleted.name, deleted.small, numbered(2)),
    // This secret lies in a later piece of its log entry, and in an overflow page of the state.
    writer.put(live.name, `${"-".repeat(9_000)}${deleted.large}`, numbered(3)),
    readInSession(client, deleted.name, 4),
    readInSession(client, live.name, 5),
    writer.put(live.name, live.content, numbered(6)),
    writer.delete(deleted.name, numbered(7))
  ]
  for (const write of writes) yield* untilKnown(client, write)
})
