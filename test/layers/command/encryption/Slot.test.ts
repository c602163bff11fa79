/** What `sealog encryption slot add` shows while it waits, and if it ends early. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../../../src/domain/Endpoint.ts"
import { SlotRefused } from "../../../../src/domain/encryption/Errors.ts"
import type {
  Incarnation,
  KeyId,
  LogIndex,
  MemberId,
  NodeName
} from "../../../../src/domain/Ids.ts"
import type { MemberStatus } from "../../../../src/services/membership/ClusterAdmin.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import * as Process from "../../../support/ProcessSealog.ts"
import type { Script } from "../../../support/ProcessStubServices.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import * as StubNode from "../../../support/StubNode.ts"

const away: MemberStatus = {
  id: 3 as MemberId,
  nodeName: "n3" as NodeName,
  incarnation: "3".repeat(32) as Incarnation,
  address: "127.0.0.1:1",
  endpoint: undefined,
  role: "voter",
  isLeader: false,
  isConnected: false,
  match: undefined,
  lag: undefined
}
const key = {
  ...{ id: 7 as KeyId, purpose: "storage" as const, isActive: true },
  ...{ createdIndex: 3 as LogIndex, ageEntries: 1 }
} as const
const added = { index: 5 as LogIndex, wasAlreadyThere: false }

const serve = (script: Omit<Script, "beforeWrite">) =>
  Effect.map(
    StubNode.serve({ ...script, status: { keys: [key] }, beforeWrite: Effect.void }),
    Endpoint.format
  )

describe("`sealog encryption slot add`, which adds a KEK,", () => {
  it.live(
    "prints at once which unreachable member it is waiting for, and how long it will wait",
    () =>
      Effect.gen(function* () {
        const address = yield* serve({
          addSlot: () => Effect.succeed(added),
          members: () => [away]
        })
        const kekFile = join(yield* Process.temporaryDirectory, "kek")
        writeFileSync(kekFile, Buffer.alloc(32, 1), { mode: 0o600 })
        const line = ["encryption", "slot", "add", "2027", "--kek-file", kekFile]
        const running = yield* CommandInProcess.start([...line, "--endpoint", address])
        expect(yield* running.errorLines(1)).toEqual([
          "sealog: waiting up to 30 s for n3 to apply the change: n3 does not answer"
        ])
        yield* running.interrupt
        assert.strictEqual((yield* running.end).code, 130)
      })
  )
})

describe("`sealog encryption slot add --recovery`", () => {
  const line = ["encryption", "slot", "add", "safe", "--recovery"]
  const digits = /^ {2}(\d{6}-){7}\d{6}$/m

  it.live("prints the recovery key before it adds that key's KEK slot to the cluster", () =>
    Effect.gen(function* () {
      const address = yield* serve({ addSlot: () => Effect.never })
      const running = yield* CommandInProcess.start([...line, "--endpoint", address])
      expect((yield* running.lines(4)).join("\n")).toMatch(digits)
      yield* running.interrupt
      assert.strictEqual((yield* running.end).code, 130)
    })
  )

  it.live(
    "with --json still prints the recovery key if it is interrupted when the KEK slot may already have been added",
    () =>
      Effect.gen(function* () {
        const asked = yield* Deferred.make<void>()
        const address = yield* serve({
          addSlot: () => Effect.andThen(Deferred.succeed(asked, undefined), Effect.never)
        })
        const running = yield* CommandInProcess.start([...line, "--json", "--endpoint", address])
        yield* Deferred.await(asked)
        yield* running.interrupt
        const ended = yield* running.end
        expect(Process.json(ended, 130)).toMatchObject({
          name: "safe",
          kind: "recovery",
          recoveryKey: expect.stringMatching(/^(\d{6}-){7}\d{6}$/)
        })
      })
  )

  it.live("with --json prints no recovery key if the cluster refuses the new KEK slot", () =>
    Effect.gen(function* () {
      const refusal = new SlotRefused({ slotName: "safe", reason: "nameTaken" })
      const address = yield* serve({ addSlot: () => Effect.fail(refusal) })
      const refused = yield* Process.sealog(...line, "--json", "--endpoint", address)
      Process.assertRefused(refused, /choose another name/)
      expect(Process.json(refused, 1)).toMatchObject({ error: "SlotRefused" })
    })
  )

  it.live("warns that it ignores a KEK flag, but does not warn of a variable", () =>
    Effect.gen(function* () {
      const to = ["--endpoint", (yield* servedNode).address]
      yield* Process.succeed("encryption", "enable-storage-envelope", ...to)
      const environment = { SEALOG_KEK_FILE: "escrow" }
      const quiet = yield* CommandInProcess.run([...line, ...to], { environment })
      expect([quiet.code, quiet.stderr]).toEqual([0, ""])
      for (const [at, flag] of [["--kek-file", "escrow"], ["--kek-command=false"]].entries()) {
        const { code, stderr } = yield* Process.sealog(...line.with(3, `s${at}`), ...flag, ...to)
        expect(stderr).toMatch(/^warning: --kek-(file|command) is ignored, because --recovery.*\n$/)
        expect(code).toBe(0)
      }
    })
  )

  it.live("prints no recovery key if the KEK slot cannot be added", () =>
    Effect.gen(function* () {
      const { address } = yield* servedNode
      const run = (...words: ReadonlyArray<string>) =>
        Process.sealog(...words, "--endpoint", address)
      const early = yield* run(...line)
      Process.assertRefused(early, /`sealog encryption enable`/)
      yield* run("encryption", "enable-storage-envelope")
      const first = yield* run(...line)
      expect([first.code, first.stderr]).toEqual([0, ""])
      expect(first.stdout).toMatch(digits)
      expect(first.stdout).toMatch(
        /slot safe was added: its recovery key can decrypt the cluster's data\n$/
      )
      const again = yield* run(...line)
      Process.assertRefused(again, /choose another name/)
      expect([early.stdout, again.stdout]).toEqual(["", ""])
    })
  )
})
