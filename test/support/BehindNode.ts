/** One encrypted node behind two ports. The port `behind` has applied no grant, and reaches no leader. */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"
import { NotLeader } from "../../src/domain/replication/engine/Errors.ts"
import * as JoinSecret from "../../src/domain/replication/peer/JoinSecret.ts"
import * as NodeKey from "../../src/domain/replication/peer/NodeKey.ts"
import * as AccessAdminLive from "../../src/layers/membership/AccessAdminLive.ts"
import { AccessAdmin } from "../../src/services/membership/AccessAdmin.ts"
import { RaftEngine } from "../../src/services/replication/RaftEngine.ts"
import { enableStorage } from "./NodeCalls.ts"
import { servedNode, serving } from "./ServedNode.ts"

export const behindNode = Effect.gen(function* () {
  const { address: current, node } = yield* servedNode
  yield* Effect.provideContext(enableStorage, node)
  const admin = Context.get(node, AccessAdmin)
  const { key, text: secret } = JoinSecret.make(Buffer.alloc(32, 7))
  const pin = NodeKey.pinOf(key)
  const { fingerprint } = yield* admin.add({
    name: "app",
    role: "admin",
    prefix: new Uint8Array(),
    pin
  })
  const readIndex = Effect.fail(new NotLeader({ leader: undefined }))
  const cutOff = Context.add(node, RaftEngine, { ...Context.get(node, RaftEngine), readIndex })
  const own = yield* Effect.provideContext(Layer.build(Layer.fresh(AccessAdminLive.layer)), cutOff)
  const lagging = { ...Context.get(own, AccessAdmin), current: () => new Map() }
  const behindServices = Context.add(node, AccessAdmin, lagging)
  const { address: behind } = yield* serving(behindServices)
  return {
    admin,
    behind,
    behindServices,
    current,
    node,
    credentials: { key, fingerprint },
    fileOf: (...endpoints: [string, ...Array<string>]) =>
      AccessFile.format({ name: "app", endpoints, fingerprint, secret })
  }
})
