/** SPEC §15: another machine takes the place of one that died, by one command that can be given again. */
import { rmSync } from "node:fs"
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, json, sealog } from "../support/ProcessSealog.ts"

it.live("`member replace` replaces a dead member, and refuses a working member", () =>
  Effect.gen(function* () {
    const all = yield* ProcessCluster.places(3)
    const [one, , three] = all as [ProcessCluster.Place, ProcessCluster.Place, ProcessCluster.Place]
    const { nodes } = yield* ProcessCluster.founded(all)
    yield* ProcessCluster.put([one], "greeting", "hello")
    const replace = ["member", "replace", "n3", "--endpoint", one.listen]
    assertRefused(yield* sealog(...replace), /n3 is connected, so nothing was done.*MemberIsThere/)
    nodes[2]!.kill("SIGKILL")
    yield* nodes[2]!.end
    rmSync(three.directory, { recursive: true })
    const first = yield* answered(
      Effect.map(sealog(...replace, "--json"), (ended) =>
        ended.code === 0 ? (json(ended) as { readonly removed?: number }) : undefined
      )
    )
    expect(first.removed).toBe(3)
    expect((yield* sealog(...replace)).stdout).toMatch(/--peer-listen.*\n--join /)
    // The line was lost, say.
    const again = json(yield* sealog(...replace, "--json")) as { readonly join: string }
    expect(again).not.toHaveProperty("removed")
    yield* ProcessCluster.serveAt(three, ["--join", again.join, "--peer-listen", three.peer])
    assert.strictEqual(yield* ProcessCluster.get(three, "greeting"), "hello")
    assertRefused(yield* sealog(...replace), /MemberIsThere/)
  })
)
