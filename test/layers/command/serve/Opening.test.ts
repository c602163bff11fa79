/** The flags of `sealog serve` reach the node's settings. */
import { expect, it, onTestFinished, vi } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import * as ElectionTimeout from "../../../../src/layers/node/ElectionTimeout.ts"
import * as SettingRules from "../../../../src/layers/node/SettingRules.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"

it.live("`--election-timeout` and `--allow-local-users` reach the node", () =>
  Effect.gen(function* () {
    // A node does not report its settings, but it checks the final settings before it uses them.
    const check = vi.spyOn(SettingRules, "refusalOf")
    onTestFinished(() => check.mockRestore())
    const directory = yield* TemporaryDirectory.make("opening")
    const { lines } = yield* CommandInProcess.start([
      ...["serve", "--data-dir", directory, "--name", "n1", "--listen", "127.0.0.1:0"],
      ...["--ballast-bytes", "0", "--election-timeout", "7s", "--allow-local-users"]
    ])
    yield* lines(1)
    expect(check.mock.lastCall?.[0]).toMatchObject({
      ...ElectionTimeout.settingsOf(7_000),
      electionTicks: 70,
      allowLocalUsers: true
    })
  })
)
