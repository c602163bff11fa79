/**
 * The schemas of lease ids and session ids. Each schema has a `random` Effect that generates a new id.
 *
 * The random bytes come from the operating system instead of Effect's `Random`. With `Random`, two programs
 * that use the same seed would generate the same ids. They would then share a session or a lease.
 * Proof: `test/layers/library/values/Kv.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Ids from "../../../domain/Ids.ts"
import * as Request from "../../../domain/replication/log/Request.ts"

/** Adds a generator to the schema of an id. */
export interface HasRandom<Id> {
  /** Generates a new id each time it runs. */
  readonly random: Effect.Effect<Id>
}

const withRandom = <Id, S>(schema: S & { readonly make: (hex: string) => Id }): S & HasRandom<Id> =>
  Object.assign(schema, { random: Effect.sync(() => schema.make(randomBytes(16).toString("hex"))) })

/** The id of a lease: 32 hex digits. `yield* LeaseId.random` generates a new id. */
export const LeaseId: typeof Ids.LeaseId & HasRandom<Ids.LeaseId> = withRandom(Ids.LeaseId)
export type LeaseId = Ids.LeaseId

/** The id of a client session: 32 hex digits. `yield* SessionId.random` generates a new id. */
export const SessionId: typeof Request.SessionId & HasRandom<Request.SessionId> = withRandom(
  Request.SessionId
)
export type SessionId = Request.SessionId
