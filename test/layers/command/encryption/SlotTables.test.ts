/** SPEC §18: the closing sentences of the slot commands follow from their results. */
import { expect, it } from "@effect/vitest"
import * as SlotTables from "../../../../src/layers/command/encryption/SlotTables.ts"

it("`rotate-kek` says that the KEK was rotated only if it removed the slot of an old KEK", () => {
  expect(SlotTables.replacementText({ name: "b", removed: [] })).not.toMatch(/rotated|replaced/)
  expect(SlotTables.replacementText({ name: "b", removed: ["a"] })).toMatch(/\(a\).*rotated/)
})

it("`slot remove` names the requested KEK slots that do not exist", () => {
  expect(SlotTables.removalText(["a", "typo"], ["a"])).toContain("no such slot: typo")
})

it("`slot add` says that nodes can start with the new KEK only if every member has its slot", () => {
  expect(SlotTables.additionText("b", [])).toContain("can now be started")
  expect(SlotTables.additionText("b", ["n3"])).not.toContain("can now be started")
})
