/**
 * Finds the source text of a field in a JSON object.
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

/** Returns the name and the text of each top-level field. `json` must be a valid JSON object. */
export function* fieldsOf(json: string): Generator<readonly [name: string, source: string]> {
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
      yield [JSON.parse(json.slice(nameFrom, colonAt)), json.slice(colonAt + 1, at).trim()]
      nameFrom = at + 1
    }
  }
}

/** Whether an object has a field twice, of which `JSON.parse` would drop the first. Accepts any text. */
export function hasRepeatedField(json: string): boolean {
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
      if (objects.at(-1)?.has(name)) return true
      objects.at(-1)?.add(name)
      text = ""
    }
  }
  return false
}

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
