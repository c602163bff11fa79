/** SPEC §21, §22: every kind of request is judged as a plain model of the rights says, also after changes. */
import { describe, expect, it } from "@effect/vitest"
import type { Pin, Revision } from "../../../../src/domain/Ids.ts"
import * as AccessPolicy from "../../../../src/domain/membership/access/AccessPolicy.ts"
import type * as Access from "../../../../src/domain/membership/grants/Access.ts"
import * as Rights from "../../../../src/domain/membership/grants/Rights.ts"
import * as Operations from "../../../../src/domain/server/api/Operations.ts"
import * as Span from "../../../../src/domain/store/kv/Span.ts"
import { seededNumbers } from "../../../support/SeededNumbers.ts"

const pin = "ab".repeat(32) as Pin
const bytes = (text: string) => Buffer.from(text)
const longer = (texts: ReadonlyArray<string>) =>
  texts.flatMap((text) => [..."abc"].map((letter) => text + letter))
const prefixes = [...longer([""]), ...longer(longer([""]))]
const bounds = [...prefixes, ...longer(longer(longer([""])))]
/** Between any two bounds lies one of these keys, so the model can judge a span by its keys. */
const allKeys = ["!", ...bounds.flatMap((text) => [text, `${text}!`, `${text}~`]), "~"]

interface Model {
  readonly role: "read" | "write"
  readonly prefix: ReadonlyArray<string>
  readonly readPrefix: ReadonlyArray<string>
}

interface Request {
  readonly tag: string
  readonly payload: unknown
  /** Each list of keys must lie within one prefix. */
  readonly reads: ReadonlyArray<ReadonlyArray<string>>
  readonly writes: ReadonlyArray<string>
  readonly needsWriter: boolean
}

const mayRead = ({ prefix, readPrefix }: Model, keys: ReadonlyArray<string>) =>
  [...prefix, ...readPrefix].some((own) => keys.every((key) => key.startsWith(own)))

const allows = (model: Model, { needsWriter, reads, writes }: Request) =>
  (!needsWriter || model.role === "write") &&
  reads.every((keys) => mayRead(model, keys)) &&
  writes.every((key) => model.prefix.some((own) => key.startsWith(own)))

function generator(seed: number) {
  const numbers = seededNumbers(seed)
  const pick = <A>(items: ReadonlyArray<A>): A => items[numbers.below(items.length)]!
  const some = <A>(countMax: number, make: () => A) =>
    Array.from({ length: numbers.below(countMax + 1) }, make)
  const client = (): { readonly model: Model; readonly rights: Access.Rights } => {
    const role = pick(["read", "write", "write"] as const)
    const [prefix, readPrefix] = [
      some(3, () => pick(prefixes)),
      some(2, () => pick(["", ...prefixes]))
    ]
    const rights = Rights.of({
      role,
      prefixes: prefix.map(bytes),
      readPrefixes: readPrefix.map(bytes)
    })
    const isShadowed = readPrefix.some((inner) => prefix.some((outer) => inner.startsWith(outer)))
    const isUnclear =
      role === "write" && readPrefix.length > 0 && (prefix.length === 0 || isShadowed)
    expect(typeof rights === "string").toBe(isUnclear)
    if (typeof rights === "string") return client()
    const isAll = prefix.length + readPrefix.length === 0
    return { model: { role, prefix: isAll ? [""] : prefix, readPrefix }, rights }
  }
  const span = () => {
    const [from, until] = [pick(bounds), pick([...bounds, "~~"])].sort() as [string, string]
    const isPrefix = from === until || numbers.below(2) === 0
    const keys = allKeys.filter((key) =>
      isPrefix ? key.startsWith(from) : key >= from && key < until
    )
    const limits = isPrefix ? { prefix: bytes(from) } : { from: bytes(from), until: bytes(until) }
    return { payload: { span: Span.of(limits) }, reads: [keys], writes: [], needsWriter: false }
  }
  const keyed = (isWrite: boolean) => {
    const key = pick(allKeys)
    const writes = isWrite ? [key] : []
    return { payload: { key: bytes(key) }, reads: [[key]], writes, needsWriter: isWrite }
  }
  const txn = () => {
    const steps = (...tags: ReadonlyArray<string>) =>
      some(2, () => ({ _tag: pick(tags), key: bytes(pick(allKeys)) }))
    const branch = () => steps("Get", "Put", "ExpiringPut", "Delete")
    const payload = { compares: steps("Exists", "Value"), onSuccess: branch(), onFailure: branch() }
    const all = Object.values(payload).flat()
    const writes = all.filter(({ _tag }) => /Put|Delete/.test(_tag)).map(({ key }) => `${key}`)
    return { payload, reads: all.map(({ key }) => [`${key}`]), writes, needsWriter: true }
  }
  const keyless = () => ({ payload: {}, reads: [], writes: [], needsWriter: true })
  const kinds: Readonly<Record<string, () => Omit<Request, "tag">>> = {
    ...{ KvGet: () => keyed(false), KvPut: () => keyed(true), KvDelete: () => keyed(true) },
    ...{ KvRange: span, Watch: span, KvTxn: txn, KvTxnExpiring: txn },
    ...{ KvOpenSession: keyless, KvCloseSession: keyless, LeaseGrant: keyless },
    ...{ LeaseKeepAlive: keyless, LeaseList: keyless, LeaseRevoke: keyless },
    WatchKeep: () => ({ ...keyless(), needsWriter: false })
  }
  return { client, kinds, span }
}

/** Gives one client new rights five times, and returns its grant and its models after each change. */
function* lifeOf({ client }: ReturnType<typeof generator>) {
  const first = client()
  let access: Access.Access = new Map([["app", { name: "app", pin, ...first.rights }]])
  const models = [first.model]
  for (let revision = 1; revision <= 5; revision++) {
    yield { access, models }
    const { model, rights } = client()
    const command = { _tag: "ChangeAccess", name: "app", rights, hidesPast: true } as const
    access = Rights.change(access, command, revision as Revision).access
    models.push(model)
  }
  yield { access, models }
}

type Rule = (access: Access.Access, tag: string, payload: unknown) => boolean

const shipped: Rule = (access, tag, payload) =>
  AccessPolicy.refusalOf(access, { _tag: "Client", pin }, tag, payload) === undefined

/** Returns the first request on which the rule and the model differ. */
function differenceOf(rule: Rule): string | undefined {
  for (let seed = 1; seed <= 300; seed++) {
    const source = generator(seed)
    for (const { access, models } of lifeOf(source)) {
      for (const [tag, make] of Object.entries(source.kinds)) {
        const request = { tag, ...make() }
        if (rule(access, tag, request.payload) !== allows(models.at(-1)!, request))
          return `seed ${seed}: ${JSON.stringify([models.at(-1), tag, request.reads, request.writes])}`
      }
    }
  }
  return undefined
}

const bugs: Readonly<Record<string, Rule>> = {
  "a read prefix allows writes": (access, tag, payload) => {
    const grant = access.get("app")!
    const otherPrefixes = grant.otherPrefixes?.map((other) => ({ ...other, isReadOnly: false }))
    return shipped(
      new Map([["app", { ...grant, ...(otherPrefixes && { otherPrefixes }) }]]),
      tag,
      payload
    )
  },
  "a compare is not a read": (access, tag, payload) =>
    shipped(access, tag, { ...(payload as object), compares: [] }),
  "a span needs only its two ends within prefixes": (access, tag, payload) => {
    const { span } = payload as { readonly span?: Span.Span }
    const isReadable = (key: Uint8Array | undefined) => shipped(access, "KvGet", { key })
    const hasEnds = span?._tag === "Between" && isReadable(span.from) && isReadable(span.until)
    return hasEnds || shipped(access, tag, payload)
  }
}

describe("the rights of a client", () => {
  it("are modelled for every operation of the roles `read` and `write`", () => {
    const tags = Object.keys(Operations.operations)
    const modelled = tags.filter((tag) => ["read", "write"].includes(Operations.roleOf(tag)))
    expect(Object.keys(generator(1).kinds).sort()).toEqual(modelled.sort())
  })

  it("allow exactly the requests that the model allows", () => {
    expect(differenceOf(shipped)).toBeUndefined()
  })

  it.each(Object.keys(bugs))("differ from the model if %s", (name) => {
    expect(differenceOf(bugs[name]!)).toMatch(/^seed/)
  })

  it("reach back exactly as far as the client could read the span without a break", () => {
    for (let seed = 1; seed <= 300; seed++) {
      const source = generator(seed)
      for (const { access, models } of lifeOf(source)) {
        const { payload, reads } = source.span()
        const since = models.findLastIndex((model) => !mayRead(model, reads[0]!)) + 1
        if (since < models.length)
          expect(Rights.pastOf(access.get("app")!, payload.span), `seed ${seed}`).toBe(since)
      }
    }
  })
})
