/**
 * Refuses a sandbox in which Sealog, Effect and LMDB would not recognize a `Buffer` as bytes.
 *
 * A node checks this at its start. A client checks it only in calls with keys, because it can still connect
 * and read a status. Proof: `test/layers/base/runtime/NodeGlobals.test.ts`.
 */
import { Buffer } from "node:buffer"

/** Throws a `TypeError` if the global `Uint8Array` is not Node's own. */
export function check(): void {
  if (Buffer.prototype instanceof Uint8Array) return
  throw new TypeError(
    "Sealog cannot run here, because jsdom or a similar sandbox has replaced Node's Uint8Array. Run this test in the environment `node`, as docs/operate/troubleshooting.md#a-test-hangs-or-fails shows"
  )
}
