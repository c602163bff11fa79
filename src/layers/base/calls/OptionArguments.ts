/**
 * Validates options objects, for programs without type checking.
 *
 * A program may pass an object that also holds unrelated fields, so an unknown field is not an error in
 * itself. It is refused if it asks for another result: it stands for an option that is missing, or names a
 * feature that the call lacks. Proof: `test/layers/base/calls/OptionArguments.test.ts`.
 */
import * as Effect from "effect/Effect"

/** Describes the options of a call. */
export interface Rules {
  /** The options that change the result, each with the names that other interfaces use for it. */
  readonly options: Readonly<Record<string, ReadonlyArray<string>>>
  /** Further options. Ignoring a misspelling of these gives no wrong result. */
  readonly others?: ReadonlyArray<string>
  readonly unsupported?: ReadonlyArray<Unsupported>
  /** `Effect.forEach` and `Array.map` pass an index after the key, where the options would be. */
  readonly acceptsIndex?: boolean
  /** Refuses every unknown field, whatever its value. */
  readonly isStrict?: boolean
}

type Fields = Readonly<Record<string, unknown>>

interface Unsupported {
  /** A pattern sees the name as lower-case words: `maxAge` as `max age`. */
  readonly names: ReadonlyArray<string> | RegExp
  readonly advice: string
  /** By default, every field with one of the names asks for the feature. */
  readonly isMeant?: (value: unknown, fields: Fields) => boolean
}

/** The error for an invalid argument. Its text must not quote a key or a value. */
export const refusal = (problem: string): TypeError =>
  new TypeError(`${problem}; nothing was changed`)

/** Programs omit an option in these three ways, as in `{ lease: isTemporary && leaseId }`. */
export const isAbsent = (input: unknown): input is undefined | null | false =>
  input === undefined || input === null || input === false

/** Names the type of an argument. */
export const typeOf = (input: unknown): string => {
  if (input === null) return "null"
  return typeof input === "object" ? (input.constructor?.name ?? "Object") : typeof input
}

/** Returns the options, or an empty object if there are none. Throws a `TypeError` if they break a rule. */
export function of<Options extends object>(
  call: string,
  input: Options | undefined,
  rules: Rules
): Options {
  if (isAbsent(input) || (rules.acceptsIndex && typeof input === "number")) return {} as Options
  const isIterable = typeof input === "object" && Symbol.iterator in input
  if (typeof input !== "object" || isIterable || input instanceof Promise) {
    throw refusal(`${call} takes an object with options (${namesOf(rules)}), not ${typeOf(input)}`)
  }
  const fields = input as Fields
  for (const name in fields) {
    if (Object.hasOwn(rules.options, name) || rules.others?.includes(name)) continue
    const advice = adviceFor(name, fields, rules)
    if (advice !== undefined) throw refusal(`${call} has no option \`${name}\`: ${advice}`)
    if (rules.isStrict) throw refusal(`${call} has no option \`${name}\`: use ${namesOf(rules)}`)
  }
  return input
}

const namesOf = ({ options, others = [] }: Rules): string =>
  [...Object.keys(options), ...others].join(", ")

/** Like {@link of}, for a layer that keeps its records under a prefix. */
export const ofLayer = <Options extends object>(input: Options): Options =>
  of("the layer", input, { options: { prefix: ["keyPrefix"] } })

/** Like {@link of}, for a procedure with these options. */
export const ofProcedure = <Options extends object>(
  call: string,
  input: Options,
  ...names: ReadonlyArray<string>
): Options =>
  of(call, input, {
    options: Object.fromEntries(names.map((name) => [name, []])),
    unsupported: [rehearsal]
  })

/** The rules of a call that refuses every option but these. */
export const only = (...others: ReadonlyArray<string>): Rules => ({
  options: {},
  others,
  isStrict: true
})

/** Returns an option that is false by default. Refuses other types, because the text `"false"` is truthy. */
export function switchOf(fields: Fields, name: string): boolean {
  const value = fields[name] ?? false
  if (typeof value === "boolean") return value
  throw refusal(`\`${name}\` must be true or false, not ${typeOf(value)}`)
}

const listNames = ["compares", "onSuccess", "onFailure"]

/** Like {@link of}, but also refuses a list of compares or operations under any other name. */
export function ofTxn<Options extends object>(input: Options): Options {
  const fields = of("txn", input, txn) as Fields
  if (isPart(fields)) throw refusal("txn takes its operations in the array `onSuccess`")
  const isUsed = (part: unknown) => listNames.some((name) => [fields[name]].flat().includes(part))
  for (const name in fields) {
    if (listNames.includes(name)) continue
    const items = fields[name]
    if (!Array.isArray(items)) continue
    // A typed view builds its parts as Effects.
    if (items.some((item) => (isPart(item) || Effect.isEffect(item)) && !isUsed(item))) {
      throw refusal(`txn has no option \`${name}\`: use ${listNames.join(", ")}`)
    }
  }
  return fields as Options
}

const partTags: ReadonlyArray<unknown> = [
  "Exists",
  "Revision",
  "Value",
  "Put",
  "ExpiringPut",
  "Delete",
  "Get"
]
export const isPart = (input: unknown): boolean =>
  partTags.includes((input as Fields | undefined)?._tag)

/** Returns the first of the `options` that is missing, but that a field misspells. */
export const misspeltOf = (input: object, ...options: ReadonlyArray<string>): string | undefined =>
  options.find((option) =>
    Object.keys(input).some((name) =>
      adviceFor(name, input as Fields, { options: { [option]: [] } })
    )
  )

/** Returns `undefined` if the unknown field is harmless. */
function adviceFor(name: string, fields: Fields, rules: Rules): string | undefined {
  const value = fields[name]
  if (!isGiven(value)) return undefined
  const spelling = name.toLowerCase().replaceAll(/[-_]/g, "")
  const isSame = (other: string) => other.toLowerCase() === spelling
  const phrase = name.replaceAll(/(?<=[a-z])(?=[A-Z])|[-_]/g, " ").toLowerCase()
  const feature = rules.unsupported?.find(({ names }) =>
    names instanceof RegExp ? names.test(phrase) : names.some(isSame)
  )
  if (feature !== undefined) {
    return feature.isMeant?.(value, fields) === false ? undefined : feature.advice
  }
  for (const [option, aliases] of Object.entries(rules.options)) {
    if (isGiven(fields[option])) continue
    if (aliases.some(isSame) || isTypo(spelling, option.toLowerCase())) return `use \`${option}\``
  }
  return undefined
}

export const isGiven = (value: unknown): boolean =>
  Array.isArray(value) ? value.length > 0 : !isAbsent(value)

/** Whether the words differ by at most one missing, added or wrong letter, or by two swapped letters. */
function isTypo(word: string, option: string): boolean {
  let at = 0
  while (at < word.length && word[at] === option[at]) at += 1
  const isRestSame = (inWord: number, inOption: number) =>
    word.slice(at + inWord) === option.slice(at + inOption)
  const isSwap = word[at] === option[at + 1] && word[at + 1] === option[at] && isRestSame(2, 2)
  return isRestSame(1, 1) || isRestSame(1, 0) || isRestSame(0, 1) || isSwap
}

// ── The rules of each call ───────────────────────────────────────────────────────────────────────

const words = (text: string): ReadonlyArray<string> => text.split(" ")

const condition: Unsupported = {
  names: words(
    "if ifMatch ifNoneMatch ifExists ifNotExists ifAbsent ifRevision revision expectedRevision prevExist prevValue cas nx xx compare compares"
  ),
  advice: "for a conditional write, use a transaction with `compares`"
}
/** Matches a name that looks like a lifetime, but not `throttle`, or the `withExpiry` of a read. */
const lifetime =
  /\bt[tl]l|ttl\b|(?<!with )expir|max ?age\b|life ?(time|span)|to ?live\b|valid ?(for|until)\b|^(exp?|px) ?(at)?$/
const expiry: Unsupported = {
  names: lifetime,
  advice: "pass `ttl` or `expiresAt` to Kv.put or KvOperation.put",
  isMeant: (_, { lease }) => !isGiven(lease)
}
const bareSession: Unsupported = {
  names: ["sequence"],
  advice: "pass `sessionId` and `sequence` inside the option `session`",
  isMeant: (_, { session, sessionId }) => isGiven(sessionId) && !isGiven(session)
}
export const rehearsal: Unsupported = { names: ["dryRun"], advice: "the call would write" }
const manyKeys: Unsupported = {
  names: words("prefix recursive recurse"),
  advice: "the call uses one key, so list the keys with `range`",
  isMeant: (value) => value === true
}
const history: Unsupported = {
  names: words("revision rev atRevision"),
  advice: "a read returns current data, and only a watch can start at an earlier revision",
  // A program may pass the previous page, or the result that `atLeast` came from.
  isMeant: (_, { atLeast, continuation }) => !isGiven(atLeast ?? continuation)
}
const order: Unsupported = {
  names: words("descending desc order sort sortOrder offset skip"),
  advice: "keys ascend unless you pass `reverse: true`, and each page continues the previous page",
  isMeant: (value) => value !== 0 && !(typeof value === "string" && /^asc/i.test(value))
}
const notBounds = (...names: ReadonlyArray<string>): Unsupported => ({
  names,
  advice: "select keys with `prefix`, or with `from` and `until`",
  isMeant: (_, { from, prefix, until }) => !isGiven(prefix ?? from ?? until)
})

const lease = ["leaseId"]
const prefix = words("keyPrefix startsWith")
const from = words("start begin gt gte")
const until = words("to end rangeEnd before lt lte")
const continuation = words("cursor after startAfter")
const firstRevision = words("fromRevision startRevision firstRevision since rev")

export const put: Rules = {
  options: { lease, session: [] },
  unsupported: [bareSession, condition, expiry, rehearsal]
}
const expiryNames = ["ttl", "expiresAt"]
const otherExpiry: Unsupported = {
  names: lifetime,
  advice: "use `ttl` or `expiresAt`",
  isMeant: (_, { expiresAt, lease, ttl }) => ![lease, ttl, expiresAt].some(isGiven)
}
const keptExpiry: Unsupported = {
  names: words("keepExpiry keepTtl keepLease"),
  advice: "use `modify` or `upsert`, or pass the `lease` or the `expiresAt` that `find` returns"
}
/** The options of a put that is part of a transaction. */
export const leased: Rules = {
  options: { lease },
  others: expiryNames,
  unsupported: [condition, keptExpiry, otherExpiry, rehearsal]
}
/** The options of a put that may have an expiry. */
export const expiringPut: Rules = {
  ...put,
  others: expiryNames,
  unsupported: [bareSession, condition, keptExpiry, otherExpiry, rehearsal]
}
/** `keepExpiry` gives no lifetime to a key that `upsert` creates, so it excuses no unknown lifetime. */
export const upsert: Rules = { ...leased, options: { lease, keepExpiry: [] } }
export const modify: Rules = {
  ...upsert,
  unsupported: [
    condition,
    keptExpiry,
    {
      ...otherExpiry,
      isMeant: (value, fields) => !fields.keepExpiry && otherExpiry.isMeant!(value, fields)
    },
    rehearsal
  ]
}
const forEachPut = "pass a `lease` or a `ttl` to each put"
export const view: Rules = {
  options: {},
  others: ["prefix", "value"],
  unsupported: [{ names: lifetime, advice: forEachPut }]
}
/** An operation may be a copy of an entry, so its `revision` is harmless. */
export const putPart: Rules = {
  options: { lease },
  others: ["_tag", "key", "value", "revision"],
  unsupported: [condition, expiry]
}
export const remove: Rules = {
  options: { session: [] },
  unsupported: [bareSession, condition, manyKeys, rehearsal],
  acceptsIndex: true
}
export const get: Rules = {
  options: {},
  others: ["stale"],
  unsupported: [history, manyKeys],
  acceptsIndex: true
}
const txn: Rules = {
  options: {
    compares: words("if when condition conditions comparisons check checks guard guards"),
    onSuccess: words("then success operations ops writes"),
    onFailure: words("else failure otherwise orElse onFail"),
    session: []
  },
  others: ["atLeast", "withExpiry"],
  unsupported: [
    { names: ["lease", ...lease], advice: forEachPut },
    { names: lifetime, advice: forEachPut },
    bareSession,
    rehearsal
  ]
}
export const between: Rules = { options: { from, until }, others: ["_tag"] }
export const range: Rules = {
  options: { span: words("prefix key from until"), limit: [], continuation, reverse: [] },
  unsupported: [history, order]
}
export const watch: Rules = {
  options: { span: words("prefix key"), from: ["revision", ...firstRevision], marks: [] }
}
export const keep: Rules = { options: { bytes: words("bytesMax maxBytes size limit mebibytes") } }
export const promiseRange: Rules = {
  options: { prefix, from, until, limit: words("max take pageSize"), continuation, reverse: [] },
  unsupported: [history, order, notBounds("span", "key")]
}
const wholeRange: Unsupported = {
  names: ["limit", "continuation", ...continuation],
  advice: "the call covers the whole range, so narrow it with `from` and `until`"
}
/** A watch lets `key` narrow the bounds, so ignoring it beside a bound would select too many keys. */
const onlyBounds: Unsupported = { ...notBounds("span", "key"), isMeant: () => true }
export const count: Rules = {
  options: { prefix, from, until },
  others: ["stale"],
  unsupported: [history, wholeRange, onlyBounds]
}
export const deleteRange: Rules = {
  options: { prefix, from, until },
  others: ["all"],
  unsupported: [condition, rehearsal, wholeRange, onlyBounds]
}
export const viewCount: Rules = { ...count, isStrict: true }
export const viewDeleteRange: Rules = { ...deleteRange, isStrict: true }
export const page: Rules = {
  options: {
    prefix,
    from,
    until,
    limit: [],
    after: words("next cursor continuation"),
    reverse: []
  },
  others: ["stale", "withExpiry"],
  isStrict: true
}
export const entries: Rules = {
  options: { reverse: words("descending desc") },
  others: ["keysOnly"],
  acceptsIndex: true
}
export const promiseWatch: Rules = {
  options: { key: [], prefix, from, until, revision: firstRevision },
  unsupported: [notBounds("span"), { names: ["marks"], advice: "use `subscribe`" }]
}
export const pastChanges: Rules = {
  options: { ...promiseWatch.options, onStart: [] },
  unsupported: [
    notBounds("span"),
    { names: words("reverse descending limit"), advice: "it streams every change, oldest first" }
  ]
}
export const promiseLock: Rules = {
  options: { signal: words("timeout timeoutMillis") },
  unsupported: [
    { names: words("ttl ttlMillis"), advice: "pass `lockTtl` to `connect`" },
    { names: words("grace lease"), advice: "use `SealogLocks`" },
    { names: ["ifAvailable"], advice: "use `withLockIfAvailable`" }
  ]
}
export const locks: Rules = {
  options: { ttl: words("ttlMillis ttlSeconds timeToLive"), grace: ["graceMillis"] }
}
