/**
 * The errors of access control: a request was denied, or a change to the grants was refused.
 *
 * Proof: `test/layers/procedures/GrantAccess.test.ts`.
 */
import * as Schema from "effect/Schema"
import * as StepAdvice from "../../encryption/StepAdvice.ts"
import * as Limits from "../../Limits.ts"
import * as ReadableError from "../../ReadableError.ts"
import { roles } from "./Access.ts"
import * as PrefixPattern from "./PrefixPattern.ts"

interface Denial {
  readonly name?: string
  readonly missing?: string
  readonly otherPrefixCount?: number
  readonly isReadOnly?: boolean
}

const accountCures =
  "Use an access file (`sealog access add`, on an encrypted cluster), or start the node with --allow-local-users (in a program, the setting `allowLocalUsers`)"

const reserved = ({ missing }: Denial) =>
  `keys that begin with ${JSON.stringify(missing)} are read-only in the key-value store, because they are managed by the program that embeds Sealog; make the change through that program`

const denials = {
  notProven: ({ missing }: Denial) => {
    if (missing === undefined)
      return "access denied: this cluster requires an access file; pass it with --access or SEALOG_ACCESS. On a node's machine, you can instead connect to the Unix socket in the node's data directory (--endpoint DIRECTORY/SOCKET)"
    const doubt = missing === "unknown" ? ", and it cannot tell which account has connected" : ""
    return `access denied: without an access file, this node serves only its own account and root${doubt}. ${accountCures}`
  },
  unknown: () =>
    "the cluster does not know the key in this access file, or the client's access was removed; ask an administrator for a new file (sealog access add)",
  role: ({ missing, name }: Denial) =>
    `access denied for ${name}: this request requires the role ${missing}`,
  prefix: ({ isReadOnly, missing, name, otherPrefixCount }: Denial) => {
    if (isReadOnly === true)
      return `the request writes a key that ${name} may only read; ask an administrator for the right to write it`
    const others =
      otherPrefixCount === undefined
        ? ""
        : ` or with another of its ${otherPrefixCount + 1} prefixes, and a range or a watch must lie within one prefix; ask an administrator which prefixes it has`
    return `${name} may use only keys that begin with ${JSON.stringify(missing)}${others}`
  },
  lease: ({ missing, name }: Denial) =>
    missing === undefined
      ? `the lease does not belong to ${name}; create a new lease with this access file, and use the new lease instead`
      : "the key was not changed, because it has the lease of another client; to change the key and make it permanent, pass `keepExpiry: false`, or replace the value with a put",
  members: () =>
    "only members of the cluster may send this request; send it from a program that runs an embedded Sealog node",
  operator: () =>
    "only the operator of this node may do that; connect to the Unix socket in the node's data directory (--endpoint DIRECTORY/SOCKET)",
  noStore: (denial: Denial) =>
    denial.missing === undefined
      ? "this cluster has no key-value store, because it runs the state machine of a program that embeds Sealog; send your requests to that program"
      : reserved(denial),
  reserved
} as const

/** The caller is not allowed to make this request. Nothing was done. */
export class AccessDenied extends ReadableError.WithSchema<AccessDenied>()("AccessDenied", {
  reason: Schema.Literals([
    "notProven",
    "unknown",
    "role",
    "prefix",
    "lease",
    "members",
    "noStore",
    "operator",
    "reserved"
  ]),
  /** The client's name. */
  name: Schema.optionalKey(Schema.String),
  /**
   * A detail whose meaning depends on `reason`:
   * - `notProven`: "other" or "unknown", if the node has refused the caller's account.
   * - `role`: the role that the request requires.
   * - `prefix`: the client's first key prefix.
   * - `lease`: "keepExpiry", if `modify` or `upsert` tried to keep the key's lease.
   * - `reserved` and `noStore`: the prefix of the keys that the embedding program manages.
   */
  missing: Schema.optionalKey(Schema.String),
  /** For `prefix`: the number of the client's further prefixes, if it has any. */
  otherPrefixCount: Schema.optionalKey(Schema.Int),
  /** For `prefix`: true if the client may read every key of the request, but not write one of them. */
  isReadOnly: Schema.optionalKey(Schema.Boolean)
}) {
  override get message() {
    return denials[this.reason](this)
  }
}

const sentences = {
  levelTooLow: "the cluster's upgrade is not finished; run `sealog upgrade finish` first",
  prefixUseless: "a prefix applies only to the roles `read` and `write`; omit it for this role",
  nameTaken:
    "a client with that name already has access; change its rights with `sealog access change`, remove it first, or choose another name",
  clientsLeft:
    "clients still have access (see `sealog access list`); remove them first, or keep access control on",
  historyDamaged:
    "the history of changes is damaged, and may hold values that the client must not read; run `sealog check`, follow its advice, and try again",
  tooMany:
    "the cluster has reached its limit of 1,024 clients; remove a client first (sealog access remove)",
  noKeys: `the cluster has no data keys yet, and remote clients need them to verify the cluster; ${StepAdvice.storageEnvelope}`,
  // Release 2.0.0 cannot decode the following reasons, so only newer requests get them.
  needsLevel:
    "several prefixes and a change of rights need level 13; upgrade every member, and run `sealog upgrade finish`. Afterwards, release 2.0.0 cannot open the store",
  nameUnknown: "no client has that name; see `sealog access list`",
  prefixesTooLong: `the prefixes of all clients together would exceed ${Limits.otherPrefixesBytesMax / Limits.mebibyte} MiB; use fewer or shorter prefixes, or remove a client`
} as const

const refusedActions: Partial<Record<keyof typeof sentences, string>> = {
  clientsLeft: "cannot open access to local users",
  nameUnknown: "cannot change access",
  needsLevel: "cannot set these rights",
  prefixesTooLong: "cannot set these rights"
}

/** The cluster refused a change of access, and nothing changed. */
export class AccessRefused extends ReadableError.WithSchema<AccessRefused>()("AccessRefused", {
  reason: Schema.Literals(Object.keys(sentences) as ReadonlyArray<keyof typeof sentences>)
}) {
  override get message() {
    const result = refusedActions[this.reason] ?? "cannot grant access"
    return `${result}: ${sentences[this.reason]}`
  }
}

/** An access file must list an address at which a node serves clients, and none is known. Nothing changed. */
export class NoClientAddress extends ReadableError.Tagged("NoClientAddress") {
  override get message(): string {
    return "the nodes' client addresses are not known yet; try again in a moment. An embedded node has such an address only if it is a `Member` on disk, with the option `listen`"
  }
}

/** No client can have this name. Nothing changed. */
export class ClientNameInvalid extends ReadableError.Tagged("ClientNameInvalid") {
  override get message(): string {
    return "the name of a client must be a string of 1 to 64 characters of A-Z a-z 0-9 _ . -; nothing was changed"
  }
}

const grantProblems = {
  roleUnknown: `\`role\` must be one of ${roles.join(", ")}`,
  keysNotNamed:
    "the roles `read` and `write` need a `prefix` that is not empty; to allow every key, pass `all: true`",
  keysUseless:
    "only the roles `read` and `write` take `prefix`, `readPrefix` or `all`; omit them for this role",
  prefixAndAll: "pass either prefixes or `all: true`, not both",
  nothingToWrite:
    "the role `write` needs a `prefix` beside `readPrefix`; add one, or use the role `read`",
  readPrefixWritable:
    "a `readPrefix` lies within a `prefix`, so its keys would be writable; remove it, or narrow the `prefix`",
  tooManyPrefixes: `a client can have at most ${Limits.grantPrefixesMax} prefixes; use a shorter prefix that covers several`,
  prefixUnclear: PrefixPattern.advice,
  prefixInvalid: `each prefix must be a well-formed string of at most ${Limits.keyBytesMax} bytes`
} as const

const inFlags = (text: string): string =>
  text
    .replaceAll("`prefix`", "--prefix")
    .replaceAll("`readPrefix`", "--read-prefix")
    .replaceAll(/`all(: true)?`/g, "--all")

/** The options of `grantAccess` or `changeAccess` do not describe a role and its keys. Nothing changed. */
export class GrantInvalid extends ReadableError.Tagged("GrantInvalid")<{
  /** The rule that the options break. */
  readonly reason: keyof typeof grantProblems
  /** If true, the message names the flags of the command instead of the options. */
  readonly isOfCommand?: boolean
}> {
  override get message(): string {
    const problem = grantProblems[this.reason]
    return `cannot grant access: ${this.isOfCommand === true ? inFlags(problem) : problem}`
  }
}
