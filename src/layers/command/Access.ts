/**
 * `sealog access`: who may use the cluster from elsewhere, and for what (SPEC §21).
 *
 * The key of a client is made here and leaves this machine in its file only: the cluster gets its pin.
 * Proof: `test/e2e/Access.test.ts`.
 */
import { randomBytes } from "node:crypto"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as AccessFile from "../../domain/access/AccessFile.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import { type Grant, roles } from "../../domain/grants/Access.ts"
import type { FileState } from "../../domain/grants/SeenKeys.ts"
import { namePattern } from "../../domain/Ids.ts"
import * as JoinSecret from "../../domain/peer/JoinSecret.ts"
import * as NodeKey from "../../domain/peer/NodeKey.ts"
import * as RpcIdempotent from "../client/Idempotent.ts"
import type * as RpcClientSocket from "../client/RpcClientSocket.ts"
import * as NewFile from "../operations/NewFile.ts"
import * as SystemReason from "../operations/SystemReason.ts"
import * as AccessPem from "./AccessPem.ts"
import * as Client from "./Client.ts"
import { AnswerIsNo } from "./Failure.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"
import * as RenewKey from "./RenewKey.ts"

class AccessFileFailure extends Data.TaggedError("AccessFileFailure")<{
  readonly path: string
  readonly cause: Error
}> {
  override get message() {
    return `the access file could not be written to ${this.path}, which must not exist: ${SystemReason.of(this.cause)}`
  }
}

/** The file would lead nowhere. */
class NoClientAddress extends Data.TaggedError("NoClientAddress") {
  override get message() {
    return "no address is known at which clients reach a node; ask a node that has been running for a moment"
  }
}

const name = Argument.String("NAME").pipe(
  Argument.filter(
    (text) => namePattern.test(text),
    () => "Expected 1 to 64 characters of A-Z a-z 0-9 _ . -"
  )
)

const onlyHere =
  "; the nodes listen on this machine only, for others start them with another --listen"

/** Where clients reach the members, as the node knows that is asked. */
const endpointsOf = Effect.fnUntraced(function* (client: RpcClientSocket.Client) {
  const known = (yield* client.members).flatMap(({ endpoint }) => endpoint ?? [])
  const asked = client.endpoint()
  const [first, ...others] = [...new Set([...known, ...(asked === undefined ? [] : [asked])])]
  return first === undefined ? yield* new NoClientAddress() : ([first, ...others] as const)
})

const add = Command.make(
  "add",
  {
    name,
    ...Client.flags,
    role: Flag.Literals("role", roles).pipe(
      Flag.withDescription("What it may do: each role includes those before it")
    ),
    prefix: Flag.String("prefix").pipe(
      Flag.withMetavar("TEXT"),
      Flag.withDescription("It may read and write only keys that begin so"),
      Flag.withDefault("")
    ),
    out: Flag.String("out").pipe(
      Flag.withMetavar("FILE"),
      Flag.withDescription("Access file to create for that client; must not exist")
    )
  },
  Effect.fnUntraced(function* ({ name, out: path, prefix, role, ...given }) {
    const client = yield* Client.connect(given)
    const endpoints = yield* endpointsOf(client)
    const { key, text: secret } = JoinSecret.make(randomBytes(NodeKey.seedBytes))
    const grant: Grant = { name, role, prefix: Buffer.from(prefix), pin: NodeKey.pinOf(key) }
    // The file first: what it needs may be missing, and nobody is to have access without it.
    yield* NewFile.write(path, (write) =>
      Effect.gen(function* () {
        const { fingerprint } = yield* Progress.untilAnswered(
          RpcIdempotent.ask(client.addAccess(grant))
        )
        const content = AccessFile.format({ name, endpoints, fingerprint, secret })
        yield* write(Buffer.from(content))
      })
    ).pipe(
      Effect.mapError((cause) =>
        cause._tag === "PlatformError" ? new AccessFileFailure({ path, cause }) : cause
      )
    )
    const isLocal = endpoints.every((endpoint) => Endpoint.isLoopback(Endpoint.parse(endpoint)!))
    yield* Output.answer({
      json: { name, role, out: path, endpoints },
      text: `${name} has access now: give it ${path}, and no copy to anybody else${isLocal ? onlyHere : ""}`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Give a client access, and write the file that it needs"))

const scopeOf = ({ prefix }: Grant): string =>
  prefix.length === 0 ? "all keys" : `keys from ${Output.printable(prefix)}`

const fileTexts: Readonly<Record<FileState, string>> = {
  current: "up to date",
  outdated: "needs the new fingerprint",
  both: "an old one is used too",
  unknown: "not known"
}

const list = Command.make(
  "list",
  Client.flags,
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const clients = yield* client.accesses
    const fingerprint = clients[0]?.fingerprint
    const isRenewed = clients.some(({ accessFile = "current" }) => accessFile !== "current")
    const isUnknown = clients.some(({ accessFile }) => accessFile === "unknown")
    const hint = isUnknown
      ? '; for a client that is not known, compare it with "fingerprint" in its access file'
      : ""
    const table = Output.columns([
      ["client", "role", "for", "access file"],
      ...clients.map((grant) => [
        ...[grant.name, grant.role, scopeOf(grant)],
        fileTexts[grant.accessFile ?? "unknown"]
      ])
    ])
    yield* Output.answer({
      json: {
        ...(fingerprint && { fingerprint }),
        clients: clients.map(({ accessFile, name, pin, prefix, role }) => ({
          ...{ name, role, pin },
          ...Output.inBothForms("prefix", prefix),
          ...(accessFile && { accessFile })
        }))
      },
      text:
        isRenewed && fingerprint
          ? `${table}\n\nthe new fingerprint is ${fingerprint}${hint}`
          : table
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Show who has access"))

const openAgain = "every local user of a node's machine has full access there again"
const staysClosed =
  "local users stay rejected; to let them in again, use `sealog access open` at a node's SOCKET"

const leasesOf = ({ leaseCount = 0, leasedKeyCount = 0 }): string =>
  leaseCount === 0
    ? ""
    : `; its leases (${leaseCount}) end within a minute, and their keys (${leasedKeyCount}) with them`

const remove = Command.make(
  "remove",
  { name, ...Client.flags },
  Effect.fnUntraced(function* ({ name, ...given }) {
    const client = yield* Client.connect(given)
    const removed = yield* Progress.untilAnswered(client.removeAccess(name))
    const { clientCount, isClosed, leaseCount, leasedKeyCount, wasAlready } = removed
    const last = isClosed === true ? staysClosed : openAgain
    const rest = `${leasesOf(removed)}${clientCount === 0 ? `; no client has access: ${last}` : ""}`
    yield* Output.answer({
      json: {
        ...{ removed: !wasAlready, clientCount },
        ...(leaseCount !== undefined && { leaseCount, leasedKeyCount })
      },
      text: wasAlready
        ? `no client is called ${name}; see sealog access list`
        : `${name} has no access any more${rest}`
    })
    if (wasAlready) return yield* new AnswerIsNo()
  }, Effect.scoped)
).pipe(Command.withDescription("Take access from a client, at once, also where it is connected"))

const open = Command.make(
  "open",
  Client.flags,
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const { wasAlready } = yield* Progress.untilAnswered(client.openAccess)
    yield* Output.answer({
      json: { wasAlready },
      text: `${wasAlready ? "nothing to do" : "access control is off"}: every local user of a node's machine has full access there`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Let local users in again, once no client has access; only at a node's SOCKET"
  )
)

export const command = Command.make("access").pipe(
  Command.withDescription("Say who may use the cluster from other machines, and for what"),
  Command.withSubcommands([add, list, remove, open, AccessPem.command, RenewKey.command])
)
