/**
 * Finds the source text of a field in a JSON object, and the place of a slip.
 *
 * Parsing the JSON and printing it again would change the data. For example, 9007199254740993 would be
 * rounded, 1.10 would become 1.1, and fields could be reordered. Proof: `KeyValueLines.test.ts`.
 */

/**
 * Returns the text of a top-level field, exactly as it is written. `json` must be a valid JSON object. If
 * the field occurs twice, the last occurrence counts, as in `JSON.parse`.
 */
export function ofField(json: string, field: string): string | undefined {
  let source: string | undefined
  for (const [name, text] of fieldsOf(json)) if (name === field) source = text
  return source
}

/** Returns the name, the text and the offset of each top-level field. `json` must be a valid JSON object. */
export function* fieldsOf(
  json: string
): Generator<readonly [name: string, source: string, offset: number]> {
  let depth = 0
  let nameFrom = json.indexOf("{") + 1
  let colonAt = -1
  for (let at = nameFrom; at < json.length; at++) {
    const character = json[at]
    if (character === '"') at = closingQuoteAt(json, at)
    else if (character === "{" || character === "[") depth += 1
    else if (depth > 0) depth -= character === "}" || character === "]" ? 1 : 0
    else if (character === ":") colonAt = at
    else if (colonAt >= 0 && (character === "," || character === "}")) {
      yield [JSON.parse(json.slice(nameFrom, colonAt)), json.slice(colonAt + 1, at).trim(), colonAt]
      nameFrom = at + 1
    }
  }
}

/** Returns the offset of a repeated field, whose first value `JSON.parse` would drop. Accepts any text. */
export function repeatedFieldAt(json: string): number | undefined {
  const objects: Array<Set<string>> = []
  let text = ""
  for (let at = 0; at < json.length; at++) {
    const character = json[at]
    if (character === '"') {
      const from = at + 1
      at = closingQuoteAt(json, at)
      text = json.slice(from, at)
    } else if (character === "{") objects.push(new Set())
    else if (character === "}") objects.pop()
    else if (character === ":") {
      const name = text.replace(/\\u([0-9a-f]{4})/gi, (_, hex) =>
        String.fromCharCode(Number.parseInt(hex, 16))
      )
      if (objects.at(-1)?.has(name)) return at
      objects.at(-1)?.add(name)
      text = ""
    }
  }
  return undefined
}

/** Returns the offset of the field or item at this path. `json` must be valid JSON. */
export function offsetOf(json: string, path: ReadonlyArray<string>): number {
  const steps: Array<string | number | undefined> = []
  let textFrom = 0
  for (let at = 0; at < json.length; at++) {
    const character = json[at]!
    if (character <= " ") continue
    if (
      steps.length === path.length &&
      path.every((step, depth) => step === steps[depth]?.toString())
    )
      return at
    const step = steps.at(-1)
    if (character === '"') [textFrom, at] = [at, closingQuoteAt(json, at)]
    else if (character === "{" || character === "[") steps.push(character === "[" ? 0 : undefined)
    else if (character === "}" || character === "]") steps.pop()
    else if (character === ":") steps[steps.length - 1] = JSON.parse(json.slice(textFrom, at))
    else if (character === "," && typeof step === "number") steps[steps.length - 1] = step + 1
  }
  return 0
}

/**
 * Returns the offset at which invalid JSON goes wrong. The parser gives a position only for some slips, so
 * this searches for the longest beginning that only lacks its end.
 */
export function syntaxErrorAt(json: string): number {
  let [from, until] = [0, json.trimEnd().length]
  while (until - from > 1) {
    const length = (from + until) >>> 1
    if (isBeginning(json.slice(0, length))) from = length
    else until = length
  }
  return from
}

function isBeginning(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch (error) {
    const { message } = error as Error
    const position = /at position (\d+)( \(line \d+ column \d+\))?$/.exec(message)?.[1]
    return message.startsWith("Unexpected end") || Number(position) >= text.length
  }
}

/** Returns the line of an offset, counted from 1. */
export const lineAt = (text: string, offset: number): number =>
  text.slice(0, offset).split("\n").length

/** Removes the white space between the tokens of valid JSON. */
export function compact(json: string): string {
  const parts: Array<string> = []
  let from = 0
  for (let at = 0; at < json.length; at++) {
    if (json[at] === '"') at = closingQuoteAt(json, at)
    else if (json[at]! <= " ") {
      if (at > from) parts.push(json.slice(from, at))
      from = at + 1
    }
  }
  return parts.join("") + json.slice(from)
}

function closingQuoteAt(json: string, openingAt: number): number {
  let at = openingAt + 1
  while (at < json.length && json[at] !== '"') at += json[at] === "\\" ? 2 : 1
  return at
}
