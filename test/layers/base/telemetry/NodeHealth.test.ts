/** When a node that serves is well, and when it is ready. */
import { describe, expect, it } from "vitest"
import type { Unready } from "../../../../src/domain/replication/engine/Readiness.ts"
import { NodeHealth } from "../../../../src/layers/base/telemetry/NodeHealth.ts"
import type { NodeStatus } from "../../../../src/services/node/NodeStatus.ts"

const statusOf = (unready: () => Unready | undefined): NodeStatus["Service"] => ({
  read: () => ({ unready: unready() }) as ReturnType<NodeStatus["Service"]["read"]>
})

const textsOf = (health: NodeHealth) => [health.health().text, health.readiness().text]

describe("NodeHealth", () => {
  it("reports a node as healthy from startup, but as ready only once it serves clients", () => {
    const health = new NodeHealth()
    expect(textsOf(health)).toEqual(["ok", "starting"])
    health.waiting("n1 knows this node")
    expect(textsOf(health)).toEqual(["ok", "AdmissionWaiting: n1 knows this node"])
    health.opened(statusOf(() => undefined))
    expect(textsOf(health)).toEqual(["ok", "starting"])
    health.serving()
    expect(textsOf(health)).toEqual(["ok", "ok"])
    expect(health.readiness().isGood).toBe(true)
    health.stopping()
    expect(textsOf(health)).toEqual(["stopping", "stopping"])
    expect(health.readiness().isGood).toBe(false)
  })

  it("reports a removed or halted node as not ready, with the reason, and only the halted node as unhealthy", () => {
    const health = new NodeHealth()
    let unready: Unready | undefined = { reason: "Removed", detail: "stop it" }
    health.opened(statusOf(() => unready))
    health.serving()
    expect(textsOf(health)).toEqual(["ok", "Removed: stop it"])
    expect(health.health().isGood).toBe(true)
    unready = { reason: "Halted", detail: "a disk" }
    expect(textsOf(health)).toEqual(["halted", "Halted: a disk"])
    expect(health.health().isGood).toBe(false)
  })
})
