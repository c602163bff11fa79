/**
 * Grants, changes and revokes a client's access, for `sealog access` and for programs (SPEC §21).
 *
 * The client's private key is generated here, and is stored only in the access file. The cluster receives
 * only the fingerprint (pin) of the public key.
 * Proof: `test/layers/procedures/GrantAccess.test.ts`, `ChangeAccess.test.ts`, `test/e2e/Access.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Redacted from "effect/Redacted"
import { namePattern, type Pin } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as AccessFile from "../../domain/membership/access/AccessFile.ts"
import * as Access from "../../domain/membership/grants/Access.ts"
import {
  AccessRefused,
  ClientNameInvalid,
  GrantInvalid,
  NoClientAddress
} from "../../domain/membership/grants/Errors.ts"
import * as PrefixPattern from "../../domain/membership/grants/PrefixPattern.ts"
import * as Rights from "../../domain/membership/grants/Rights.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import * as JoinSecret from "../../domain/replication/peer/JoinSecret.ts"
import * as NodeKey from "../../domain/replication/peer/NodeKey.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import * as OptionArguments from "../base/calls/OptionArguments.ts"
import type * as Calls from "../client/Calls.ts"
import * as Procedure from "./Procedure.ts"
import { type Client, untilKnown } from "./ProcedureClient.ts"

/** The client of `grantAccess` or `changeAccess`. The roles `read` and `write` need prefixes or `all`. */
export interface Options {
  /** The client's name: 1 to 64 characters of `A-Z a-z 0-9 _ . -`. */
  readonly name: string
  /** `write` includes `read`, and `admin` allows everything. Every role can fetch metrics. */
  readonly role: "metrics" | "read" | "write" | "admin" | "backup"
  /** Restricts the client to these keys. Each must end in a separator, as `tenants/1/` does, or in `*`. */
  readonly prefix?: string | ReadonlyArray<string> | undefined
  /** The prefixes that the client may only read. A client can have 32 prefixes in all. */
  readonly readPrefix?: string | ReadonlyArray<string> | undefined
  /** Lets a client with the role `read` or `write` use every key. Default: false. */
  readonly all?: boolean | undefined
}

/** The result of `grantAccess`. */
export interface Result {
  /** The only copy of the access file. `SealogClient.layer` takes it as `access`. */
  readonly access: Redacted.Redacted<string>
  /** The addresses that the file lists. A member can be missing if the node is not connected to it yet. */
  readonly endpoints: ReadonlyArray<string>
}

/** The errors of `grantAccess`. If the outcome is unknown, revoke the name before you grant it again. */
export type Failure =
  | ClientNameInvalid
  | GrantInvalid
  | NoClientAddress
  | Calls.Failure<"AccessAdd" | "AccessAddSeveral" | "MemberList">

/** What a client may do. */
export interface ClientRights {
  /** The client's role. */
  readonly role: Options["role"]
  /** The prefixes that the client may read, without a final `*`. The empty prefix stands for every key. */
  readonly prefixes: ReadonlyArray<{ readonly prefix: string; readonly mayWrite: boolean }>
}

/** The result of `changeAccess`. */
export interface Changed {
  /** The rights that the change has replaced. */
  readonly before: ClientRights
  /** The rights that the client has now. */
  readonly after: ClientRights
  /** True if the client had these rights already. A retry after a lost answer also finds them. */
  readonly wasAlready: boolean
}

/** The errors of `changeAccess`. It is safe to run the procedure again. */
export type ChangeFailure =
  | ClientNameInvalid
  | GrantInvalid
  | Calls.Failure<"AccessChange" | "AdminStatus">

/** The result of `revokeAccess`. */
export interface Revoked {
  /** True if no client had the name. A retry after a lost answer also finds no client. */
  readonly wasAlready: boolean
  /** The number of clients that still have access. */
  readonly clientCount: number
  /** The number of the client's leases. They end within a minute. */
  readonly leaseCount: number
  /** The number of keys that are deleted with those leases. */
  readonly leasedKeyCount: number
}

/** The errors of `revokeAccess`. It is safe to run the procedure again. */
export type RevokeFailure = ClientNameInvalid | Calls.Failure<"AccessRemove">

interface Request {
  readonly name: string
  readonly rights: Access.Rights
}

/**
 * Returns how a new client reaches the cluster: the addresses at which members serve clients, and the address
 * that `client` dialled. A node on a database does not know its standbys, so there the new client gets every
 * address that `client` has, and waits for a takeover.
 */
const routeOf = Effect.fnUntraced(function* (client: Client) {
  const members = yield* client.call("MemberList")
  const { isInDatabase = false } = yield* client.call("AdminStatus")
  const standbys = isInDatabase ? client.addresses : []
  const known = [...members.map(({ endpoint }) => endpoint), client.endpoint(), ...standbys]
  const [first, ...others] = new Set(known.filter((endpoint) => endpoint !== undefined))
  if (first === undefined) return yield* new NoClientAddress()
  const endpoints = [first, ...others] as const
  return { endpoints, ...(isInDatabase && { waitSeconds: AccessFile.waitSecondsDefault }) }
})

/** A node of release 2.0.0 does not know the request, so it cannot say what to do. */
const requireLevel = Effect.fnUntraced(function* (client: Client) {
  const hasLevel = Effect.map(
    untilKnown(client, client.call("AdminStatus")),
    ({ level }) => level >= Level.severalPrefixes
  )
  if (yield* hasLevel) return
  // The connected node may not have applied the rise yet.
  yield* Effect.ignore(client.call("CatchUp"))
  if (!(yield* hasLevel)) return yield* new AccessRefused({ reason: "needsLevel" })
})

/**
 * Every attempt sends the same request, so a retry after a lost answer does nothing twice. A refused retry
 * leaves the outcome unknown: the first grant denies an anonymous caller, and a change can demote its caller.
 */
const send = <A, E extends Calls.Failure<"AccessAdd">>(
  client: Client,
  request: Effect.Effect<A, E>
): Effect.Effect<A, E> =>
  Effect.suspend(() => {
    let lost: E | undefined
    const attempt = Effect.mapError(request, (failure) => {
      if (FailureMeaning.isOutcomeUnknown(failure)) lost = failure
      return failure
    })
    return Effect.mapError(untilKnown(client, attempt), (last) =>
      last instanceof AccessRefused && last.reason === "nameTaken" ? last : (lost ?? last)
    )
  })

/** Replaces a client's rights, and returns the earlier rights. */
export const replace = (client: Client, { name, rights }: Request) =>
  Effect.andThen(requireLevel(client), send(client, client.call("AccessChange", { name, rights })))

/** Generates a client's key. Nothing is granted until `commit` runs, which returns the fingerprint. */
export const prepare = Effect.fnUntraced(function* (client: Client, { name, rights }: Request) {
  if (rights.otherPrefixes !== undefined) yield* requireLevel(client)
  const route = yield* routeOf(client)
  const { key, text: secret } = JoinSecret.make(randomBytes(NodeKey.seedBytes))
  return {
    endpoints: route.endpoints,
    commit: Effect.map(
      send(
        client,
        client.call(rights.otherPrefixes ? "AccessAddSeveral" : "AccessAdd", {
          ...rights,
          name,
          pin: NodeKey.pinOf(key)
        })
      ),
      ({ fingerprint }) => fingerprint
    ),
    fileFor: (fingerprint: Pin): Redacted.Redacted<string> =>
      Redacted.make(AccessFile.format({ name, ...route, fingerprint, secret }))
  }
})

export type Prepared = Effect.Success<ReturnType<typeof prepare>>

const isName = (name: unknown): boolean => typeof name === "string" && namePattern.test(name)

const listOf = (option: unknown): ReadonlyArray<unknown> =>
  OptionArguments.isAbsent(option) ? [] : Array.isArray(option) ? Array.from(option) : [option]

function problemOf(prefix: unknown): GrantInvalid["reason"] | undefined {
  if (typeof prefix !== "string" || !prefix.isWellFormed()) return "prefixInvalid"
  const stored = PrefixPattern.prefixOf(prefix)
  if (stored === undefined) return "prefixUnclear"
  return Buffer.byteLength(stored) > Limits.keyBytesMax ? "prefixInvalid" : undefined
}

/** An empty or missing prefix usually comes from an unset variable, so it never opens all keys. */
function rightsOf({
  all,
  prefix,
  readPrefix,
  role
}: Options): Access.Rights | GrantInvalid["reason"] {
  if (!Access.roles.includes(role)) return "roleUnknown"
  const everyKey = { role, prefix: new Uint8Array() }
  if (!Access.usesKeys(role))
    return prefix !== undefined || readPrefix !== undefined || all ? "keysUseless" : everyKey
  const texts = [...listOf(prefix), ...listOf(readPrefix)]
  if (!texts.some(Boolean)) return all ? everyKey : "keysNotNamed"
  if (all) return "prefixAndAll"
  const bytesOf = (option: unknown) =>
    listOf(option).map((text) => Buffer.from(PrefixPattern.prefixOf(text as string)!))
  return (
    texts.map(problemOf).find((problem) => problem !== undefined) ??
    Rights.of({ role, prefixes: bytesOf(prefix), readPrefixes: bytesOf(readPrefix) })
  )
}

const requestOf = Effect.fnUntraced(function* (call: string, options: Options) {
  // An ignored option, such as a lifetime, would grant more than the caller meant.
  const rules = OptionArguments.only("name", "role", "prefix", "readPrefix", "all")
  const { name, prefix, readPrefix, role, ...rest } = OptionArguments.of(call, options, rules)
  const all = OptionArguments.switchOf(rest, "all")
  const rights = rightsOf({ name, role, prefix, readPrefix, all })
  if (!isName(name)) return yield* new ClientNameInvalid()
  if (typeof rights === "string") return yield* new GrantInvalid({ reason: rights })
  return { name, rights }
})

export const make = (
  client: Client,
  options: Options
): Procedure.Procedure<Result, never, Failure> =>
  Procedure.make<Result, never, Failure, never>(
    Effect.fnUntraced(function* () {
      const request = yield* requestOf("grantAccess", options)
      const { commit, endpoints, fileFor } = yield* prepare(client, request)
      return { access: fileFor(yield* commit), endpoints }
    })
  )

const inText = (rights: Access.Rights): ClientRights => ({
  role: rights.role,
  prefixes: Rights.prefixesOf(rights).map(({ mayWrite, prefix }) => ({
    prefix: Buffer.from(prefix).toString(),
    mayWrite
  }))
})

export const change = (
  client: Client,
  options: Options
): Procedure.Procedure<Changed, never, ChangeFailure> =>
  Procedure.make<Changed, never, ChangeFailure, never>(
    Effect.fnUntraced(function* () {
      const request = yield* requestOf("changeAccess", options)
      const { before, wasAlready } = yield* replace(client, request)
      return { before: inText(before), after: inText(request.rights), wasAlready }
    })
  )

export const revoke = (
  client: Client,
  name: string
): Procedure.Procedure<Revoked, never, RevokeFailure> =>
  Procedure.make<Revoked, never, RevokeFailure, never>(
    Effect.fnUntraced(function* () {
      if (!isName(name)) return yield* new ClientNameInvalid()
      const removal = yield* untilKnown(client, client.call("AccessRemove", { name }))
      const { clientCount, leaseCount = 0, leasedKeyCount = 0, wasAlready } = removal
      return { wasAlready, clientCount, leaseCount, leasedKeyCount }
    })
  )
