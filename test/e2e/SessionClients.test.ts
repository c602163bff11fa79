/**
 * SPEC §7, §9, §12: clients with a session write and read while nodes are killed, stopped and frozen,
 * leaders change, and the cluster goes from plaintext to sealed. The clients see pauses but no errors, and
 * each write is applied once.
 */

import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Result from "effect/Result"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as SessionWriters from "../../scripts/processes/SessionWriters.ts"
import * as RpcIdempotent from "../../src/layers/client/Idempotent.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const killCount = 4
/** Retry limits. A member may not answer in time just after its start, or on a busy machine. */
const gatesMax = 30
const transfersMax = 5

describe("clients with a session", () => {
  it.live("write exactly once while a single node is killed repeatedly", () =>
    Effect.gen(function* () {
      const options = yield* Process.fresh
      let node = yield* Process.serve(options)
      const { address: listen, endpoint } = node
      const writers = yield* SessionWriters.start(Array.from({ length: 8 }, () => endpoint))
      for (let kill = 0; kill < killCount; kill++) {
        yield* writers.more(5, `${kill} kills`)
        yield* Process.stop(node, "SIGKILL")
        node = yield* Process.serve({ ...options, listen })
      }
      yield* writers.more(5, `${killCount} kills`)
      yield* writers.wroteOnce(yield* RpcClientSocket.connect(endpoint))
    })
  )

  it.live("write exactly once through leader failures and a cutover", () =>
    Effect.gen(function* () {
      const { kekFile } = yield* Process.fresh
      const { endpoints, names, ...cluster } = yield* ProcessCluster.start({
        kekFile,
        launch: inPlaintext
      })
      yield* cluster.leader
      // Half of the writers know only one node, which stays up. It may lead, except when a fault hits the
      // leader.
      const [steady, second] = names as [(typeof names)[number], (typeof names)[number]]
      const atSteady = endpoints[0]!
      const writers = yield* SessionWriters.start([
        ...[endpoints, endpoints, endpoints.toReversed()],
        ...[atSteady, atSteady, atSteady]
      ])
      const operator = yield* RpcClientSocket.connect(atSteady)
      const leaderToLose = Effect.gen(function* () {
        // A node that has just restarted may not be following the leader yet.
        const transfer = Effect.retry(operator.call("LeaderTransfer", { nodeName: second }), {
          while: ({ _tag }) => _tag === "LeadershipTransferFailed",
          times: transfersMax
        })
        if ((yield* cluster.leader) === steady) yield* transfer
        return yield* cluster.leader
      }).pipe(Effect.repeat({ until: (name) => name !== steady }))

      for (const signal of ["SIGKILL", "SIGTERM"] as const) {
        yield* writers.more(5, "the beginning")
        const leader = yield* leaderToLose
        yield* cluster.end(leader, signal)
        yield* writers.more(5, `${signal} of the leader`)
        yield* cluster.restart(leader)
      }
      const frozen = yield* leaderToLose
      cluster.signal(frozen, "SIGSTOP")
      yield* writers.more(5, "SIGSTOP of the leader")
      cluster.signal(frozen, "SIGCONT")

      assert.isFalse((yield* operator.call("EnableStorageEnvelope")).wasAlreadyActive)
      yield* writers.more(5, "the first enable")
      const leader = yield* leaderToLose
      const cutover = yield* Effect.forkChild(
        RpcIdempotent.ask(operator.call("EnableRaftEnvelope"))
      )
      yield* cluster.said(leader, /marker appended/)
      yield* cluster.end(leader, "SIGKILL")
      const first = yield* Effect.result(Fiber.join(cutover))
      yield* writers.more(20, "SIGKILL of the leader with the marker")
      yield* cluster.restart(leader)
      // If no other member had the marker, the next leader checks all members, and one of them was down.
      if (Result.isFailure(first)) assert.strictEqual(first.failure._tag, "CapabilityCheckFailed")
      const { cutoverIndex } = yield* RpcIdempotent.ask(operator.call("EnableRaftEnvelope")).pipe(
        Effect.retry({ while: ({ _tag }) => _tag === "CapabilityCheckFailed", times: gatesMax })
      )
      if (Result.isSuccess(first)) assert.strictEqual(cutoverIndex, first.success.cutoverIndex)
      yield* writers.more(5, "the cutover")

      const client = yield* RpcClientSocket.connect(endpoints)
      yield* writers.wroteOnce(client)
      const nodes = yield* Effect.repeat(client.call("EncryptionSurvey"), {
        while: (reports) => reports.some(({ status }) => status?.phase !== 2)
      })
      assert.strictEqual(nodes.length, 3)
      for (const { nodeName, status } of nodes) {
        const sealed = { cutoverIndex, isWrapFlagSet: true, isBarrierClosed: false, hasKek: true }
        assert.deepInclude(status, sealed, nodeName)
      }
      const { listen } = cluster.placeOf(steady)
      const statusResult = yield* Process.sealog("encryption", "status", "--endpoint", listen)
      assert.strictEqual(statusResult.code, 0, statusResult.stderr)
      for (const name of names)
        assert.match(statusResult.stdout, new RegExp(`^\\d +${name} +voter`, "m"))
    })
  )
})
