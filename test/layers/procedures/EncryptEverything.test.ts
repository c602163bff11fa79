/** `encryptEverything`, as a program calls it. */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import { ClusterOperations, encryptEverything, KvStore, runProcedure } from "../../../src/client.ts"
import * as Endpoint from "../../../src/domain/Endpoint.ts"
import { DrainTimedOut } from "../../../src/domain/encryption/Errors.ts"
import { MembershipChangeInProgress } from "../../../src/domain/membership/members/Errors.ts"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"
import * as KekProviderNone from "../../../src/layers/encryption/keys/KekProviderNone.ts"
import * as EncryptEverything from "../../../src/layers/procedures/EncryptEverything.ts"
import { answering } from "../../support/Answering.ts"
import { servedNode, servedNodeAt } from "../../support/ServedNode.ts"
import { clientAt, nameOf, stopAt } from "./Program.ts"

const bytes = Buffer.from("written in plaintext")
const put = Effect.flatMap(KvStore, (store) => store.put(bytes, bytes))
const status = Effect.flatMap(ClusterOperations, (cluster) => cluster.encryptionStatus())

describe("encryptEverything", () => {
  it.live(
    "reports its steps in order as JSON-serializable events, and ends with an audit that finds no plaintext",
    () =>
      Effect.gen(function* () {
        const run = yield* clientAt((yield* servedNode).address)
        yield* run(put)
        const events = yield* run(Stream.runCollect(encryptEverything))
        expect(events.map(nameOf).filter((name) => name !== "RewriteProgress")).toEqual([
          ...["storageEnvelope", "StepDone", "dryRun", "StepDone", "cutover", "StepDone"],
          ...["rewrite", "StepDone", "scrub", "ScrubPlanned", "MemberScrubStarted"],
          ...["MemberScrubbed", "StepDone", "audit", "StepDone", "Done"]
        ])
        expect(JSON.parse(JSON.stringify(events))).toEqual(events)
        const last = events.at(-1)
        assert(last?._tag === "Done")
        expect(last.result.isClean).toBe(true)
        expect(last.result.audit.members[0]?.audit?.values.clearCount).toBe(0)
      })
  )

  it.live(
    "does not perform the cutover if it is interrupted just before that step, and finishes when run again",
    () =>
      Effect.gen(function* () {
        const run = yield* clientAt((yield* servedNode).address)
        yield* run(put)
        yield* run(stopAt(encryptEverything, "cutover"))
        expect((yield* run(status)).phase).toBe(1)
        yield* run(stopAt(encryptEverything, "scrub"))
        expect(yield* run(runProcedure(encryptEverything))).toMatchObject({
          isClean: true,
          storageEnvelope: { wasAlreadyActive: true },
          cutover: { wasAlreadyActive: true },
          rewrite: { wasAlreadyBegun: true }
        })
      })
  )

  it.live("retries a drain that times out, and gives up after six attempts", () =>
    Effect.gen(function* () {
      const client = yield* RpcClientSocket.connect(Endpoint.parse((yield* servedNode).address)!)
      const runAfter = (timeOutCount: number) => {
        let attemptCount = 0
        const cutover = Effect.suspend(
          (): Effect.Effect<unknown, unknown> =>
            attemptCount++ < timeOutCount
              ? Effect.fail(new DrainTimedOut({ timeoutMillis: 5 }))
              : client.call("EnableRaftEnvelope")
        )
        return runProcedure(
          EncryptEverything.make(answering({ EnableRaftEnvelope: cutover }, client))
        )
      }
      expect(yield* Effect.flip(runAfter(6))).toBeInstanceOf(DrainTimedOut)
      expect(yield* runAfter(5)).toMatchObject({ isClean: true })
    })
  )

  it.live("waits for the membership changes that replace the node keys", () =>
    Effect.gen(function* () {
      const client = yield* RpcClientSocket.connect(Endpoint.parse((yield* servedNode).address)!)
      const refusedOnce = <A, E>(request: Effect.Effect<A, E>) => {
        const refusals = [Effect.fail(new MembershipChangeInProgress({}))]
        return Effect.suspend(
          (): Effect.Effect<A, E | MembershipChangeInProgress> => refusals.pop() ?? request
        )
      }
      const procedure = EncryptEverything.make(
        answering(
          {
            CutoverDryRun: refusedOnce(client.call("CutoverDryRun")),
            EnableRaftEnvelope: refusedOnce(client.call("EnableRaftEnvelope")),
            RewriteByCopy: refusedOnce(client.call("RewriteByCopy"))
          },
          client
        )
      )
      expect((yield* runProcedure(procedure)).isClean).toBe(true)
    })
  )

  it.live("fails with a typed error and changes nothing if a node has no KEK", () =>
    Effect.gen(function* () {
      const run = yield* clientAt((yield* servedNodeAt({ kek: KekProviderNone.layer })).address)
      const failure = yield* run(Effect.flip(runProcedure(encryptEverything)))
      expect(failure._tag).toBe("CapabilityCheckFailed")
      expect((yield* run(status)).phase).toBe(0)
    })
  )
})
