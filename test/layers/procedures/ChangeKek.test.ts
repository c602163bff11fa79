/** `changeKek`, as a program calls it. */
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import {
  ClusterOperations,
  changeKek,
  KeyEncryptionKey,
  runProcedure
} from "../../../src/client.ts"
import { KekProvider } from "../../../src/index.ts"
import { awaitMembers, make } from "../../../src/layers/procedures/ChangeKek.ts"
import { answering } from "../../support/Answering.ts"
import { inTime } from "../../support/FrontedCluster.ts"
import { servedNode, servedNodeAt } from "../../support/ServedNode.ts"
import { clientAt, nameOf, stopAt } from "./Program.ts"

const kek = new KeyEncryptionKey(new Uint8Array(32).fill(99))
const change = changeKek({ name: "next", kek })
const enable = Effect.flatMap(ClusterOperations, (cluster) => cluster.enableStorageEnvelope())
const slots = Effect.flatMap(ClusterOperations, (cluster) =>
  Effect.map(cluster.encryptionStatus(), (status) => status.kek?.slots ?? [])
)

/** Serves an encrypted node. `install` puts the new KEK where the node reads its KEK. */
const setUp = Effect.gen(function* () {
  let current = new KeyEncryptionKey(new Uint8Array(32).fill(98))
  const provider = Layer.succeed(KekProvider, {
    source: "the test",
    load: Effect.sync(() => current)
  })
  const run = yield* clientAt((yield* servedNodeAt({ kek: provider })).address)
  yield* run(enable)
  const install = Effect.sync(() => {
    current = kek
  })
  return { install, run }
})

describe("changeKek", () => {
  it.live("reports its steps in order, and leaves only the new KEK", () =>
    Effect.gen(function* () {
      const { install, run } = yield* setUp
      yield* install
      const events = yield* run(Stream.runCollect(change))
      const names = events.map(nameOf).filter((name) => name !== "WaitingForMembers")
      expect(names).toEqual(["addSlot", "awaitSlot", "removeSlots", "awaitRemoval", "Done"])
      const last = events.at(-1)
      assert(last?._tag === "Done")
      expect(last.result).toMatchObject({ name: "next", waitsFor: [] })
      expect(yield* run(slots)).toEqual([{ name: "next", kind: "node", publicKey: kek.slotKey }])
    })
  )

  it.live(
    "keeps both KEKs if it is interrupted before it removes the old KEK, and finishes when run again",
    () =>
      Effect.gen(function* () {
        const { install, run } = yield* setUp
        yield* run(stopAt(change, "removeSlots"))
        expect(yield* run(slots)).toHaveLength(2)
        expect((yield* run(Effect.flip(runProcedure(change))))._tag).toBe("SlotNeeded")
        yield* install
        expect((yield* run(runProcedure(change))).removed).toHaveLength(1)
        expect(yield* run(slots)).toMatchObject([{ name: "next" }])
      })
  )

  it.live("fails with a typed error for a plaintext cluster, and for an invalid name", () =>
    Effect.gen(function* () {
      const run = yield* clientAt((yield* servedNode).address)
      const early = yield* run(Effect.flip(runProcedure(change)))
      const invalid = yield* run(Effect.flip(runProcedure(changeKek({ name: "a b", kek }))))
      expect([early._tag, invalid._tag]).toEqual(["EncryptionNotBootstrapped", "SlotNameInvalid"])
    })
  )
})

it.live(
  "a KEK change reports that it waits for an unreachable member, but not for a member that lags only briefly",
  () =>
    Effect.gen(function* () {
      const surveys = [false, true].map((isPast) => [
        { nodeName: "n1", status: { appliedIndex: 5, kek: { index: 5, isPast } } },
        { nodeName: "n3", status: undefined }
      ])
      const client = answering({ EncryptionSurvey: Effect.sync(() => surveys.shift()) })
      const reports: Array<unknown> = []
      const report = (event: unknown) =>
        Effect.andThen(
          Effect.sync(() => reports.push(event)),
          Effect.interrupt
        )
      yield* Effect.exit(awaitMembers(client, 5, report))
      expect(reports).toMatchObject([{ nodeNames: ["n3"], unreachable: ["n3"] }])
    })
)

it.effect(
  "a KEK change fails and keeps the old KEK if an unreachable member cannot confirm the new KEK",
  () =>
    Effect.gen(function* () {
      const answers = {
        SlotAdd: () => Effect.succeed({ index: 5 }),
        EncryptionSurvey: Effect.succeed([{ nodeName: "n3", status: undefined }]),
        EncryptionStatus: Effect.succeed({}),
        SlotsRemove: Effect.die("the old KEK was removed")
      }
      const client = answering(answers, { deadlineMillis: 1_000 })
      const failure = yield* inTime(Effect.flip(runProcedure(make(client, { name: "next", kek }))))
      expect(failure).toMatchObject({ _tag: "KekNotTakenIn", nodes: ["n3"] })
    })
)
