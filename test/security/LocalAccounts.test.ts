/** Without an access file, a node's loopback ports serve only its own account and root. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as AccessPolicy from "../../src/domain/membership/access/AccessPolicy.ts"
import * as LoopbackOwner from "../../src/layers/base/socket/LoopbackOwner.ts"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as PeerListener from "../../src/layers/replication/peer/Listener.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import { LogLines } from "../support/LogLines.ts"
import * as Process from "../support/ProcessSealog.ts"
import { servedNode, servedNodeAt } from "../support/ServedNode.ts"
import * as Sockets from "../support/Sockets.ts"

const ownedBy = (owner: () => LoopbackOwner.Owner) =>
  Effect.provideService(LoopbackOwner.Current, () => Effect.sync(owner))

it.live("another account reads and changes nothing, and is told of both cures", () =>
  Effect.gen(function* () {
    let owner: LoopbackOwner.Owner = "own"
    const { address } = yield* ownedBy(() => owner)(servedNode)
    const sealog = (line: string) =>
      CommandInProcess.run(line.split(" "), { environment: { SEALOG_ENDPOINT: address } })
    yield* sealog("kv put a secret")
    owner = "other"
    for (const line of [
      "kv get a",
      "kv put a b",
      "kv watch a",
      "encryption enable-storage-envelope"
    ])
      Process.assertRefused(yield* sealog(line), /and root\. .*access file.*--allow-local-users/)
    owner = "unknown"
    Process.assertRefused(yield* sealog("kv get a"), /cannot tell.*--allow-local-users/)
    owner = "own"
    expect((yield* sealog("kv get a")).stdout).toBe("secret\n")
  })
)

it.live("`allowLocalUsers` admits every account", () =>
  Effect.gen(function* () {
    const served = servedNodeAt({ settings: { allowLocalUsers: true } })
    const client = yield* PlainClient.connect((yield* ownedBy(() => "other")(served)).endpoint)
    yield* client.put("a", "b")
  })
)

it("a closed cluster does not advise the flag, which would not help", () => {
  const caller = AccessPolicy.callerOf({ _tag: "Stranger", account: "other" }, () => true)
  const refusal = AccessPolicy.refusalOf(new Map(), caller, "KvGet", {})
  expect(refusal?.message).toContain("this cluster requires an access file")
})

it.live("other accounts cannot use up the connections", () =>
  Effect.gen(function* () {
    let owner: LoopbackOwner.Owner = "other"
    const served = servedNodeAt({ settings: { clientConnectionsMax: 8 } })
    const { endpoint } = yield* ownedBy(() => owner)(served)
    for (let count = 0; count < 10; count++)
      yield* Effect.flip((yield* PlainClient.connect(endpoint)).get("a"))
    owner = "own"
    yield* (yield* PlainClient.connect(endpoint)).put("a", "b")
  })
)

it.live("the peer port closes another account's connection that has no key", () => {
  const log = new LogLines()
  let owner: LoopbackOwner.Owner = "other"
  let acceptedCount = 0
  return Effect.gen(function* () {
    const accept = () => Effect.sync(() => acceptedCount++)
    const address = yield* PeerListener.listen({ host: "127.0.0.1", port: 0 }, accept, () => true)
    const visit = Effect.flatMap(Sockets.connecting(address), (end) =>
      Sockets.until(() => end.isClosed || end.isEnded)
    )
    yield* visit
    expect([acceptedCount, log.warnings[0]?.message]).toEqual([
      0,
      expect.stringMatching(/another account.*--allow-local-users/)
    ])
    owner = "own"
    yield* visit
    expect(acceptedCount).toBe(1)
  }).pipe(
    ownedBy(() => owner),
    Effect.provide([NodeConfigLive.layer(), Logger.layer([log.logger])])
  )
})
