/**
 * Formats a node's JSON log line for a reader who follows several nodes at once. It keeps the time, the
 * message, and the fields that vary between lines.
 *
 * Any other line is passed through unchanged. Proof: `test/start/Plan.test.ts`.
 */

interface LogLine {
  readonly timestamp: string
  readonly level: string
  readonly message: string
  readonly annotations: Readonly<Record<string, unknown>>
}

/** These fields are redundant: the line's prefix names the node, and the message describes the event. */
const omittedFields: ReadonlySet<string> = new Set(["node", "group", "event"])

export function readable(line: string): string {
  const parsed = parse(line)
  if (parsed === undefined) return line
  const { annotations, level, message, timestamp } = parsed
  const time = timestamp.slice("2026-01-01T".length, -1)
  const severity = level === "INFO" ? [] : [level]
  const fields = Object.entries(annotations)
    .filter(([name]) => !omittedFields.has(name))
    .map(([name, value]) => `${name}=${typeof value === "string" ? value : JSON.stringify(value)}`)
  return [time, ...severity, message, ...fields].join("  ")
}

/**
 * Whether the line needs no attention. Nodes lose and find each other whenever one starts or stops, and the
 * supervisor reports those moments itself.
 */
export function isRoutine(line: string): boolean {
  const parsed = parse(line)
  const event = parsed?.annotations.event
  return parsed?.level === "INFO" || event === "PeerAway" || event === "LeadershipLost"
}

function parse(line: string): LogLine | undefined {
  if (!line.startsWith('{"message":')) return undefined
  try {
    return JSON.parse(line) as LogLine
  } catch {
    return undefined
  }
}
