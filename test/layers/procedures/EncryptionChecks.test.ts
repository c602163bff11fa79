/** SPEC §18: what each caller of an encryption does about each finding, and how often it asks the members. */
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import * as SocketServer from "effect/socket/SocketServer"
import { encryptEverything, runProcedure } from "../../../src/client.ts"
import { CapabilityCheckFailed } from "../../../src/domain/encryption/capability/Errors.ts"
import { EncryptionAdmin, MemoryDisk, NodeName, NodeProcedures } from "../../../src/index.ts"
import * as RpcClientSocket from "../../../src/layers/client/RpcClientSocket.ts"
import * as UiActions from "../../../src/layers/http/UiActions.ts"
import * as UiEncryption from "../../../src/layers/http/UiEncryption.ts"
import * as OwnNode from "../../../src/layers/node/OwnNode.ts"
import * as NodeFront from "../../../src/layers/server/forwarding/NodeFront.ts"
import * as RpcServerSocket from "../../../src/layers/server/rpc/ServerSocket.ts"
import { Telemetry } from "../../../src/services/base/Telemetry.ts"
import { CapabilityGate } from "../../../src/services/encryption/CapabilityGate.ts"
import { ClusterScrub } from "../../../src/services/encryption/ClusterScrub.ts"
import { EncryptionSurvey } from "../../../src/services/encryption/EncryptionSurvey.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import { LogLines } from "../../support/LogLines.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { ready } from "../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../support/ProcessSealog.ts"
import { clientAt } from "./Program.ts"

const nodeName = NodeName.make("n1")
const bytesMax = 2 ** 30

interface Findings {
  readonly isRestartUnsafe?: boolean
  /** What the KEK source returns when it is read again. */
  readonly sources?: Effect.Effect<void, CapabilityCheckFailed>
  readonly freeBytes?: number
  /** The likely size and the worst case, as parts of the quota. Without them, the node has no quota. */
  readonly sizes?: readonly [likely: number, peak: number]
}

const roomOf = ({ freeBytes = 2, sizes }: Findings) => ({
  neededBytes: 1,
  freeBytes,
  ...(sizes && {
    quota: {
      ...{ bytesMax, dataBytesMin: 0, dataBytesMax: 4 * bytesMax },
      ...{ dataBytesLikely: sizes[0] * bytesMax, dataBytesPeak: sizes[1] * bytesMax }
    }
  })
})

/** Serves a plaintext node that reports `findings`, and counts the requests that would reach all members. */
const serve = Effect.fnUntraced(function* (findings: Findings) {
  const { isRestartUnsafe, sizes, sources = Effect.void } = findings
  const settings = sizes && { storeBytesMax: bytesMax }
  const node = yield* Layer.build(memoryNode({ disk: new MemoryDisk(), settings }))
  yield* Effect.provide(ready, node)
  if (isRestartUnsafe) Context.get(node, Telemetry).counters.restartRisks.set("kek", "it is gone")
  const front = Context.merge(node, yield* Effect.provide(Layer.build(NodeFront.layer), node))
  const [admin, gate, scrub, survey] = yield* Effect.provide(
    Effect.all([EncryptionAdmin, CapabilityGate, ClusterScrub, EncryptionSurvey]),
    front
  )
  const counts = { statuses: 0, keks: 0, rooms: 0 }
  const counted = <A, E>(name: keyof typeof counts, request: Effect.Effect<A, E>) =>
    Effect.andThen(
      Effect.sync(() => counts[name]++),
      request
    )
  const checkSources = counted("keks", sources)
  const enableStorageEnvelope = Effect.gen(function* () {
    if (admin.status().storageEnvelopeIndex === 0) yield* checkSources
    return yield* admin.enableStorageEnvelope
  })
  const room = () => counted("rooms", Effect.succeed({ room: roomOf(findings) }))
  const services = front.pipe(
    Context.add(EncryptionAdmin, { ...admin, enableStorageEnvelope }),
    Context.add(CapabilityGate, { ...gate, checkSources }),
    Context.add(ClusterScrub, { ...scrub, room }),
    Context.add(EncryptionSurvey, { ...survey, statuses: counted("statuses", survey.statuses) })
  )
  const ways = Layer.merge(RpcServerSocket.layer({ host: "127.0.0.1", port: 0 }), OwnNode.layer)
  const served = yield* Effect.provide(Layer.build(ways), services)
  const { port } = Context.get(served, SocketServer.SocketServer).address as { port: number }
  const client = yield* RpcClientSocket.connect({ host: "127.0.0.1", port })
  return { address: `127.0.0.1:${port}`, admin, client, counts, served }
})

type Node = Effect.Success<ReturnType<typeof serve>>

/** Each caller fails with its refusal, or returns its warnings. */
const sealog = (line: string, given?: CommandInProcess.Given) =>
  Effect.fnUntraced(function* ({ address }: Node) {
    const words = line.replace("FILE", join(yield* temporaryDirectory, "backup")).split(" ")
    const { code, stderr } = yield* CommandInProcess.run([...words, "--endpoint", address], given)
    if (code !== 0) return yield* Effect.fail({ message: stderr })
    return stderr.split("\n").filter((text) => text.startsWith("warning: "))
  })

const page = Effect.fnUntraced(function* ({ client }: Node) {
  const states: Array<UiEncryption.Run> = []
  yield* UiEncryption.run(client, "encryption", (run) => states.push(run))
  // The page drops the warnings of the room at its end, so this takes them from an earlier state.
  const { result } = states.at(-1)!
  if (!result!.isClean) return yield* Effect.fail({ message: result!.notes[0]! })
  return [...new Set(states.flatMap(({ warnings = [] }) => warnings))]
})

const press = (action: UiActions.Action) =>
  Effect.fnUntraced(function* ({ client }: Node) {
    const { text } = yield* UiActions.run(client, () => Effect.void, action)
    return text.split("Warning: ").slice(1)
  })

const logged = Effect.fnUntraced(function* <E>(work: Effect.Effect<unknown, E>) {
  const lines = new LogLines()
  yield* Effect.provide(work, Logger.layer([lines.logger]))
  return lines.warnings.map(({ message }) => message)
})

const callers = {
  command: sealog("encryption enable --yes"),
  page,
  commandStep: sealog("encryption enable-storage-envelope"),
  pageStep: press({ _tag: "SealValues" }),
  client: ({ address }: Node) =>
    Effect.flatMap(clientAt(address), (run) => logged(run(runProcedure(encryptEverything)))),
  embedded: ({ served }: Node) =>
    logged(Effect.provide(runProcedure(NodeProcedures.encryptEverything()), served))
}

const otherKek = new CapabilityCheckFailed({
  nodes: [{ nodeName, reason: { _tag: "KeyNotHeld", keyIds: [], isSourceChanged: true } }]
})

const noKek = new CapabilityCheckFailed({
  nodes: [{ nodeName, reason: { _tag: "KekMissing", problem: "sourceFails" } }]
})

describe("a plaintext node", () => {
  // The columns are the callers above, in their order.
  it.live.each([
    ["a quota that suffices", { sizes: [0.5, 0.75] }, /^$/, "- - - - - -"],
    [
      "an unsafe restart",
      { isRestartUnsafe: true },
      /would not survive a restart/,
      "refuses refuses warns refuses warns warns"
    ],
    [
      "a KEK source that returns another key",
      { sources: Effect.fail(otherKek) },
      /put the earlier KEK back/,
      "refuses refuses refuses refuses refuses refuses"
    ],
    [
      "a KEK source that fails",
      { sources: Effect.fail(noKek) },
      /n1: its KEK source fails/,
      "refuses refuses refuses refuses refuses refuses"
    ],
    ["a full disk", { freeBytes: 0 }, /disk space/, "refuses refuses - - refuses refuses"],
    [
      "a quota below the worst case",
      { sizes: [0.5, 1] },
      /quota/,
      "refuses refuses warns warns warns warns"
    ],
    [
      "a quota below the likely size",
      { sizes: [1, 2] },
      /quota/,
      "refuses refuses warns warns refuses refuses"
    ]
  ] as const)("with %s gets each caller's own answer", ([_, findings, text, expected]) =>
    Effect.gen(function* () {
      const answers: Array<string> = []
      for (const [name, call] of Object.entries(callers)) {
        const node = yield* serve(findings)
        const answer = yield* Effect.match(call(node), {
          onFailure: ({ message }) => {
            expect([message, node.admin.status().phase], name).toEqual([
              expect.stringMatching(text),
              0
            ])
            return "refuses"
          },
          onSuccess: (warnings) => {
            if (warnings.length > 0) expect(warnings, name).toEqual([expect.stringMatching(text)])
            return warnings.length > 0 ? "warns" : "-"
          }
        })
        answers.push(answer)
      }
      expect(answers.join(" ")).toBe(expected)
    })
  )
})

it.live("an unsafe restart refuses nobody on a finished cluster, except the page's buttons", () =>
  Effect.gen(function* () {
    const node = yield* serve({ isRestartUnsafe: true })
    yield* callers.client(node)
    for (const [name, call] of Object.entries(callers))
      expect(yield* Effect.isFailure(call(node)), name).toBe(name === "pageStep")
  })
)

it.live("the page warns of the quota before a single step, and in the answer of each", () =>
  Effect.gen(function* () {
    const node = yield* serve({ sizes: [1, 2] })
    for (const _tag of ["CheckRoom", "SealValues", "SealLog"] as const)
      expect(yield* press({ _tag })(node), _tag).toEqual([expect.stringMatching(/its quota of/)])
    expect(node.admin.status().phase).toBe(2)
  })
)

describe("the requests for all statuses, KEK sources and rooms", () => {
  const all = {
    ...callers,
    backup: sealog("encryption enable --yes --backup FILE"),
    question: sealog("encryption enable --backup FILE", { answer: () => "y" })
  }

  // Each row has three runs: without a quota, with a quota, and a repetition of the second.
  it.live.each([
    ["command", "6/2/1 7/2/1 2/0/1"],
    ["backup", "6/2/2 7/2/2 2/0/2"],
    ["question", "7/3/2 8/3/2 2/0/2"],
    ["page", "4/2/1 5/2/1 1/0/1"],
    ["commandStep", "1/2/0 1/2/1 1/0/1"],
    ["pageStep", "1/2/0 1/2/1 1/0/1"],
    ["client", "5/2/1 6/2/1 2/0/1"],
    ["embedded", "5/2/1 6/2/1 2/0/1"]
  ] as const)("of the caller %s are %s", ([name, expected]) =>
    Effect.gen(function* () {
      const [unlimited, limited] = [yield* serve({}), yield* serve({ sizes: [0.5, 0.75] })]
      const cells: Array<string> = []
      for (const node of [unlimited, limited, limited]) {
        Object.assign(node.counts, { statuses: 0, keks: 0, rooms: 0 })
        yield* all[name](node)
        cells.push(Object.values(node.counts).join("/"))
      }
      expect(cells.join(" ")).toBe(expected)
    })
  )
})
