/** Searches output for secret bytes, in every encoding in which they could have leaked. */

/**
 * Returns the part of the base64 text that does not depend on the surrounding bytes, for all 3 alignments.
 */
const base64Cores = (bytes: Buffer): ReadonlyArray<string> =>
  [0, 1, 2].map((offset) => {
    const shifted = Buffer.concat([Buffer.alloc(offset), bytes]).toString("base64")
    return shifted.slice(offset === 0 ? 0 : 4, -4)
  })

const forms = (bytes: Buffer): ReadonlyArray<string> => {
  const numbers = [...bytes]
  return [
    bytes.toString("utf8"),
    bytes.toString("latin1"),
    bytes.toString("hex"),
    bytes.toString("hex").toUpperCase(),
    numbers.join(","),
    numbers.map((byte) => `%${byte.toString(16).padStart(2, "0")}`).join(""),
    JSON.stringify(bytes.toString("latin1")).slice(1, -1),
    ...base64Cores(bytes).flatMap((core) => [core, core.replaceAll("+", "-").replaceAll("/", "_")])
  ]
}

/**
 * Lists the secrets that occur in the text, each with its encoding. The search also runs without
 * whitespace, because `util.inspect` puts spaces between digits.
 */
export function found(
  text: string,
  secrets: Readonly<Record<string, Uint8Array>>
): ReadonlyArray<string> {
  const compact = text.replace(/\s+/g, "")
  return Object.entries(secrets).flatMap(([name, secret]) =>
    forms(Buffer.from(secret))
      .filter((form) => text.includes(form) || compact.includes(form))
      .map((form) => `${name} as ${JSON.stringify(form)}`)
  )
}
