/** SPEC §17: nothing irreversible goes on in silence while a member would not survive its restart. */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as Stream from "effect/Stream"
import { until } from "../../../scripts/processes/Cluster.ts"
import {
  ClusterOperations,
  Cutover,
  checkCluster,
  encryptEverything,
  runProcedure
} from "../../../src/client.ts"
import { AccessDenied } from "../../../src/domain/membership/grants/Errors.ts"
import {
  KekProvider,
  KeyEncryptionKey,
  MemoryDisk,
  NodeName,
  NodeProcedures,
  NodeStatus,
  Sealog
} from "../../../src/index.ts"
import * as RestartFindings from "../../../src/layers/client/RestartFindings.ts"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"
import * as UiActions from "../../../src/layers/http/UiActions.ts"
import * as UiEncryption from "../../../src/layers/http/UiEncryption.ts"
import * as EncryptEverything from "../../../src/layers/procedures/EncryptEverything.ts"
import * as EncryptionAudit from "../../../src/layers/procedures/EncryptionAudit.ts"
import { Telemetry } from "../../../src/services/base/Telemetry.ts"
import { type Answers, answering } from "../../support/Answering.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { LogLines } from "../../support/LogLines.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { servedNode } from "../../support/ServedNode.ts"
import { clientAt } from "../procedures/Program.ts"

const finding = expect.stringMatching(/would not survive a restart: .*; keep the node running/)

const serve = Effect.gen(function* () {
  const { address, endpoint, node } = yield* servedNode
  const { restartRisks } = Context.get(node, Telemetry).counters
  return {
    address,
    client: yield* RpcClientSocket.connect(endpoint),
    file: join(yield* temporaryDirectory, "backup"),
    raise: Effect.sync(() => restartRisks.set("kek", "the KEK was replaced")),
    sealog: (line: string, ...more: Array<string>) =>
      CommandInProcess.run([...line.split(" "), ...more, "--endpoint", address])
  }
})

const warningsDuring = Effect.fnUntraced(function* (work) {
  const lines = new LogLines()
  yield* Effect.provide(work, Logger.layer([lines.logger]))
  return lines.warnings.map(({ message }) => message)
})

describe("while a member reports RestartUnsafe", () => {
  it.live(
    "`encryption enable` refuses before its backup for as long as a step remains, and the other commands only warn",
    () =>
      Effect.gen(function* () {
        const { file, raise, sealog } = yield* serve
        const warned = { code: 0, stderr: finding }
        yield* raise
        expect(yield* sealog("upgrade finish")).toMatchObject(warned)
        for (const step of ["enable-storage-envelope", "enable-raft-envelope", "rewrite"]) {
          expect(yield* sealog("encryption enable --yes --backup", file)).toMatchObject({
            code: 1,
            stderr: finding
          })
          expect(existsSync(file)).toBe(false)
          expect(yield* sealog("encryption", step)).toMatchObject(warned)
        }
        for (const line of [
          "encryption enable",
          "encryption scrub --again",
          "check",
          "purge --grace 0",
          "snapshot save --out -"
        ])
          expect(yield* sealog(line), line).toMatchObject(warned)
        expect(yield* sealog("snapshot save --out", file)).toMatchObject(warned)
      })
  )

  it.live("`encryption enable` saves no backup if the finding began during its question", () =>
    Effect.gen(function* () {
      const { address, file, raise } = yield* serve
      const line = ["encryption", "enable", "--backup", file, "--endpoint", address]
      const answer = () => Effect.runSync(Effect.as(raise, "y"))
      const { code, stderr } = yield* CommandInProcess.run(line, { answer })
      expect([code, stderr.split("[y/N]")[1], existsSync(file)]).toEqual([1, finding, false])
    })
  )

  it.live("an operator's encryption stops before a second scrub, and a program warns", () =>
    Effect.gen(function* () {
      /** The member takes its files for scrubbed, and the finding begins during the audit that disagrees. */
      const scrubbedEarly = Effect.gen(function* () {
        const { client, raise, sealog } = yield* serve
        yield* sealog("kv put a plaintext")
        for (const step of ["enable-storage-envelope", "enable-raft-envelope"])
          yield* sealog("encryption", step)
        const answers: Answers = {
          ScrubPlan: ({ again }) =>
            Effect.map(client.call("ScrubPlan", { again }), (plan) => ({
              ...plan,
              members: plan.members.map((member) => ({ ...member, isClean: !again }))
            })),
          ScrubMember: ({ again, memberId }) =>
            again
              ? client.call("ScrubMember", { memberId, again })
              : Effect.succeed({ wasClean: true }),
          ClusterAudit: Effect.tap(client.call("ClusterAudit"), raise)
        }
        return answering(answers, client)
      })
      const client = yield* scrubbedEarly
      const refusal = yield* Effect.flip(runProcedure(EncryptEverything.make(client)))
      expect(refusal._tag).toBe("RestartUnsafe")
      expect(EncryptionAudit.isClean(yield* client.call("ClusterAudit"))).toBe(false)
      const program = runProcedure(EncryptEverything.makeForProgram(yield* scrubbedEarly))
      expect(yield* warningsDuring(program)).toEqual([finding])
    })
  )

  it.live(
    "the web page stops before the scrub if the finding began during the rewrite, and refuses its single steps",
    () =>
      Effect.gen(function* () {
        const { client, raise } = yield* serve
        const runs: Array<UiEncryption.Run> = []
        const raising = answering(
          { RewriteByCopy: Effect.tap(client.call("RewriteByCopy"), raise) },
          client
        )
        yield* UiEncryption.run(raising, "encryption", (run) => runs.push(run))
        const { result, steps } = runs.at(-1)!
        expect(result!.notes[0]).toEqual(finding)
        expect(steps.slice(3).map(({ state }) => state)).toEqual(["done"])
        for (const _tag of ["SealValues", "SealLog"])
          expect(
            (yield* Effect.flip(UiActions.run(client, () => Effect.void, { _tag })))._tag
          ).toBe("RestartUnsafe")
      })
  )

  it.live("a client's procedures and methods go on, and each warns once", () =>
    Effect.gen(function* () {
      const { address, raise } = yield* serve
      const withClient = yield* clientAt(address)
      for (const work of [
        runProcedure(encryptEverything, ({ step }) => (step === "rewrite" ? raise : Effect.void)),
        runProcedure(encryptEverything),
        runProcedure(checkCluster),
        Cutover.use(({ enableRaftEnvelope }) => enableRaftEnvelope),
        ClusterOperations.use(({ snapshotSave }) => Stream.runDrain(snapshotSave))
      ])
        expect(yield* warningsDuring(withClient(work))).toEqual([finding])
    })
  )

  it.live("an embedded node saves its backup, and warns", () =>
    Effect.gen(function* () {
      let byte = 1
      const load = Effect.sync(() => new KeyEncryptionKey(Buffer.alloc(32, byte)))
      const provider = { source: "a test", load, peek: Effect.map(load, (kek) => ({ kek })) }
      const options = { disk: new MemoryDisk(), nodeName: NodeName.make("n1"), beginSealed: true }
      const node = yield* Layer.build(
        Layer.provide(Sealog.layerKvMemory(options), Layer.succeed(KekProvider, provider))
      )
      byte = 2
      yield* until(
        "finding",
        Effect.sync(() => Context.get(node, NodeStatus).read().restartRisks)
      )
      const to = join(yield* temporaryDirectory, "backup")
      const save = Effect.provide(runProcedure(NodeProcedures.saveSnapshot({ to })), node)
      expect([yield* warningsDuring(save), existsSync(to)]).toEqual([[finding], true])
    })
  )
})

it.effect.each([
  ["is forbidden", Effect.fail(new AccessDenied({ reason: "role" }))],
  ["hangs under a test clock", Effect.never]
])(
  "the query for warnings returns the connected node's finding if the survey %s",
  ([_, statusSurvey]) =>
    Effect.gen(function* () {
      const status = Effect.succeed({
        nodeName: "n1",
        restartRisks: [{ reason: "kek", detail: "x" }]
      })
      const client = answering({
        AdminStatus: status,
        StatusSurvey: statusSurvey,
        MemberList: Effect.succeed([])
      })
      expect(RestartFindings.linesOf(yield* RestartFindings.survey(client))).toEqual([finding])
    })
)
