/** What a node makes of `--bootstrap` and `--join`, with and without data. */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Layer from "effect/Layer"
import * as TemporaryDirectory from "../../../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../../../src/domain/Endpoint.ts"
import { NodeName, type Pin } from "../../../../src/domain/Ids.ts"
import * as BootstrapList from "../../../../src/domain/replication/peer/BootstrapList.ts"
import * as Invitation from "../../../../src/domain/replication/peer/Invitation.ts"
import * as Join from "../../../../src/domain/replication/peer/Join.ts"
import * as JoinSecret from "../../../../src/domain/replication/peer/JoinSecret.ts"
import * as PeerOptions from "../../../../src/layers/node/joining/PeerOptions.ts"
import { Admission } from "../../../../src/services/node/Admission.ts"
import { incarnationOf } from "../../../support/PeerIdentities.ts"

interface Flags {
  readonly bootstrap?: string
  readonly join?: string
  readonly peerListen?: string
  readonly peerAdvertise?: string
  /** The content of the file of `--bootstrap-secret`. */
  readonly secret?: string
}

const nodeName = NodeName.make("n1")
const [first, second, third] = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"]
const list = `n1=${first},n2=${second},n3=${third}`

const planOf = Effect.fnUntraced(function* (flags: Flags, directoryHolds: "log" | "nothing") {
  const directory = yield* TemporaryDirectory.make("peers")
  if (directoryHolds === "log") mkdirSync(join(directory, "log"))
  const secretPath = join(directory, "secret")
  if (flags.secret !== undefined) writeFileSync(secretPath, flags.secret, { mode: 0o600 })
  return yield* PeerOptions.peersOf({
    directory,
    nodeName,
    bootstrap: BootstrapList.parse(flags.bootstrap ?? ""),
    bootstrapSecret: flags.secret === undefined ? undefined : secretPath,
    join: Join.parse(flags.join ?? ""),
    peerListen: Endpoint.parse(flags.peerListen ?? ""),
    peerAdvertise: Endpoint.parse(flags.peerAdvertise ?? ""),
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

it.live.each<readonly [Flags, string | undefined]>([
  [{}, undefined],
  [{ bootstrap: list }, undefined],
  [{ bootstrap: `n2=${second},n1=${first}` }, "--bootstrap"],
  [{ bootstrap: `n2=${second}` }, "--bootstrap"],
  [{ join: second, peerListen: first }, "--join"],
  [{ join: first, peerListen: first }, undefined],
  [{ bootstrap: list, join: second }, "--join"],
  [{ bootstrap: list, join: first }, undefined],
  [{ bootstrap: `n2=${second},n1=${first}`, join: first }, undefined]
])("with the flags %j, n1 follows another node by: %s", ([flags, follows]) =>
  Effect.gen(function* () {
    expect((yield* planOf(flags, "log")).address.follows).toBe(follows)
  })
)

/** A plan opens no socket, so nothing dials or binds these addresses. */
describe("the peer flags of a new node (SPEC §17)", () => {
  const [here, there, everywhere] = ["192.0.2.1:1", "192.0.2.2:1", "0.0.0.0:1"]
  const distantList = `n1=${here},n2=${there}`
  const secret = JoinSecret.make(Buffer.alloc(32, 1)).text
  const invitation = Invitation.format(Endpoint.parse(there)!, "ab".repeat(32) as Pin, secret)

  it.live.each<readonly [string, Flags]>([
    ["BootstrapMissing", { secret }],
    ["PeerAdvertiseMissing", { peerListen: everywhere }],
    ["BootstrapListRefused", { bootstrap: `n1=${first},n2=${first}` }],
    ["PeerListenNotListed", { bootstrap: list, peerListen: second }],
    ["PeerAddressLocal", { bootstrap: `n1=${first},n2=${there}`, secret }],
    ["BootstrapSecretMissing", { bootstrap: distantList }],
    ["PeerListenMissing", { join: second }],
    ["JoinOfItself", { join: first, peerListen: first }],
    ["InvitationMissing", { join: there, peerListen: here }]
  ])("are refused with %s", ([tag, flags]) =>
    Effect.gen(function* () {
      expect((yield* Effect.flip(planOf(flags, "nothing")))._tag).toBe(tag)
    })
  )

  it.live.each<readonly [string, Flags]>([
    ["advertise an address beside a wildcard", { peerListen: everywhere, peerAdvertise: here }],
    [
      "name its place in the list",
      { bootstrap: `n2=${there},n1=${here}`, peerListen: here, secret }
    ],
    ["hold an invitation from another machine", { join: invitation, peerListen: here }]
  ])("are accepted if they %s", ([, flags]) =>
    Effect.gen(function* () {
      expect((yield* planOf(flags, "nothing")).address.given).toEqual(Endpoint.parse(here))
    })
  )

  it.live("yield a join key only from a valid secret", () =>
    Effect.gen(function* () {
      expect(yield* planOf({ bootstrap: list, secret }, "nothing")).toHaveProperty("joinKey")
      expect(yield* planOf({ bootstrap: list, secret: "x" }, "nothing")).not.toHaveProperty(
        "joinKey"
      )
    })
  )
})
