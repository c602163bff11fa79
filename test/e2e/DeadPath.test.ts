/**
 * SPEC §9: the network between members silently drops all packets, and later recovers. The drops are real.
 */
import { execFile, spawnSync } from "node:child_process"
import { fileURLToPath } from "node:url"
import { promisify } from "node:util"
import { assert, describe, it } from "@effect/vitest"

/** Prepares the network namespace in which the cluster runs, so that packets can be dropped. */
const dropping = [
  "ip link set lo up",
  "tc qdisc add dev lo clsact",
  "tc filter add dev lo ingress bpf da bytecode '1,6 0 0 2,'"
].join(" && ")

const cluster = fileURLToPath(new URL("../support/ProcessDroppedPackets.ts", import.meta.url))

describe("members whose network has dropped every packet", () => {
  it("elect a leader once the network is restored, without waiting for TCP retransmission", async (context) => {
    const { error, status, stderr } = spawnSync("unshare", ["--net", "sh", "-c", dropping])
    if (status !== 0) {
      return context.skip(`no packets are dropped here, reason: ${error?.message ?? stderr}`)
    }
    const ran = await promisify(execFile)("unshare", ["--net", process.execPath, cluster])
    assert.strictEqual(ran.stdout, "leader\n", ran.stderr)
  })
})
