import type { Socket } from "node:net"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Pin } from "../../../../src/domain/Ids.ts"
import * as Limits from "../../../../src/domain/Limits.ts"
import type { Caller } from "../../../../src/domain/membership/access/AccessPolicy.ts"
import { type Holder, Quotas } from "../../../../src/domain/server/shares/Quotas.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import { ConnectionQuotas } from "../../../../src/layers/server/rpc/ConnectionQuotas.ts"
import { NodeConfig } from "../../../../src/services/node/NodeConfig.ts"

it.effect(
  "a client with an access file may open `ownedSessionsMax` connections, but unknown clients may open only 16",
  () =>
    Effect.gen(function* () {
      const { clientConnectionsMax: connectionsMax } = yield* NodeConfig
      const others = { requests: 1, bytes: 1, watches: 1, audits: 1, snapshots: 1 }
      const keptOf = (holder?: Holder) => {
        const open = new Set(Array.from({ length: 2_000 }, () => ({}) as Socket))
        const quotas = new ConnectionQuotas({
          shares: new Quotas({ ...others, connections: connectionsMax }),
          connectionsMax,
          holderOf: () => holder,
          refuse: (socket) => void open.delete(socket)
        })
        for (const socket of [...open]) {
          quotas.enter(socket)
          if (holder !== undefined) quotas.identify(socket, {} as Caller)
        }
        return open.size
      }
      expect(keptOf("web" as Pin)).toBe(Limits.ownedSessionsMax)
      expect(keptOf("strangers")).toBe(16)
      expect(keptOf()).toBe(256)
    }).pipe(Effect.provide(NodeConfigLive.layer({})))
)
