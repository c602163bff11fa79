/** The features keep their guarantees when they run together (SPEC §19). */
import * as Effect from "effect/Effect"
import { afterAll, expect, it } from "vitest"
import type { StoredTable } from "../../../src/domain/encryption/names/StoredRows.ts"
import { SessionId } from "../../../src/domain/replication/log/Request.ts"
import { gatheredKey, sessionKey } from "../../../src/domain/store/session/SessionRecord.ts"
import * as Plan from "./Plan.ts"
import * as Quota from "./Quota.ts"
import { missingOf } from "./StoryCampaign.ts"
import { StoryThread } from "./StoryThread.ts"

const seeds = [232, 54, 6]
const thread = new StoryThread()
afterAll(() => thread.end())

it("a simulation that exceeds its time limit is reported as a violation", async () => {
  expect((await thread.answer(1, 0)).violation).toMatch(/^thread: the run has not ended/)
})

it("simulated clusters of one, three and five nodes keep every invariant, with all features turned on for three nodes", async () => {
  const plans = seeds.map((seed) => Plan.of({ seed, schedule: 0 }, {}))
  expect(plans.map(({ program }) => program.founders)).toEqual([1, 3, 5])
  expect(plans[1]!.on).toEqual(new Set(Plan.switches))
  expect(await thread.reachedBy(...seeds)).toEqual(
    expect.arrayContaining(["purge", "rebuilt", "sweep", "full store", "changesTold", "lockTaken"])
  )
})

it("a simulated cluster with a quota can be encrypted, and also fills its store", async () => {
  const seed = 195
  const { on, program } = Plan.of({ seed, schedule: 0 }, {})
  expect([on, program.founding?.isSealed]).toEqual([new Set(["expiry", "quota"]), false])
  expect(await thread.reachedBy(seed)).toEqual(expect.arrayContaining(["cutover", "full store"]))
})

it("the check of the quota excuses a put only if a leader has a damaged row of that client's session", () => {
  const [own, other] = [SessionId.make("ab".repeat(16)), SessionId.make("cd".repeat(16))]
  const filler = new Quota.Filler()
  filler.observer({ name: "n2", tag: "KvOpenSession", payload: { sessionId: own } }, Effect.void)
  const excuses = (key: Buffer, { name = "n1", table = "sessions" as StoredTable } = {}) =>
    filler.excuses({ key: key.toString("latin1"), name, table }, ["n1"])
  expect([excuses(sessionKey(own)), excuses(gatheredKey(own))]).toEqual([true, true])
  expect([
    excuses(sessionKey(other)),
    excuses(sessionKey(own), { name: "n2" }),
    excuses(sessionKey(own), { table: "kv" })
  ]).toEqual([false, false, false])
})

it("the simulator reports an administrative procedure that completed in none of its runs, but only after 200 seeds or more", () => {
  const reached = new Map([["purge", 1]])
  expect(missingOf({ seeds: 200, parts: ["purge"] }, reached)).toEqual(["compact"])
  expect(missingOf({ seeds: 200 }, reached)).toContain("removeSlot")
  expect(missingOf({ seeds: 199 }, reached)).toEqual([])
})
