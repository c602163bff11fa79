/** The settings of `serve --election-timeout`. */
import { expect, it } from "vitest"
import * as Limits from "../../../src/domain/Limits.ts"
import * as ElectionTimeout from "../../../src/layers/node/ElectionTimeout.ts"
import { defaults } from "../../../src/layers/node/NodeConfigLive.ts"
import * as SettingRules from "../../../src/layers/node/SettingRules.ts"

it("the shortest election time-out changes no setting", () => {
  expect(defaults).toMatchObject(ElectionTimeout.settingsOf(ElectionTimeout.millisMin))
})

it.each([1_050, 3_000, ElectionTimeout.millisMax])(
  "with an election time-out of %d ms, a request outlasts a failover, and ends before its client gives up",
  (millis) => {
    const settings = { ...defaults, ...ElectionTimeout.settingsOf(millis) }
    expect(SettingRules.refusalOf(settings, defaults)).toBeUndefined()
    expect(settings.electionTicks * settings.tickMillis).toBeGreaterThanOrEqual(millis)
    expect(settings.peerConnectTimeoutMillis).toBe(millis)
    expect(settings.capabilityTimeoutMillis).toBeGreaterThan(millis)
    for (const waitMillis of [settings.proposalTimeoutMillis, settings.readTimeoutMillis]) {
      expect(waitMillis).toBeGreaterThan(2 * millis)
      expect(waitMillis).toBeLessThan(Limits.retryMillisDefault)
    }
  }
)
