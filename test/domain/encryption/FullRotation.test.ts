/** SPEC §7, §8, §18: the record of a full rotation changes once for each command. */
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import * as FullRotation from "../../../src/domain/encryption/FullRotation.ts"
import type { GroupId, LogIndex } from "../../../src/domain/Ids.ts"
import * as Payload from "../../../src/domain/replication/log/Payload.ts"

const at = (index: number) => index as LogIndex
const record = (begun: number, finished: number) => ({
  begunIndex: at(begun),
  finishedIndex: at(finished)
})
const begin = (index: number) => ({ _tag: "BeginRotation", begunIndex: at(index) }) as const
const finish = (index: number) => ({ _tag: "FinishRotation", begunIndex: at(index) }) as const

it.each([
  ["the first rotation begins", undefined, begin(0), record(50, 0)],
  ["the next rotation begins", record(9, 9), begin(9), record(50, 9)],
  ["a running rotation does not begin again", record(9, 0), begin(9), record(9, 0)],
  ["a late request begins no further rotation", record(9, 9), begin(0), record(9, 9)],
  ["a rotation finishes", record(9, 0), finish(9), record(9, 9)],
  ["a restarted rotation outlasts its first run", record(20, 0), finish(9), record(20, 9)],
  ["a late finish changes nothing", record(30, 20), finish(9), record(30, 20)],
  ["no rotation finishes before it begins", undefined, finish(9), undefined]
])("%s", (_, before, command, after) => {
  expect(FullRotation.apply(before, command, at(50))).toEqual(after)
})

it("only a running rotation restarts", () => {
  const restarted = [undefined, record(9, 9), record(9, 4)].map((before) =>
    FullRotation.restarted(before, at(50))
  )
  expect(restarted).toEqual([undefined, record(9, 9), record(50, 4)])
})

it("the commands and the record have fixed bytes", () => {
  const commands = { "10010000000000000009": begin(9), "10020000000000000102": finish(258) }
  for (const [hex, command] of Object.entries(commands)) {
    expect(Payload.encode(command).toString("hex")).toBe(hex)
    expect(Result.getOrThrow(Payload.decode(Buffer.from(hex, "hex")))).toEqual(command)
  }
  const bytes = FullRotation.encode(0 as GroupId, record(9, 4))
  expect(bytes.toString("hex")).toContain("0100000000000000090000000000000004")
  expect(Result.getOrThrow(FullRotation.decode(0 as GroupId, bytes))).toEqual(record(9, 4))
})
