/** SPEC §15: a procedure raises the level only after a check and a warning, and verifies what it got. */

import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import * as EncryptEverything from "../../../src/layers/procedures/EncryptEverything.ts"
import * as EncryptionChecks from "../../../src/layers/procedures/EncryptionChecks.ts"
import * as LevelCheck from "../../../src/layers/procedures/LevelCheck.ts"
import type { Client } from "../../../src/layers/procedures/ProcedureClient.ts"
import { answering } from "../../support/Answering.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { kek } from "../../support/MemoryNode.ts"
import { stopAt } from "./Program.ts"
import { besideSlowDisk, upgradedCluster, withClient } from "./UpgradedCluster.ts"

const older = { level: Level.automatic }
const current = { ...older, newestLevel: Level.newest }

/** A client of n1. The statuses are those of n1, n2 and so on. */
function clientOf(statuses: ReadonlyArray<object>, raisedLevel?: number): Client {
  const [own, ...others] = statuses.map((status, at) => ({ nodeName: `n${at + 1}`, ...status }))
  const answers = {
    AdminStatus: Effect.succeed(own),
    StatusSurvey: Effect.succeed(others),
    UpgradeToNewest:
      raisedLevel === undefined ? Effect.die("no raise") : Effect.succeed({ level: raisedLevel })
  }
  return answering(answers, { deadlineMillis: 5_000 })
}

describe("the check before a raise", () => {
  it.effect.each([
    [
      ["n2", "n4"],
      [current, older, current, older]
    ],
    // The others may be newer: an older node drops their `newestLevel`.
    [["n1"], [older, older, older]]
  ] as const)("names the members of the previous release: %j", ([nodeNames, statuses]) =>
    Effect.gen(function* () {
      const reason = { _tag: "FormatTooOld", needed: Level.newest, understood: Level.automatic }
      expect(yield* Effect.flip(LevelCheck.check(clientOf(statuses)))).toMatchObject({
        _tag: "CapabilityCheckFailed",
        level: Level.automatic,
        nodes: nodeNames.map((nodeName) => ({ nodeName, reason }))
      })
    })
  )

  it.effect.each([false, true])(
    "warns that the way back closes, and of other processes only on a database: %s",
    (isInDatabase) =>
      Effect.gen(function* () {
        const warnings = yield* LevelCheck.check(clientOf([{ ...current, isInDatabase }]))
        expect(warnings).toEqual([expect.stringContaining("2.0.0 cannot open the store")])
        expect(warnings[0]!.includes("locked out")).toBe(isInDatabase)
      })
  )
})

describe("the raise", () => {
  it.effect("needs no warning and no request at the newest level", () =>
    Effect.gen(function* () {
      const client = clientOf([{ ...current, level: Level.newest }])
      expect(yield* LevelCheck.check(client)).toEqual([])
      yield* LevelCheck.raise(client)
    })
  )

  it.effect("fails if the leader answers with a lower level", () =>
    Effect.gen(function* () {
      const raise = LevelCheck.raise(clientOf([current], Level.automatic))
      expect(yield* Effect.flip(raise)).toMatchObject({
        _tag: "CapabilityCheckFailed",
        level: Level.automatic
      })
    })
  )

  it.effect("is the only way past level 12, and names a silent member", () =>
    Effect.gen(function* () {
      const { cluster, follower, followerName, leader, statuses } = yield* upgradedCluster(false)
      const levels = Effect.map(Effect.sleep("5 seconds"), () =>
        statuses().map(({ level }) => level)
      )
      const oldRequest = withClient((client) => client.call("UpgradeFinish"))
      expect(yield* Effect.provide(oldRequest, follower)).toMatchObject({ level: 12 })
      cluster.isolate(followerName)
      expect(
        yield* Effect.flip(Effect.provide(withClient(LevelCheck.raise), leader))
      ).toMatchObject({
        _tag: "CapabilityCheckFailed",
        nodes: [{ nodeName: followerName }]
      })
      cluster.heal()
      expect(yield* levels).toEqual([12, 12, 12])
      yield* Effect.provide(withClient(LevelCheck.raise), follower)
      expect(yield* levels).toEqual([13, 13, 13])
    }).pipe(Effect.provide([kek(), Logger.layer([])]), (test) => inTime(test, 200_000))
  )
})

describe("the encryption of a store of level 12, through a member that lags behind,", () => {
  /** Runs the first step, which holds the raise, and returns the members' levels. */
  const levelsAfter = (
    beginSealed: boolean,
    lagging: (client: Client) => Client,
    commitMillis = 0
  ) =>
    Effect.gen(function* () {
      const { cluster, follower, followerName, leader, statuses } =
        yield* upgradedCluster(beginSealed)
      const firstStep = withClient((client) =>
        stopAt(EncryptEverything.makeForProgram(lagging(client)), "StepDone")
      )
      yield* besideSlowDisk(
        { disk: cluster.disk(followerName), commitMillis, leader },
        Effect.provide(firstStep, follower)
      )
      return statuses().map(({ level }) => level)
    }).pipe(Effect.scoped, Effect.provide([kek(), Logger.layer([])]), (test) =>
      inTime(test, 200_000)
    )

  /** Knows of no rewrite until it has caught up. */
  const behind = (client: Client): Client => {
    let isBehind = true
    const catchUp = Effect.suspend(() => {
      isBehind = false
      return client.call("CatchUp")
    })
    const encryptionStatus = Effect.map(
      client.call("EncryptionStatus"),
      ({ rewrite, ...status }) => (isBehind ? status : { ...status, rewrite: rewrite! })
    )
    return answering({ CatchUp: catchUp, EncryptionStatus: encryptionStatus }, client)
  }

  it.effect("does not raise a finished store", () =>
    Effect.gen(function* () {
      expect(yield* levelsAfter(true, behind)).toEqual([12, 12, 12])
    })
  )

  it.effect("warns of no raise in a finished store", () =>
    Effect.gen(function* () {
      const { follower } = yield* upgradedCluster(true)
      const check = withClient((client) =>
        EncryptionChecks.begin("operator", behind(client)).check("level")
      )
      expect(yield* Effect.provide(check, follower)).toEqual([])
    }).pipe(Effect.scoped, Effect.provide([kek(), Logger.layer([])]), (test) =>
      inTime(test, 200_000)
    )
  )

  it.effect(
    "raises a plaintext store, even if that member's commits take longer than a survey",
    () =>
      Effect.gen(function* () {
        expect(yield* levelsAfter(false, (client) => client, 3_000)).toEqual([13, 13, 13])
      })
  )
})
