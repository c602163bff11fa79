/** What the line on a terminal says. */
import { EventEmitter } from "node:events"
import { expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as TestClock from "effect/testing/TestClock"
import type { NodeName } from "../../../src/domain/Ids.ts"
import type { NodeStatus } from "../../../src/domain/server/api/AdminApi.ts"
import { logOf, passOf } from "../../../src/layers/command/MemberProgress.ts"
import { CommandProcess } from "../../../src/layers/command/Process.ts"
import { lineOf, make, Waiting } from "../../../src/layers/command/Progress.ts"

const mebibyte = 2 ** 20
it.each([
  [{ unit: "keys" }, 12_000, 3_000, "12,000 keys, 4,000 keys/s"],
  [{ unit: "bytes" }, 30 * mebibyte, 2_000, "30.0 MiB, 15.0 MiB/s"],
  [
    { unit: "bytes", total: 2_048 * mebibyte },
    512 * mebibyte,
    8_000,
    "25 % of 2.00 GiB, 64.0 MiB/s, 24 s left"
  ],
  [
    { unit: "bytes", total: 61 * mebibyte },
    mebibyte,
    2_000,
    "1 % of 61.0 MiB, 0.5 MiB/s, 2 min left"
  ],
  [{ unit: "bytes", total: 10 }, 0, 2_000, "0.0 MiB, 0.0 MiB/s"],
  [{ unit: "bytes", total: 0 }, 0, 2_000, "0.0 MiB, 0.0 MiB/s"],
  [
    { unit: "keys", total: 48_000, totalIs: "about" },
    12_000,
    3_000,
    "12,000 of about 48,000 keys, 4,000 keys/s, about 9 s left"
  ],
  [{ unit: "keys", total: 900, totalIs: "about" }, 1_000, 1_000, "1,000 keys, 1,000 keys/s"]
] as const)(
  "the progress line shows the amount done, the rate and, if known, the time left (task %j, %d done in %d ms)",
  (task, done, millis, line) => {
    expect(lineOf(task, done, millis)).toBe(line)
  }
)

it("the progress line measures a node's rate from its first progress report, and starts again if the reported amount drops", () => {
  const waiting = new Waiting("n4 receives the log", 0)
  const seen = (done: number) => ({ unit: "entries", done, total: 1_000 }) as const
  const lines = [
    waiting.lineAt(2_000, undefined),
    waiting.lineAt(3_000, seen(500)),
    waiting.lineAt(4_000, seen(600)),
    waiting.lineAt(5_000, seen(100)),
    waiting.lineAt(6_000, seen(400))
  ]
  expect(lines).toEqual([
    "n4 receives the log, 2 s so far",
    "n4 receives the log, 3 s so far",
    "n4 receives the log: 60 % of 1,000 entries, 100 entries/s, 4 s left",
    "n4 receives the log, 5 s so far",
    "n4 receives the log: 40 % of 1,000 entries, 300 entries/s, 2 s left"
  ])
})

it.effect(
  "work begins while the query for its size hangs, and a late answer reaches the line",
  () =>
    Effect.gen(function* () {
      const lines: Array<string> = []
      const stderr = Object.assign(new EventEmitter(), {
        isTTY: true,
        write: (text: string) => lines.push(text)
      })
      const size = yield* Deferred.make<number>()
      const progress = yield* make({ unit: "keys" }, Deferred.await(size)).pipe(
        Effect.provideService(CommandProcess, { stderr } as never)
      )
      progress.add(100)
      yield* TestClock.adjust("2 seconds")
      expect(lines.at(-1)).toContain("100 keys, 50 keys/s")
      yield* Deferred.succeed(size, 400)
      yield* TestClock.adjust("2 seconds")
      expect(lines.at(-1)).toContain("25 % of 400 keys")
      expect(() => stderr.emit("error", new Error("EIO")), "a closed terminal").not.toThrow()
    })
)

type Fields = { readonly lastIndex?: number; readonly commitIndex?: number } & Pick<
  Partial<NodeStatus>,
  "audit"
>
const status = (nodeName: string, fields: Fields) =>
  ({ nodeName, lastIndex: 0, commitIndex: 0, ...fields }) as unknown as NodeStatus

it("the progress of an audit or scrub is the sum over all members, and is unknown if no member reports any", () => {
  const audit = { seenCount: 10, rowCount: 100 }
  const statuses = [status("n1", { audit }), status("n2", {}), status("n3", { audit })]
  expect(passOf(statuses, "audit")).toEqual({
    ...{ unit: "rows", done: 20, total: 200, totalIs: "about" }
  })
  expect(passOf(statuses, "scrub")).toBeUndefined()
})

it("a node whose lag grows gets no estimate, but the advice to slow down the writers", () => {
  const statuses = [
    status("n1", { fallingBehind: ["n4" as NodeName] }),
    status("n4", { lastIndex: 40 })
  ]
  expect(new Waiting("n4 receives the log", 0).lineAt(1, logOf(statuses, "n4" as NodeName))).toBe(
    "n4 receives the log: its lag grows, so slow down the writers"
  )
})

it("a node's progress in catching up is unknown until it has part of the log", () => {
  const n1 = status("n1", { lastIndex: 90, commitIndex: 80 })
  const of = (...others: ReadonlyArray<NodeStatus>) => logOf([n1, ...others], "n4" as NodeName)
  expect([of(), of(status("n4", {}))]).toEqual([undefined, undefined])
  expect(of(status("n4", { lastIndex: 40 }))).toEqual({ unit: "entries", done: 40, total: 80 })
})
