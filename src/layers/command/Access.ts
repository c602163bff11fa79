/**
 * `sealog access`: manages the clients that may use the cluster, and the rights of each client (SPEC §21).
 *
 * Proof: `test/e2e/Access.test.ts`, `test/layers/command/Slips.test.ts`, `AccessPrefix.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as Endpoint from "../../domain/Endpoint.ts"
import { namePattern, type Pin } from "../../domain/Ids.ts"
import * as Limits from "../../domain/Limits.ts"
import * as Access from "../../domain/membership/grants/Access.ts"
import { GrantInvalid } from "../../domain/membership/grants/Errors.ts"
import * as PrefixPattern from "../../domain/membership/grants/PrefixPattern.ts"
import * as Rights from "../../domain/membership/grants/Rights.ts"
import type { FileState } from "../../domain/membership/grants/UsedClusterKeys.ts"
import * as ShellCommand from "../../domain/ShellCommand.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import type { SuccessOf } from "../../domain/server/api/Operations.ts"
import * as GrantAccess from "../procedures/GrantAccess.ts"
import * as NewFile from "../procedures/NewFile.ts"
import * as AccessPem from "./AccessPem.ts"
import * as Client from "./Client.ts"
import { AnswerIsNo, ofNewFile } from "./Failure.ts"
import * as Flags from "./Flags.ts"
import * as Listing from "./Listing.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"
import * as RenewKey from "./RenewKey.ts"

class AccessFileFailure extends ofNewFile("AccessFileFailure", "access") {}

const name = Argument.String("NAME").pipe(
  Argument.withDescription("Name of the client"),
  Argument.filter(
    (text) => namePattern.test(text),
    () => "Expected 1 to 64 characters of A-Z a-z 0-9 _ . -"
  )
)

const loopbackHint =
  "; the nodes listen on this machine only. To serve remote clients, restart the nodes with another --listen address"

/**
 * Saves the file before the grant, and keeps it unless the grant has certainly failed. The file holds the
 * only copy of the key, and a first grant locks out every caller without a file.
 */
const grantInto = Effect.fnUntraced(function* (
  path: string,
  { commit, fileFor }: GrantAccess.Prepared,
  expected: Pin | undefined
) {
  const remove = Effect.ignore((yield* FileSystem.FileSystem).remove(path))
  const save = (fingerprint: Pin | undefined) =>
    NewFile.write(path, (write) =>
      fingerprint ? write(Buffer.from(Redacted.value(fileFor(fingerprint)))) : Effect.void
    ).pipe(Effect.mapError((cause) => new AccessFileFailure({ path, cause })))
  const keep = Output.complain(
    `access may have been granted, so ${path} is kept; test it with \`sealog status ${ShellCommand.flag("--access", path)}\`. If that is denied, delete the file, and add the client again`
  )
  yield* save(expected)
  const fingerprint = yield* Effect.onError(Progress.untilAnswered(commit), (cause) => {
    const failure = Option.getOrUndefined(Cause.findErrorOption(cause))
    const isUnknown = failure === undefined || FailureMeaning.isOutcomeUnknown(failure)
    return isUnknown && expected !== undefined ? keep : remove
  })
  // The connected node may lag behind a new cluster key, and an early release reports none.
  if (fingerprint !== expected)
    yield* Effect.uninterruptible(Effect.andThen(remove, save(fingerprint)))
})

const prefixFlag = (flag: string, description: string) =>
  Flag.String(flag).pipe(
    Flag.withMetavar("TEXT"),
    Flag.withDescription(description),
    Flag.filterMap(
      (text) => Option.fromUndefinedOr(PrefixPattern.prefixOf(text)),
      () => `Expected another ending: ${PrefixPattern.advice}`
    ),
    Flag.filter(
      (text) => Buffer.byteLength(text) <= Limits.keyBytesMax,
      () => `Expected at most ${Limits.keyBytesMax} bytes`
    ),
    Flag.map((text): Uint8Array => Buffer.from(text)),
    Flag.atLeast(0)
  )

const rightsFlags = {
  role: Flag.Literals("role", Access.roles).pipe(
    Flag.withDescription(
      "Role of the client. `write` includes `read`, and `admin` allows everything. Every role can fetch metrics"
    )
  ),
  prefixes: prefixFlag(
    "prefix",
    "Restrict the client to keys with this prefix, which must end in a separator such as `/`, or in the wildcard `*`. Repeat the flag for several prefixes"
  ),
  readPrefixes: prefixFlag(
    "read-prefix",
    `Like --prefix, but the client may only read these keys. A client can have ${Limits.grantPrefixesMax} prefixes in all`
  )
}

const invalid = (reason: GrantInvalid["reason"]) => new GrantInvalid({ reason, isOfCommand: true })

function rightsOf(wish: Rights.Wish): Effect.Effect<Access.Rights, GrantInvalid> {
  const rights = Rights.of(wish)
  return typeof rights === "string" ? Effect.fail(invalid(rights)) : Effect.succeed(rights)
}

const add = Command.make(
  "add",
  {
    name,
    ...Client.flags,
    ...rightsFlags,
    out: Flag.String("out").pipe(
      Flag.withMetavar("FILE"),
      Flag.withDescription("Access file to create for the client; must not exist")
    )
  },
  Effect.fnUntraced(function* ({ name, out: path, prefixes, readPrefixes, role, ...options }) {
    const rights = yield* rightsOf({ role, prefixes, readPrefixes })
    const client = yield* Client.connect(options)
    const prepared = yield* GrantAccess.prepare(client, { name, rights })
    yield* grantInto(path, prepared, (yield* client.call("EncryptionStatus")).fingerprint)
    const { endpoints } = prepared
    const isLocal = endpoints.every((endpoint) => Endpoint.isLoopback(Endpoint.parse(endpoint)!))
    yield* Output.answer({
      json: { name, role, out: path, endpoints },
      text: `${name} has access now: give ${path} to that client and keep the file secret${isLocal ? loopbackHint : ""}`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Grant a client access and write its access file"))

const keysOf = (prefix: Uint8Array): string =>
  prefix.length === 0 ? "all keys" : `keys with prefix ${Output.printable(prefix)}`

const scopeOf = ({ otherPrefixes = [], prefix }: Access.Rights): string =>
  [{ prefix, isReadOnly: false }, ...otherPrefixes]
    .map(({ isReadOnly, prefix }) => `${keysOf(prefix)}${isReadOnly ? " (read only)" : ""}`)
    .join(", ")

const prefixesOf = (rights: Access.Rights) =>
  Rights.prefixesOf(rights).map(({ mayWrite, prefix }) => ({
    ...Output.inBothForms("prefix", prefix),
    mayWrite
  }))

const change = Command.make(
  "change",
  {
    name,
    ...Client.flags,
    ...rightsFlags,
    all: Flags.toggle("all", "Let a client with the role `read` or `write` use every key")
  },
  Effect.fnUntraced(function* ({ all, name, prefixes, readPrefixes, role, ...options }) {
    const hasPrefixes = prefixes.length + readPrefixes.length > 0
    if (!Access.usesKeys(role) && (all || hasPrefixes)) return yield* invalid("keysUseless")
    if (Access.usesKeys(role) && all === hasPrefixes)
      return yield* invalid(all ? "prefixAndAll" : "keysNotNamed")
    const after = yield* rightsOf({ role, prefixes, readPrefixes })
    const client = yield* Client.connect(options)
    const { before, wasAlready } = yield* Progress.untilAnswered(
      GrantAccess.replace(client, { name, rights: after })
    )
    const jsonOf = (rights: Access.Rights) => ({ role: rights.role, prefixes: prefixesOf(rights) })
    const textOf = (rights: Access.Rights) =>
      `role ${rights.role}${Access.usesKeys(rights.role) ? `, for ${scopeOf(rights)}` : ""}`
    const result = wasAlready
      ? "had these rights already"
      : "has new rights, and keeps its access file"
    yield* Output.answer({
      json: { name, before: jsonOf(before), after: jsonOf(after), wasAlready },
      text: `${name} ${result}\nbefore: ${textOf(before)}\nafter:  ${textOf(after)}`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Replace a client's role and prefixes immediately. Its access file stays valid"
  )
)

const fileTexts: Readonly<Record<FileState, string>> = {
  current: "up to date",
  outdated: "needs the new fingerprint",
  both: "also uses an old file",
  unknown: "not known"
}

const listingOf = (clients: SuccessOf<"AccessList">) => {
  const fingerprint = clients[0]?.fingerprint
  const isRenewed = clients.some(({ accessFile = "current" }) => accessFile !== "current")
  const isUnknown = clients.some(({ accessFile }) => accessFile === "unknown")
  const hint = isUnknown
    ? '; for each client marked "not known", compare this fingerprint with the one in that client\'s access file'
    : ""
  const table = Output.columns([
    ["client", "role", "for", "access file"],
    ...clients.map((grant) => [
      ...[grant.name, grant.role, scopeOf(grant)],
      fileTexts[grant.accessFile ?? "unknown"]
    ])
  ])
  return {
    json: {
      ...(fingerprint && { fingerprint }),
      clients: clients.map(({ accessFile, name, pin, ...rights }) => ({
        name,
        role: rights.role,
        pin,
        ...Output.inBothForms("prefix", rights.prefix),
        prefixes: prefixesOf(rights),
        ...(accessFile && { accessFile })
      }))
    },
    text:
      isRenewed && fingerprint ? `${table}\n\nthe new fingerprint is ${fingerprint}${hint}` : table
  }
}

const list = Client.command("list", "List the clients that have access", (client) =>
  Listing.answer(client, Effect.map(client.call("AccessList"), listingOf))
)

const openAgain = "a node's own account and root need no access file at its loopback address"
const staysClosed =
  "clients without an access file are still denied; to serve a node's own account and root, run `sealog access open` with --endpoint set to a node's SOCKET file"

const leasesOf = ({ leaseCount = 0, leasedKeyCount = 0 }): string =>
  leaseCount === 0
    ? ""
    : `; within a minute, its leases (${leaseCount} in total) will end, and their keys (${leasedKeyCount} in total) will be deleted`

const remove = Command.make(
  "remove",
  { name, ...Client.flags },
  Effect.fnUntraced(function* ({ name, ...options }) {
    const client = yield* Client.connect(options)
    const removal = yield* Progress.untilAnswered(client.call("AccessRemove", { name }))
    const { clientCount, isClosed, leaseCount, leasedKeyCount, wasAlready } = removal
    const localAccess = isClosed === true ? staysClosed : openAgain
    const details = `${leasesOf(removal)}${clientCount === 0 ? `. It was the last client; ${localAccess}` : ""}`
    yield* Output.answer({
      json: {
        removed: !wasAlready,
        clientCount,
        ...(leaseCount !== undefined && { leaseCount, leasedKeyCount })
      },
      text: wasAlready
        ? `no client is called ${name}; see sealog access list`
        : `${name} has no access any more${details}`
    })
    if (wasAlready) return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(
  Command.withDescription("Revoke a client's access immediately, including on open connections")
)

const open = Client.command(
  "open",
  "Serve a node's own account and root without an access file again. First remove all clients, then run this command with --endpoint set to a node's SOCKET file",
  Effect.fnUntraced(function* (client) {
    const { wasAlready } = yield* Progress.untilAnswered(client.call("AccessOpen"))
    yield* Output.answer({
      json: { wasAlready },
      text: `${wasAlready ? "nothing to do" : "access control is off"}: ${openAgain}`
    })
  })
)

export const command = Command.make("access").pipe(
  Command.withDescription("Manage which clients may use the cluster, and their roles"),
  Command.withSubcommands([add, change, list, remove, open, AccessPem.command, RenewKey.command])
)
