/** SPEC §7: lists work between 1.4.0 and this release, and no way in returns the wrong order. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ReleasedPrograms from "../../scripts/processes/ReleasedPrograms.ts"
import { connect, Kv, KvOperation, SealogClient } from "../../src/client.ts"
import * as CommandInProcess from "../support/CommandInProcess.ts"
import { fresh } from "../support/ProcessSealog.ts"
import { servedGateway } from "../support/ServedGateway.ts"
import { servedNode } from "../support/ServedNode.ts"

const commit = "9f9640bb"
const program = await ReleasedPrograms.commandOf(commit)
const missing = `no history here, reason: ${commit} is not in it`
const fill = Kv.txn({ onSuccess: [KvOperation.put("a", "1"), KvOperation.put("b", "2")] })

it.live(
  "a node of 1.4.0 serves ascending range reads, and every client fails if it asks that node for reverse order",
  (context) =>
    Effect.gen(function* () {
      if (program === undefined) return context.skip(missing)
      const { address } = yield* NodeProcess.serve({ ...(yield* fresh), launch: { program } })
      const message = expect.stringContaining("upgrade every node")
      yield* Effect.gen(function* () {
        yield* fill
        const { next } = yield* Kv.page({ limit: 1 })
        expect((yield* Kv.page({ limit: 1, after: next })).entries).toMatchObject([{ key: "b" }])
        const defect = yield* Effect.catchDefect(
          Kv.page({ limit: 1, reverse: true }),
          Effect.succeed
        )
        expect(defect).toMatchObject({ name: "TypeError", message })
        const { ask } = yield* servedGateway()
        expect(yield* Effect.promise(() => ask("GET /v1/keys?reverse=true"))).toMatchObject({
          status: 400,
          body: { message }
        })
      }).pipe(Effect.scoped, Effect.provide(SealogClient.layer({ endpoints: [address] })))
      yield* Effect.promise(async () => {
        const client = await connect({ endpoints: [address] })
        await expect(client.range({ reverse: true }).finally(client.close)).rejects.toMatchObject({
          name: "TypeError",
          message
        })
      })
      const command = yield* CommandInProcess.run([
        "kv",
        "range",
        "--reverse",
        "--endpoint",
        address
      ])
      expect(command).toMatchObject({ code: 1, stdout: "", stderr: message })
    })
)

it.live(
  "a client of 1.4.0 can page through a range read on a node of the current release",
  (context) =>
    Effect.gen(function* () {
      if (program === undefined) return context.skip(missing)
      const { address, node } = yield* servedNode
      yield* Effect.provideContext(fill, node)
      const line = `kv range --all --limit 1 --endpoint ${address}`.split(" ")
      expect((yield* NodeProcess.runReleased(program, ...line)).stdout.trim()).toBe("a\t1\nb\t2")
    })
)
