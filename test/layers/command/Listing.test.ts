/** SPEC §9: a listing from a node that no leader confirms says that it may be outdated. */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../../src/domain/Endpoint.ts"
import * as Process from "../../support/ProcessSealog.ts"
import type { Script } from "../../support/ProcessStubServices.ts"
import * as StubNode from "../../support/StubNode.ts"

const lacking = Effect.die("this node cannot catch up on request")
const nodes: ReadonlyArray<readonly [Omit<Script, "beforeWrite">, isOutdated: boolean]> = [
  [{}, false],
  [{ confirmed: Effect.succeed(false) }, true],
  [{ confirmed: lacking }, false],
  [{ confirmed: lacking, isLeaderless: true }, true]
]

describe("a command that lists the cluster's state", () => {
  it.live.each(["access list", "member list", "encryption status", "encryption slot list"])(
    "exits with 0, and says that its output may be outdated only if no leader confirmed it: `%s`",
    (line) =>
      Effect.gen(function* () {
        for (const [script, isOutdated] of nodes) {
          const endpoint = yield* StubNode.serve({ ...script, beforeWrite: Effect.void })
          const words = [...line.split(" "), "--endpoint", Endpoint.format(endpoint)]
          const { code, stderr, stdout } = yield* Process.sealog(...words)
          expect([code, stdout.includes("may be outdated")], stderr).toEqual([0, isOutdated])
          const json = JSON.parse((yield* Process.sealog(...words, "--json")).stdout)
          expect(json.mayBeOutdated).toBe(isOutdated ? true : undefined)
        }
      })
  )
})
