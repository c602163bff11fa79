/** The errors of access control: a caller may not make a request, or a change of access was refused. */
import * as Schema from "effect/Schema"

interface Denial {
  readonly name?: string
  readonly missing?: string
}

const denials = {
  notProven: () =>
    "this cluster serves whom it knows: use an access file (--access, or SEALOG_ACCESS), or on the machine of a node the file SOCKET in its data directory (--endpoint DIRECTORY/SOCKET)",
  unknown: () =>
    "the cluster does not know the key of this access file, or not any more; ask its administrator for another one (sealog access add)",
  role: ({ missing, name }: Denial) => `${name} may not do that: it takes the role ${missing}`,
  prefix: ({ missing, name }: Denial) =>
    `${name} may use only keys that begin with ${JSON.stringify(missing)}`,
  lease: ({ name }: Denial) =>
    `that lease is not one of ${name}; grant another one, which nobody else can use`,
  members: () =>
    "only the members of the cluster ask that of each other; ask the program in which a member runs",
  operator: () =>
    "only the operator of this node may do that; ask at the file SOCKET in its data directory (--endpoint DIRECTORY/SOCKET)",
  noStore: () =>
    "this cluster runs the state machine of a program, and no key-value store; ask that program"
} as const

/** The caller may not make this request. Nothing was done. */
export class AccessDenied extends Schema.TaggedError<AccessDenied>()("AccessDenied", {
  reason: Schema.Literals([
    "notProven",
    "unknown",
    "role",
    "prefix",
    "lease",
    "members",
    "noStore",
    "operator"
  ]),
  /** The client's name. */
  name: Schema.optionalKey(Schema.String),
  /** The role that the request needs, or the prefix that all of the client's keys must have. */
  missing: Schema.optionalKey(Schema.String)
}) {
  override get message() {
    return denials[this.reason](this)
  }
}

const sentences = {
  levelTooLow: "not every member can read it yet; run `sealog upgrade finish` first",
  prefixUseless:
    "a prefix limits who reads or writes keys; an administrator can give himself any, and `metrics` reads none, so leave it out",
  nameTaken: "a client of that name has access already; remove it first, or choose another name",
  clientsLeft:
    "clients still have access (see `sealog access list`); remove them first, or keep the access control",
  tooMany: "1,024 clients have access; remove some first",
  noKeys:
    "clients on other machines know the cluster by a key that is made of its data keys; run `sealog encryption enable-storage-envelope` first"
} as const

/** The cluster refused a change of access, and nothing changed. */
export class AccessRefused extends Schema.TaggedError<AccessRefused>()("AccessRefused", {
  reason: Schema.Literals(Object.keys(sentences) as ReadonlyArray<keyof typeof sentences>)
}) {
  override get message() {
    const result =
      this.reason === "clientsLeft" ? "local users stay rejected" : "no access was given"
    return `${result}: ${sentences[this.reason]}`
  }
}
