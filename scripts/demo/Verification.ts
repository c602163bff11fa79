/** The demo's final checks. Each node is checked separately, first running and then stopped. */
import { basename } from "node:path"
import * as Effect from "effect/Effect"
import * as Cluster from "../processes/Cluster.ts"
import * as LogSides from "../processes/LogSides.ts"
import * as StoppedDisk from "../processes/StoppedDisk.ts"
import * as Scenes from "./Scenes.ts"
import * as Writers from "./Writers.ts"

/** Accumulates what was found on the disks of stopped nodes. */
export class Disks {
  private readonly searched: Array<StoppedDisk.Searched & { readonly hasWholeLog: boolean }> = []
  private readonly logs: Array<LogSides.Sides> = []
  private readonly needles: StoppedDisk.Needles
  private readonly marker: LogSides.Marker

  constructor(needles: StoppedDisk.Needles, marker: LogSides.Marker) {
    this.needles = needles
    this.marker = marker
  }

  /** Every node must have the control value in its state. With `hasWholeLog`, it must be in the log too. */
  inspect(directory: string, { hasWholeLog }: { readonly hasWholeLog: boolean }) {
    return Effect.gen({ self: this }, function* () {
      const searched = yield* StoppedDisk.search(directory, this.needles)
      this.searched.push({ ...searched, hasWholeLog })
      const place = { nodeName: basename(directory), directory }
      this.logs.push(yield* LogSides.read(place, this.marker))
    })
  }

  findings() {
    return {
      controlFound: this.searched.every(
        ({ controlInLog, controlInState, hasWholeLog }) =>
          controlInState && (controlInLog || !hasWholeLog)
      ),
      canaryInLog: this.searched.some(({ canaryInLog }) => canaryInLog),
      canaryInState: this.searched.some(({ canaryInState }) => canaryInState),
      misplacedEntries: this.logs.reduce((sum, { misplaced }) => sum + misplaced.length, 0)
    }
  }

  /** Returns the reason why the inspected logs prove nothing, or an empty array if they are conclusive. */
  unread(): ReadonlyArray<string> {
    return LogSides.undecided(this.logs)
  }
}

/** Reads back all writes, stops the nodes without moving their logs on, and compares their disks. */
export const verify = Effect.fnUntraced(function* (
  stage: Scenes.Stage,
  outcome: { readonly disks: Disks; readonly markedWrites: number }
) {
  const { cluster, ledger } = stage
  const leader = yield* cluster.leader
  const nodeNames = [...cluster.nodes.keys()]
  const readBacks = yield* Effect.forEach(
    nodeNames,
    Effect.fnUntraced(function* (nodeName) {
      const read = yield* Writers.readBack(cluster.endpointOf(nodeName), ledger.acknowledged)
      const { cutoverIndex, phase } = yield* Scenes.encryptionAt(stage, nodeName)
      return { ...read, cutoverIndex, phase }
    })
  )
  // Stop the leader last. With no follower left to hand over to, its shutdown appends nothing.
  for (const nodeName of [...nodeNames.filter((name) => name !== leader), leader]) {
    const { code } = yield* cluster.stop(nodeName)
    if (code !== 0) {
      const message = `${nodeName} ended with exit code ${code} when it was stopped`
      return yield* new Scenes.NotAsItMustBe({ message })
    }
  }
  const states = yield* Effect.forEach(nodeNames, (nodeName) =>
    StoppedDisk.readState(cluster.directoryOf(nodeName), stage.kekFile)
  )
  for (const nodeName of nodeNames) {
    yield* outcome.disks.inspect(cluster.directoryOf(nodeName), { hasWholeLog: false })
  }
  const [message] = outcome.disks.unread()
  if (message !== undefined) return yield* new Scenes.NotAsItMustBe({ message })
  const distinct = new Set(states.map(({ appliedIndex, digest }) => `${appliedIndex} ${digest}`))
  const isWhole = states.every(({ rowCount }) => rowCount > ledger.acknowledged.length)
  const maxOf = (of: (node: (typeof readBacks)[number]) => number) => Math.max(...readBacks.map(of))
  const writeCountMax = ledger.acknowledged.length + ledger.unanswered + outcome.markedWrites
  return {
    nodes: readBacks.length,
    lost: maxOf(({ lost }) => lost),
    wrong: maxOf(({ wrong }) => wrong),
    twice: maxOf(({ repeated, revision }) => Math.max(repeated, revision - writeCountMax, 0)),
    phase: Math.min(...readBacks.map(({ phase }) => phase)),
    cutoverIndex:
      new Set(readBacks.map(({ cutoverIndex }) => cutoverIndex)).size === 1
        ? readBacks[0]!.cutoverIndex
        : 0,
    statesEqual: isWhole && distinct.size === 1,
    leaderChanges: Cluster.leaderChanges(cluster.ended)
  }
})
