/** The table of operations in SPEC §9 matches the code. Operations with equal rows share a line. */

import { expect, it } from "vitest"
import { find, operations } from "../../../../src/domain/server/api/Operations.ts"
import * as Manual from "../../../support/Manual.ts"

const roles = { call: "checked per call", operator: "node operator" }
const places = { here: "the node", leader: "the leader", member: "the named member" }
const waits = {
  nothing: "-",
  election: "an election",
  leader: "an election or a lost leader",
  cutover: "an election or a cutover",
  outcome: "a definite outcome"
}

const head = "| operations | role | runs at | waits for | counts against |"

function rowOf(tag: string): string {
  const operation = find(tag)!
  const { holds, role, runs, waitsFor } = operation
  const held =
    typeof holds === "function" ? "requests, bytes" : Object.keys(holds).join(", ") || "-"
  const needed = operation.isBetweenMembers
    ? "members"
    : ((roles as Record<string, string>)[role] ?? `\`${role}\``)
  return `${needed} | ${places[runs]} | ${waits[waitsFor]} | ${held} |`
}

function table(): string {
  const groups = new Map<string, Array<string>>()
  for (const tag of Object.keys(operations)) {
    const row = rowOf(tag)
    groups.set(row, [...(groups.get(row) ?? []), `\`${tag}\``])
  }
  const rows = [...groups].map(([row, tags]) => `| ${tags.join(", ")} | ${row}`)
  return [head, "|---|---|---|---|---|", ...rows].join("\n")
}

it("the specification's table of API operations gives each operation the same role, routing and quotas as the code", () => {
  const spec = Manual.page("spec/09-requests-and-connections")
  const from = spec.indexOf(head)
  expect(spec.slice(from, spec.indexOf("\n\n", from))).toBe(table())
})
