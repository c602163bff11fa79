/** What a node makes of `--bootstrap` and `--join`, with and without data. */
import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as TemporaryDirectory from "../../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../../src/domain/Endpoint.ts"
import { NodeName } from "../../../src/domain/Ids.ts"
import * as BootstrapList from "../../../src/domain/peer/BootstrapList.ts"
import * as Join from "../../../src/domain/peer/Join.ts"
import * as PeerOptions from "../../../src/layers/admission/PeerOptions.ts"
import { Admission } from "../../../src/services/admission/Admission.ts"
import { incarnationOf } from "../../support/PeerIdentities.ts"

interface Flags {
  readonly bootstrap?: string
  readonly join?: string
  readonly peerListen?: string
}

const nodeName = NodeName.make("n1")
const [first, second, third] = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"]
const list = `n1=${first},n2=${second},n3=${third}`

const planOf = Effect.fnUntraced(function* (flags: Flags, directoryHolds: "log" | "nothing") {
  const directory = yield* TemporaryDirectory.make("peers")
  if (directoryHolds === "log") mkdirSync(join(directory, "log"))
  return yield* PeerOptions.peersOf({
    directory,
    nodeName,
    bootstrap: BootstrapList.parse(flags.bootstrap ?? ""),
    bootstrapSecret: undefined,
    join: Join.parse(flags.join ?? ""),
    peerListen: Endpoint.parse(flags.peerListen ?? ""),
    peerAdvertise: undefined,
    hasKek: false
  })
})

describe("both --bootstrap and --join", () => {
  const both = { bootstrap: list, join: second }

  it.live("are refused for a new directory", () =>
    Effect.gen(function* () {
      expect((yield* Effect.flip(planOf(both, "nothing")))._tag).toBe("TwoWaysIntoCluster")
    })
  )

  it.live.each([
    ["the list alone would do", both, { listed: Endpoint.parse(first) }],
    [
      "the list has its former address",
      { ...both, peerListen: "127.0.0.1:4" },
      { given: Endpoint.parse("127.0.0.1:4") }
    ]
  ] as const)("let a member start if %s, but admit no node", ([, flags, expected]) =>
    Effect.gen(function* () {
      const { address, admission } = yield* planOf(flags, "log")
      expect(address).toMatchObject(expected)
      const admit = Admission.use((it) => it.admit({ nodeName, incarnation: incarnationOf(1) }))
      const refusal = yield* Effect.flip(Effect.provide(admit, admission as Layer.Layer<Admission>))
      expect(refusal.message).toContain("were both given")
    })
  )
})

it.live.each<readonly [Flags, ReadonlyArray<string>]>([
  [{}, []],
  [{ bootstrap: list }, ["n2", "n3"]],
  [{ bootstrap: `n1=${first}` }, []],
  [{ bootstrap: `n2=${second}` }, ["n2"]],
  [{ join: second, peerListen: first }, [second]],
  [{ join: first, peerListen: first }, []],
  [{ bootstrap: `n1=${first}`, join: second }, [second]],
  [{ bootstrap: `n1=${first}`, join: first }, []]
])("the flags %j of n1 name these other nodes: %j", ([flags, otherNodes]) =>
  Effect.gen(function* () {
    expect((yield* planOf(flags, "log")).address.otherNodes).toEqual(otherNodes)
  })
)
