/**
 * The columns or fields that an import leaves out (SPEC §2).
 * Proof: `KeyValueCsv.test.ts`, `KeyValueLines.test.ts`.
 */

/** Matches at the start of a word, so that `release` and `settled` pass. */
const lifetime =
  /(?<![a-z])(p?ttl|exp(?![a-z])|expir|lease|life ?(time|span)|deadline|time ?to ?live|max ?age|not ?after|valid ?(until|till|to|thr|for)|(delete|deletion) ?(at|after|time))/

/** Whether the name suggests that the key should expire. Without the field, the key would be permanent. */
export const isLifetime = (name: string): boolean =>
  lifetime.test(name.replace(/(?<=[a-z])(?=[A-Z])|[_.-]/g, " ").toLowerCase())

/** Whether the content of such a field states no lifetime. */
export const isNoLifetime = (text: string): boolean =>
  /^(0|-1|never|none|null|true|false)$/i.test(text.trim())

export const lifetimeRefusal =
  "this looks like a lifetime, but the key would become permanent. Remove or rename it, or import JSON lines with `expiresAt` in milliseconds since 1970"

/** The part of the pair that a field with this name might hold. */
export const partNamedBy = (name: string): string | undefined =>
  /^\s*(key|value)([ _-]?base64)?\s*$/i.exec(name)?.[1]?.toLowerCase()

const namesMax = 100
const nameLengthMax = 100

/** Adds a name, within bounds. A last "…" stands for further names. */
export function add(names: Set<string>, name: string): void {
  names.add(names.size < namesMax || names.has(name) ? name.slice(0, nameLengthMax) : "…")
}

export const warningOf = (
  kind: "columns" | "fields",
  names: ReadonlySet<string>
): string | undefined =>
  names.size === 0
    ? undefined
    : `these ${kind} were not imported: ${[...names].map((name) => JSON.stringify(name)).join(", ")}`
