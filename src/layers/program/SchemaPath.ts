/**
 * Formats the position at which a schema rejected a value, for example `$.lines[2].amount`.
 *
 * The path never contains any part of the value. The keys of a record are data, so they appear as `*`.
 * Proof: `test/layers/program/SchemaBytes.test.ts`.
 */
import type * as SchemaAST from "effect/SchemaAST"
import type * as SchemaIssue from "effect/SchemaIssue"

/** Returns the path of the first issue. */
export function of(root: SchemaIssue.Issue): string {
  let path = "$"
  let parent: SchemaAST.AST | undefined
  let issue: SchemaIssue.Issue | undefined = root
  while (issue !== undefined) {
    if (issue._tag === "Composite") parent = issue.ast
    if (issue._tag === "Pointer") path += issue.path.map((key) => stepOf(parent, key)).join("")
    issue = innerOf(issue)
  }
  return path
}

function innerOf(issue: SchemaIssue.Issue): SchemaIssue.Issue | undefined {
  if ("issues" in issue) return issue.issues[0]
  return "issue" in issue ? issue.issue : undefined
}

function stepOf(parent: SchemaAST.AST | undefined, key: PropertyKey): string {
  if (parent?._tag === "Arrays" && typeof key === "number") return `[${key}]`
  const isDeclared =
    parent?._tag === "Objects" && parent.propertySignatures.some(({ name }) => name === key)
  return isDeclared ? `.${String(key)}` : ".*"
}
