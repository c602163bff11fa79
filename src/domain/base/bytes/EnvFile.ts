/**
 * Splits an environment file into its `NAME=VALUE` assignments. Unlike `util.parseEnv`, it never drops a line
 * without reporting it.
 *
 * Lines end in LF, CR LF or CR. A name can follow `export`. A quoted value can span lines. A comment is a
 * line that begins with `#` or `;`, or the rest of a line from a `#` that follows a space or a closing
 * quote.
 * Proof: `test/domain/store/kv/ForeignFormats.test.ts`, `test/layers/command/serve/ConfigFile.test.ts`.
 */

export interface Assignment {
  /** The first line, counted from 1. */
  readonly line: number
  /** Empty if the line is not an assignment. */
  readonly name: string
  /** The value without its quotes. Escapes are not decoded. */
  readonly value: string
  readonly quote?: string
  /** Why the line cannot be read. It never quotes the line. `value` is then only a guess. */
  readonly problem?: string
}

export interface Options {
  /** True if `\"` does not end a value in double quotes. */
  readonly escapesQuotes: boolean
}

export function* parse(content: string, options: Options): Generator<Assignment> {
  const text = `${content.replace(/\r\n?/g, "\n")}\n`
  for (let from = 0, line = 1; from < text.length; ) {
    const { assignment, end } = assignmentAt({ text, from, line }, options)
    if (assignment !== undefined) yield assignment
    for (; from <= end; from++) if (text[from] === "\n") line += 1
  }
}

const head = /^\s*(?:export\s+)?([\p{L}\p{N}_][\p{L}\p{M}\p{N}_./-]*)\s*=/u

/** Reads one assignment or comment. `end` is the position of its last line feed. */
function assignmentAt(
  { from, line, text }: { readonly text: string; readonly from: number; readonly line: number },
  { escapesQuotes }: Options
): { readonly assignment?: Assignment; readonly end: number } {
  const end = text.indexOf("\n", from)
  const first = text.slice(from, end)
  if (/^\s*([#;]|$)/.test(first)) return { end }
  const [beginning, name = ""] = head.exec(first) ?? []
  if (beginning === undefined) {
    return {
      end,
      assignment: { line, name, value: "", problem: "expected NAME=VALUE, or # before a comment" }
    }
  }
  const rest = first.slice(beginning.length)
  const quote = /^\s*(["'`])/.exec(rest)?.[1]
  if (quote === undefined) {
    const value = rest.split(/\s#/, 1)[0]!.trim()
    const problem = "a backslash does not continue a line; put the value in single quotes"
    return {
      end,
      assignment: value.endsWith("\\") ? { line, name, value, problem } : { line, name, value }
    }
  }
  const valueFrom = text.indexOf(quote, from) + 1
  let closingAt = valueFrom
  while (closingAt < text.length && text[closingAt] !== quote) {
    closingAt += escapesQuotes && quote === '"' && text[closingAt] === "\\" ? 2 : 1
  }
  if (closingAt >= text.length) {
    return {
      end,
      assignment: { line, name, value: rest.trim(), problem: "the quote is never closed" }
    }
  }
  const lastEnd = text.indexOf("\n", closingAt)
  const assignment = { line, name, value: text.slice(valueFrom, closingAt), quote }
  if (/^\s*(#|$)/.test(text.slice(closingAt + 1, lastEnd))) return { end: lastEnd, assignment }
  const problem =
    "text follows the closing quote; enclose the whole value in a kind of quote that it does not contain"
  return { end: lastEnd, assignment: { ...assignment, problem } }
}
