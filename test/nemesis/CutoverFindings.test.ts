/** Tests the checks that follow a cutover, on fabricated node statuses and files. */
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises"
import { tmpdir } from "node:os"
import { join } from "node:path"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { electionMillis } from "../../scripts/processes/ElectionTimeouts.ts"
import { CutoverInFlight } from "../../src/domain/encryption/Errors.ts"
import type { Revision } from "../../src/domain/Ids.ts"
import type * as KvFrame from "../../src/domain/server/api/KvFrame.ts"
import * as KvResult from "../../src/domain/store/kv/Result.ts"
import * as Span from "../../src/domain/store/kv/Span.ts"
import { ClientTransport } from "../../src/layers/client/ClientTransport.ts"
import * as KvStoreClient from "../../src/layers/client/KvStoreClient.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import { wayTo } from "../support/WayToNode.ts"
import * as Calls from "./Calls.ts"
import { Canaries, type Search } from "./Canaries.ts"
import * as Findings from "./CutoverFindings.ts"
import * as CutoverPlan from "./CutoverPlan.ts"
import type { Call } from "./History.ts"
import type { Place } from "./Nodes.ts"
import { Recorder } from "./Recorder.ts"
import * as Report from "./Report.ts"
import * as ServiceClient from "./ServiceClient.ts"
import { leasePrefix } from "./Witnessed.ts"

const view: Findings.View = {
  nodeName: "n1",
  phase: 2,
  cutoverIndex: 70,
  isBarrierClosed: false,
  isWrapFlagSet: true,
  answeredIndex: 70
}
const nowhere = { inLog: false, inState: false }
const search: Search = {
  nodeName: "n1",
  plainValue: { inLog: true, inState: true },
  sealedValue: nowhere,
  sealedKey: { inLog: false, inState: true },
  isTold: false
}
const good = {
  cutoverIndex: 70,
  views: [view],
  searches: [search],
  states: [{ nodeName: "n1", sealsNames: false }]
}

describe("the check of the nodes after a cutover under faults", () => {
  it("reports nothing if every node has completed the cutover at the same index", () => {
    expect(Findings.findings(good)).toEqual([])
  })

  it.each([
    [{ cutoverIndex: 71 }, "n1 has cutover index 71, and 70 was answered"],
    [{ phase: 1 }, "n1 is in phase 1"],
    [{ answeredIndex: 71 }, "n1 answered 71 when asked again"],
    [{ isBarrierClosed: true }, "the barrier of n1 is closed"],
    [{ isWrapFlagSet: false }, "the wrap flag of n1 is not set"]
  ])("reports a node whose status contradicts the completed cutover: %j", (change, finding) => {
    const views = [view, { ...view, ...change }]
    expect(Findings.findings({ ...good, views })).toEqual([expect.stringContaining(finding)])
  })
})

describe("the check for errors that clients must not see during a cutover", () => {
  const call = (isInSession: boolean, reason: string): Call => ({
    ...{ client: "c", writes: [], isInSession, invokedAt: 0 },
    end: { _tag: "Unknown", reason }
  })
  const allowedTags = ["ConnectionLost", "EndpointUnreachable", "LeaderLost", "ProposalSuperseded"]
  const forbiddenTags = [
    "CutoverInFlight",
    "LeaderNotReady",
    "NotLeader",
    "ProposalTimedOut",
    "Anything"
  ]
  const errorsOf = (...calls: ReadonlyArray<Call>) => Findings.clientErrors(calls, [])

  it("reports a failed write of a client with a session, but not a write that was still in flight", () => {
    expect(errorsOf(call(true, "ConnectionLost: x"), call(true, "in flight"))).toEqual([
      "c: ConnectionLost: x"
    ])
  })

  it.each(forbiddenTags)("reports the error %s, whether or not the client retries", (tag) => {
    expect(errorsOf(call(false, `${tag}: x`))).toEqual([`c: ${tag}: x`])
    const attempts = [{ client: "c", reason: `${tag}: x` }]
    expect(Findings.clientErrors([], attempts)).toEqual([`an attempt of c: ${tag}: x`])
  })

  it.each(allowedTags)("tolerates the error %s for a client that does not retry", (tag) => {
    expect(errorsOf(call(false, `${tag}: x`), call(false, "in flight"))).toEqual([])
    expect(Findings.clientErrors([], [{ client: "c", reason: `${tag}: x` }])).toEqual([])
  })

  it("reports LeaseUnknown, unless the write was for a leased key", () => {
    const leaseCall = call(false, "LeaseUnknown: x")
    expect(errorsOf(leaseCall)).toEqual(["c: LeaseUnknown: x"])
    const key = `${leasePrefix}1`
    expect(errorsOf({ ...leaseCall, writes: [{ _tag: "Put", key, value: "v" }] })).toEqual([])
  })

  it.each(["put", "delete", "txn", "openSession", "get", "range"] as const)(
    "reports a CutoverInFlight even if the client's retry succeeds, for the operation %s",
    async (refusedKind) => {
      const recorder = new Recorder()
      const workload = Effect.gen(function* () {
        const client = Layer.provide(KvStoreClient.layer, refusingOnce(refusedKind))
        const store = Calls.ofStore(Context.get(yield* Layer.build(client), KvStore))
        yield* store.put("k", "v")
        yield* store.delete("k")
        yield* Calls.putAll(store, [{ key: "k", value: "v" }])
        yield* store.get("k")
        yield* store.range({ span: Span.all, limit: 1 })
      })
      const recordRetries = ServiceClient.ridingOut((failure) => recorder.rodeOut("s", failure))
      await Effect.runPromise(recordRetries(Effect.scoped(workload)))
      expect(Findings.clientErrors(recorder.calls, recorder.failedAttempts)).toEqual([
        expect.stringContaining("an attempt of s: CutoverInFlight")
      ])
    }
  )

  it("tolerates a CutoverInFlight once the call has waited 10 seconds, which is the node's time-out", () => {
    let now = 0
    const recorder = new Recorder(undefined, () => now)
    recorder.calls.push({ ...call(true, "in flight"), client: "s" })
    const rideOut = (at: number) => {
      now = at
      recorder.rodeOut("s", new CutoverInFlight({}))
      return recorder.failedAttempts.length
    }
    expect([rideOut(9_999), rideOut(10_000)]).toEqual([1, 1])
  })
})

const revision = 1 as Revision
const results = {
  Put: { _tag: "Written", revision },
  Delete: { _tag: "Deleted", revision, deleted: true },
  Txn: { _tag: "TxnDone", revision, succeeded: true, results: [] }
} as const

/** A fake node that rejects the first request of the given kind with `CutoverInFlight`. */
const refusingOnce = (refusedKind: string) => {
  let refusals = 1
  const answer = <A>(kind: string, value: A) =>
    Effect.suspend(() =>
      kind.toLowerCase() === refusedKind.toLowerCase() && refusals-- > 0
        ? Effect.fail(new CutoverInFlight({}))
        : Effect.succeed(value)
    )
  const way = wayTo({
    KvOpenSession: () => answer("openSession", undefined),
    KvCloseSession: () => Effect.void,
    KvWriteAll: ({ writes: [write] }: { readonly writes: ReadonlyArray<KvFrame.Write> }) => {
      const { _tag } = write!.command
      return answer(_tag, { answers: [KvResult.encode(results[_tag])] })
    },
    KvGetAll: () => answer("get", { answers: [KvResult.encode({ _tag: "NotFound" })] }),
    KvRange: () => answer("range", { entries: [], revision })
  })
  return Layer.succeed(ClientTransport, { way, deadlineMillis: 5_000 })
}

describe("the time until writes resume after the leader is killed", () => {
  const episode = (fault: "kill" | "pause", flowMillis: number | undefined) => ({
    ...{ flowMillis, plan: { ...CutoverPlan.make(1, 3), fault } }
  })
  const kills = (...millis: ReadonlyArray<number>) => millis.map((each) => episode("kill", each))
  const limit = 2 * electionMillis
  const inTime = kills(...Array.from({ length: 4 }, () => 1))
  const late = kills(...Array.from({ length: 4 }, () => 10 * limit))

  it("is reported as too slow if its median over nine or more kills exceeds two election time-outs", () => {
    expect(Report.tooSlow([...inTime, ...kills(limit), ...late])).toEqual([])
    expect(Report.tooSlow([...inTime, ...kills(limit + 10), ...late])).toEqual([
      "TOO SLOW: after 9 kills writes flowed again after 2.01 election time-outs in the median, more than 2"
    ])
  })

  it("is never reported as too slow if fewer than nine kills were measured", () => {
    const others = Array.from({ length: 9 }, () => episode("pause", 10 * limit))
    const unreached = episode("kill", undefined)
    expect(Report.tooSlow([...late, ...late, unreached, ...others])).toEqual([])
  })
})

describe("the search of a node's files for known test keys and values after a cutover", () => {
  let directory: string
  const canaries = new Canaries(false)
  const place = () => ({ nodeName: "n1", directory, log: join(directory, "../n1.log") }) as Place
  const write = (file: string, text: string) => writeFile(join(directory, file), text)

  beforeAll(async () => {
    directory = join(await mkdtemp(join(tmpdir(), "sealog-canaries-")), "n1")
    await mkdir(join(directory, "log"), { recursive: true })
    await mkdir(join(directory, "state"))
  })
  afterAll(() => rm(join(directory, ".."), { recursive: true, force: true }))

  /** Writes a correct node directory, overwrites the given files, and returns the findings. */
  const findingsWith = async (files: Readonly<Record<string, string>>) => {
    await write("state/data.mdb", `..${canaries.plainValue}..${canaries.sealedKey}`)
    await write("log/data.mdb", `..${canaries.plainValue}..`)
    await write("../n1.log", "it serves")
    for (const [file, text] of Object.entries(files)) await write(file, text)
    const searches = [await canaries.search(place())]
    return Findings.findings({ ...good, searches })
  }

  it("reports nothing if it finds them only where plaintext is allowed", async () => {
    expect(await findingsWith({})).toEqual([])
  })

  it.each([
    ["log/data.mdb", () => canaries.sealedKey, "a key written after the cutover"],
    ["log/data.mdb", () => canaries.sealedValue, "a value written after the cutover"],
    ["BALLAST", () => canaries.sealedValue, "a value written after the cutover"],
    ["../n1.log", () => canaries.sealedKey, "n1 has logged a key or a value"]
  ])("reports plaintext from after the cutover in the file %s", async (file, canary, finding) => {
    expect(await findingsWith({ [file]: `..${canary()}client` })).toEqual(
      expect.arrayContaining([expect.stringContaining(finding)])
    )
    await write("BALLAST", "")
  })

  it("reports itself as broken if it does not find them where plaintext is expected", async () => {
    expect(await findingsWith({ "state/data.mdb": "" })).toEqual([
      expect.stringContaining("a key is not found")
    ])
    const searches = [await canaries.search(place())]
    expect(Findings.hasTeeth(searches)).toBe(false)
    expect(Findings.hasTeeth([search])).toBe(true)
  })

  it("reports a plaintext key name in the state of a node that encrypts key names", () => {
    const states = [{ nodeName: "n1", sealsNames: true }]
    const searches = [{ ...search, sealedKey: nowhere }]
    expect(Findings.findings({ ...good, states, searches })).toEqual([])
    expect(Findings.findings({ ...good, states })).toEqual([
      "a key is in plaintext in the state of n1, which seals its names"
    ])
  })

  it("uses different test data before and after the cutover, unless a planted bug writes the later data early", () => {
    const { plainValue, sealedKey, sealedValue } = canaries
    expect(canaries.marks()).toEqual({ key: "", value: plainValue })
    canaries.time = "phase 1"
    expect(canaries.marks()).toEqual({ key: "", value: "" })
    canaries.time = "after the cutover"
    expect(canaries.marks()).toEqual({ key: sealedKey, value: sealedValue })
    const early = new Canaries(true)
    early.time = "phase 1"
    expect(early.marks()).toEqual({ key: early.sealedKey, value: early.sealedValue })
  })
})
