/**
 * The last step of the demo: the nodes restart, `sealog encryption enable` finishes encrypting, and no file
 * holds the plaintext from before the cutover any more, neither values nor names.
 *
 * Two independent checks show this: the audit's counts, and a search of the raw files that knows nothing of
 * their formats. Proof: `test/demo/Demo.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as DiskScan from "../processes/DiskScan.ts"
import * as NodeProcess from "../processes/NodeProcess.ts"
import { Scanner } from "../processes/Scanner.ts"
import type * as Report from "./Report.ts"
import * as Scenes from "./Scenes.ts"

interface Counts {
  readonly clearCount: number
}

interface Audit {
  readonly members: ReadonlyArray<{
    readonly nodeName: string
    readonly entries?: Counts
    readonly values?: Counts
    readonly results?: Counts
    readonly names?: Counts
  }>
}

type Stage = Pick<Scenes.Stage, "cluster" | "say">

/** All nodes must be stopped when this starts, and are stopped again when it returns. */
export const go = Effect.fnUntraced(function* (
  { cluster, say }: Stage,
  control: { readonly key: string; readonly value: string },
  nodeNames: ReadonlyArray<string>
) {
  const endpoints = nodeNames.map(cluster.endpointOf)
  const flags = ["--json", "--endpoint", endpoints.map(Endpoint.format).join()]
  const scanner = new Scanner([control.key])
  const controlIn = Effect.forEach(nodeNames, (name) =>
    Effect.map(
      Effect.promise(() => DiskScan.scan(cluster.directoryOf(name), [control.value])),
      ([match]) => ({
        hasControl: match!.inLog || match!.inState,
        hasName: scanner.searchDirectory(cluster.directoryOf(name)).length > 0
      })
    )
  )
  const foundBefore = yield* controlIn
  yield* Effect.forEach(nodeNames, (name) => cluster.restart(name, { flags: [] }), {
    concurrency: "unbounded"
  })
  yield* cluster.leader
  const before = JSON.parse(
    (yield* NodeProcess.run("encryption", "audit", ...flags)).stdout
  ) as Audit
  yield* say("all nodes are back; `sealog encryption enable` takes the remaining steps")
  const enableRun = yield* NodeProcess.run("encryption", "enable", "--yes", ...flags)
  if (enableRun.code !== 0) {
    const message = `encryption enable: exit code ${enableRun.code}, ${enableRun.stderr.trim()}`
    return yield* new Scenes.NotAsItMustBe({ message })
  }
  const { audit: after } = JSON.parse(enableRun.stdout) as { readonly audit: Audit }
  const reader = yield* RpcClientSocket.connect(endpoints)
  const stored = yield* reader.get(control.key)
  for (const name of nodeNames) yield* cluster.stop(name)
  const foundAfter = yield* controlIn
  yield* say("all nodes have stopped; their files were searched once more")
  return {
    searchedName: control.key,
    isControlReadable: `${stored && Buffer.from(stored.value)}` === control.value,
    inClear: nodeNames.map((nodeName, number) => ({
      nodeName,
      before: { ...countsOf(before, nodeName), ...foundBefore[number]! },
      after: { ...countsOf(after, nodeName), ...foundAfter[number]! }
    }))
  }
}, Effect.scoped)

/** The counts of a member that did not answer are `NaN`, so that they cannot pass for zero. */
const countsOf = ({ members }: Audit, name: string): Report.Counts => {
  const member = members.find(({ nodeName }) => nodeName === name)
  const { entries, names, results, values } = member ?? {}
  return {
    entries: entries?.clearCount ?? Number.NaN,
    values: values?.clearCount ?? Number.NaN,
    names: names?.clearCount ?? Number.NaN,
    results: results?.clearCount ?? Number.NaN
  }
}
