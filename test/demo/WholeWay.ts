/**
 * How the demonstration ends: the nodes come back, `sealog encryption enable` goes the rest of the way, and
 * what was written in clear before the cutover is in no file any more.
 *
 * Told by the audit, which counts, and by a search of the raw files, which knows nothing of formats. Proof:
 * `test/demo/Demo.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as DiskScan from "../processes/DiskScan.ts"
import * as NodeProcess from "../processes/NodeProcess.ts"
import type * as Report from "./Report.ts"
import * as Scenes from "./Scenes.ts"

interface Counted {
  readonly clearCount: number
}

interface Audit {
  readonly members: ReadonlyArray<{
    readonly nodeName: string
    readonly entries?: Counted
    readonly values?: Counted
    readonly results?: Counted
  }>
}

type Stage = Pick<Scenes.Stage, "cluster" | "say">

/** Every node is stopped, and is so again in the end. */
export const go = Effect.fnUntraced(function* (
  { cluster, say }: Stage,
  control: { readonly key: string; readonly value: string },
  nodeNames: ReadonlyArray<string>
) {
  const endpoints = nodeNames.map(cluster.endpointOf)
  const at = ["--json", "--endpoint", endpoints.map(Endpoint.format).join()]
  const controlIn = Effect.forEach(nodeNames, (name) =>
    Effect.map(
      Effect.promise(() => DiskScan.scan(cluster.directoryOf(name), [control.value])),
      ([found]) => found!.inLog || found!.inState
    )
  )
  const foundBefore = yield* controlIn
  yield* Effect.forEach(nodeNames, (name) => cluster.restart(name, { flags: [] }), {
    concurrency: "unbounded"
  })
  yield* cluster.leader
  const before = JSON.parse((yield* NodeProcess.run("encryption", "audit", ...at)).stdout) as Audit
  yield* say("all nodes are back; `sealog encryption enable` goes the rest of the way")
  const enabled = yield* NodeProcess.run("encryption", "enable", "--yes", ...at)
  if (enabled.code !== 0) {
    const message = `encryption enable: exit code ${enabled.code}, ${enabled.stderr.trim()}`
    return yield* new Scenes.NotAsItMustBe({ message })
  }
  const { audit: after } = JSON.parse(enabled.stdout) as { readonly audit: Audit }
  const reader = yield* RpcClientSocket.connect(endpoints)
  const stored = yield* reader.get(control.key)
  for (const name of nodeNames) yield* cluster.stop(name)
  const foundAfter = yield* controlIn
  yield* say("all nodes have stopped; their files were searched once more")
  return {
    isControlReadable: `${stored && Buffer.from(stored.value)}` === control.value,
    inClear: nodeNames.map((nodeName, number) => ({
      nodeName,
      before: { ...countsOf(before, nodeName), hasControl: foundBefore[number]! },
      after: { ...countsOf(after, nodeName), hasControl: foundAfter[number]! }
    }))
  }
}, Effect.scoped)

/** Of a member that did not answer nobody knows anything: then this is no number. */
const countsOf = ({ members }: Audit, name: string): Omit<Report.InClear, "hasControl"> => {
  const member = members.find(({ nodeName }) => nodeName === name)
  const { entries, results, values } = member ?? {}
  return {
    entries: entries?.clearCount ?? Number.NaN,
    values: values?.clearCount ?? Number.NaN,
    results: results?.clearCount ?? Number.NaN
  }
}
