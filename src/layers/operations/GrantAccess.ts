/**
 * Grants a client access and builds its access file, for `sealog access add` and for programs (SPEC §21).
 *
 * The client's private key is generated here, and is stored only in the access file. The cluster receives
 * only the fingerprint (pin) of the public key.
 * Proof: `test/layers/operations/GrantAccess.test.ts`, `test/e2e/Access.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Effect from "effect/Effect"
import * as Redacted from "effect/Redacted"
import * as AccessFile from "../../domain/access/AccessFile.ts"
import * as FailureMeaning from "../../domain/api/FailureMeaning.ts"
import { type Grant, roles, usesKeys } from "../../domain/grants/Access.ts"
import { ClientNameInvalid, GrantInvalid, NoClientAddress } from "../../domain/grants/Errors.ts"
import * as PrefixPattern from "../../domain/grants/PrefixPattern.ts"
import { namePattern, type Pin } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as JoinSecret from "../../domain/peer/JoinSecret.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as OptionArguments from "../decorators/OptionArguments.ts"
import * as Procedure from "../procedures/Procedure.ts"
import { type Client, untilKnown } from "../procedures/ProcedureClient.ts"

/** The new client of `grantAccess`. The roles `read` and `write` need either `prefix` or `all`. */
export interface Options {
  /** The client's name: 1 to 64 characters of `A-Z a-z 0-9 _ . -`. */
  readonly name: string
  /** `write` includes `read`, and `admin` allows everything. Every role can fetch metrics. */
  readonly role: "metrics" | "read" | "write" | "admin" | "backup"
  /** Restricts the client to these keys. It must end in a separator, as `tenants/1/` does, or in `*`. */
  readonly prefix?: string | undefined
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
  | Effect.Error<Client["members"] | ReturnType<Client["addAccess"]>>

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
export type RevokeFailure = ClientNameInvalid | Effect.Error<ReturnType<Client["removeAccess"]>>

/** A grant without its pin. An empty prefix allows all keys. */
type Request = Pick<Grant, "name" | "role"> & { readonly prefix: string }

/**
 * Returns how a new client reaches the cluster: the addresses at which members serve clients, and the address
 * that `client` dialled. A node on a database does not know its standbys, so there the new client gets every
 * address that `client` has, and waits for a takeover.
 */
const routeOf = Effect.fnUntraced(function* (client: Client) {
  const members = yield* client.members
  const { isInDatabase = false } = yield* client.status
  const standbys = isInDatabase ? client.addresses : []
  const known = [...members.map(({ endpoint }) => endpoint), client.endpoint(), ...standbys]
  const [first, ...others] = new Set(known.filter((endpoint) => endpoint !== undefined))
  if (first === undefined) return yield* new NoClientAddress()
  const endpoints = [first, ...others] as const
  return { endpoints, ...(isInDatabase && { waitSeconds: AccessFile.waitSecondsDefault }) }
})

/**
 * Returns the cluster's fingerprint. Every attempt sends the same pin, so a retry after a lost answer grants
 * nothing twice. A refused retry leaves the outcome unknown: the first grant denies an anonymous caller.
 */
const send = Effect.fnUntraced(function* (client: Client, grant: Grant) {
  const request = client.addAccess(grant)
  let lost: Effect.Error<typeof request> | undefined
  const attempt = Effect.mapError(request, (failure) => {
    if (FailureMeaning.isOutcomeUnknown(failure)) lost = failure
    return failure
  })
  const { fingerprint } = yield* Effect.mapError(untilKnown(client, attempt), (last) =>
    last._tag === "AccessRefused" && last.reason === "nameTaken" ? last : (lost ?? last)
  )
  return fingerprint
})

/** Generates a client's key. Nothing is granted until `commit` runs, which returns the fingerprint. */
export const prepare = Effect.fnUntraced(function* (
  client: Client,
  { name, prefix, role }: Request
) {
  const route = yield* routeOf(client)
  const { key, text: secret } = JoinSecret.make(randomBytes(NodeKey.seedBytes))
  return {
    endpoints: route.endpoints,
    commit: send(client, { name, role, prefix: Buffer.from(prefix), pin: NodeKey.pinOf(key) }),
    fileFor: (fingerprint: Pin): Redacted.Redacted<string> =>
      Redacted.make(AccessFile.format({ name, ...route, fingerprint, secret }))
  }
})

export type Prepared = Effect.Success<ReturnType<typeof prepare>>

const isName = (name: unknown): boolean => typeof name === "string" && namePattern.test(name)

/** An empty or missing prefix usually comes from an unset variable, so it never opens all keys. */
function problemOf({ all, prefix, role }: Options): GrantInvalid["reason"] | undefined {
  if (!roles.includes(role)) return "roleUnknown"
  if (!usesKeys(role)) return prefix !== undefined || all ? "keysUseless" : undefined
  if (!prefix) return all ? undefined : "keysNotNamed"
  if (all) return "prefixAndAll"
  if (typeof prefix !== "string" || !prefix.isWellFormed()) return "prefixInvalid"
  const stored = PrefixPattern.prefixOf(prefix)
  if (stored === undefined) return "prefixUnclear"
  return Buffer.byteLength(stored) > Limits.keyBytesMax ? "prefixInvalid" : undefined
}

const fromProgram = Effect.fnUntraced(function* (client: Client, options: Options) {
  // An ignored option, such as a lifetime, would grant more than the caller meant.
  const rules = OptionArguments.only("name", "role", "prefix", "all")
  const { name, prefix, role, ...rest } = OptionArguments.of("grantAccess", options, rules)
  const reason = problemOf({ name, role, prefix, all: OptionArguments.switchOf(rest, "all") })
  if (!isName(name)) return yield* new ClientNameInvalid()
  if (reason !== undefined) return yield* new GrantInvalid({ reason })
  const request = { name, role, prefix: prefix ? PrefixPattern.prefixOf(prefix)! : "" }
  const { commit, endpoints, fileFor } = yield* prepare(client, request)
  return { access: fileFor(yield* commit), endpoints }
})

export const make = (
  client: Client,
  options: Options
): Procedure.Procedure<Result, never, Failure> =>
  Procedure.make<Result, never, Failure, never>(() => fromProgram(client, options))

export const revoke = (
  client: Client,
  name: string
): Procedure.Procedure<Revoked, never, RevokeFailure> =>
  Procedure.make<Revoked, never, RevokeFailure, never>(
    Effect.fnUntraced(function* () {
      if (!isName(name)) return yield* new ClientNameInvalid()
      const removal = yield* untilKnown(client, client.removeAccess(name))
      const { clientCount, leaseCount = 0, leasedKeyCount = 0, wasAlready } = removal
      return { wasAlready, clientCount, leaseCount, leasedKeyCount }
    })
  )
