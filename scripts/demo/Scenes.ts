/**
 * The scenes of the demo: what happens to the cluster while its clients write.
 *
 * The scenes act as an operator would: they start, kill and wipe processes, and send requests to nodes.
 * Each scene waits for responses from nodes and clients, never just for a fixed time.
 */

import { randomBytes } from "node:crypto"
import { rm } from "node:fs/promises"
import { performance } from "node:perf_hooks"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import { NodeName } from "../../src/domain/Ids.ts"
import * as Cluster from "../processes/Cluster.ts"
import * as DiskScan from "../processes/DiskScan.ts"
import * as NodeProcess from "../processes/NodeProcess.ts"
import * as PlainClient from "../processes/PlainClient.ts"
import { randomWord } from "../processes/Scanner.ts"
import type * as Writers from "./Writers.ts"

/** A step or a check of the demo failed. */
export class NotAsItMustBe extends Data.TaggedError("NotAsItMustBe")<{
  readonly message: string
}> {}

export interface Stage {
  readonly cluster: Effect.Success<ReturnType<typeof Cluster.start>>
  readonly ledger: Writers.Ledger
  /** A client that sends to any node that answers. */
  readonly operator: PlainClient.Client
  readonly say: (text: string) => Effect.Effect<void>
  readonly kekFile: string
  readonly wrongKekFile: string
  /** Whether nodes join by invitation instead of being added by the operator. */
  readonly isApart: boolean
}

const secret = (name: string) => `${name}-${randomBytes(24).toString("hex")}`
/** Returns a unique key and value to search for on disk. */
const searchableWrite = (name: string) => ({
  key: secret(`${name}-key`),
  value: secret(`${name}-value`)
})

/** Each phase before the cutover lasts for at least this many writes. */
const writesPerPart = 550
/** Each scene after the cutover lasts for at least this many writes. */
const writesPerScene = 120
/** Restarted nodes compact their log after this many entries, so a joining node needs a snapshot. */
const compactionEntries = 150
const compacting = [
  ...["--compaction-entries", `${compactionEntries}`],
  ...["--compaction-tail-entries", "100"]
]

export const otherThan = ({ cluster }: Stage, ...names: ReadonlyArray<string>) =>
  [...cluster.nodes.keys()].filter((name) => !names.includes(name))

/** Asks one node for its own encryption status. */
export const encryptionAt = ({ cluster }: Stage, nodeName: string) =>
  PlainClient.connect(cluster.endpointOf(nodeName)).pipe(
    Effect.flatMap(({ call }) => call("EncryptionStatus")),
    Effect.scoped
  )

/** Returns the id of the key that seals the entries above the marker. */
export const raftKeyOf = Effect.fnUntraced(function* ({ operator }: Stage) {
  const { keys } = yield* operator.call("EncryptionStatus")
  const active = keys.find(({ isActive, purpose }) => isActive && purpose === "raft")
  if (active === undefined) return yield* new NotAsItMustBe({ message: "there is no raft key" })
  return { raftKeyId: active.id }
})

/** On an overloaded machine, members may not answer in time. These errors mean that nothing was changed. */
const isTemporary = ({ _tag }: { readonly _tag: string }) =>
  _tag === "CapabilityCheckFailed" || _tag === "DrainTimedOut"
const commandsMax = 10

/** Retries a command after a temporary error, as an operator would. It retries no other error. */
const retryTemporary = <A, E extends { readonly _tag: string; readonly message: string }>(
  { say }: Stage,
  command: Effect.Effect<A, E>
) =>
  command.pipe(
    Effect.tapError(({ message }) => say(`refused: ${message}`)),
    Effect.retry({ while: isTemporary, times: commandsMax })
  )

/**
 * Enters phase 1. Returns the control key and value, which the demo later searches for on disk, and the nodes
 * whose files show the name now. Later a node may install a snapshot, which seals its names.
 */
export const enterPhaseOne = Effect.fnUntraced(function* (
  stage: Stage,
  nodeNames: ReadonlyArray<string>
) {
  const { cluster, ledger, operator, say } = stage
  const control = { key: `users/${randomWord()}@example.org`, value: secret("control-value") }
  yield* operator.put(control.key, control.value)
  yield* say(`phase 0: everything is plaintext, also the control key ${control.key}`)
  yield* ledger.more(writesPerPart)
  const nameFoundOn = yield* Effect.filter(nodeNames, (name) =>
    Effect.map(
      Effect.promise(() => DiskScan.scan(cluster.directoryOf(name), [control.key])),
      ([match]) => match!.inLog || match!.inState
    )
  )
  const { index } = yield* retryTemporary(stage, operator.call("EnableStorageEnvelope"))
  yield* say(`phase 1: storage envelope enabled at index ${index}; the writes go on`)
  yield* ledger.more(writesPerPart)
  return { control, nameFoundOn }
})

/** Runs a dry run of the cutover from the command line. Returns whether all accept it and nothing changed. */
export const rehearse = Effect.fnUntraced(function* (stage: Stage) {
  const { cluster, operator, say } = stage
  const endpoint = Endpoint.format(cluster.endpointOf(otherThan(stage, yield* cluster.leader)[0]!))
  const { stdout } = yield* NodeProcess.run(
    ...["encryption", "enable-raft-envelope", "--dry-run", "--json", "--endpoint", endpoint]
  ).pipe(
    Effect.tap(({ code, stderr }) => (code === 0 ? Effect.void : say(`refused: ${stderr.trim()}`)))
  )
  const { accepted, nodes } = JSON.parse(stdout) as {
    readonly accepted: boolean
    readonly nodes: ReadonlyArray<{ readonly nodeName: string; readonly answer: string }>
  }
  const { phase } = yield* operator.call("EncryptionStatus")
  const answers = nodes.map(({ answer, nodeName }) => `${nodeName} ${answer}`).join(", ")
  yield* say(`dry run of the cutover: ${answers}; still phase ${phase}`)
  const isAcceptedByAll =
    cluster.nodes.size === nodes.filter(({ answer }) => answer === "ok").length
  return accepted && isAcceptedByAll && phase === 1
})

/** Requests the cutover through a follower, and kills the leader as soon as the answer arrives. */
export const cutOver = Effect.fnUntraced(function* (stage: Stage) {
  const { cluster, ledger, say } = stage
  const leader = yield* cluster.leader
  const follower = otherThan(stage, leader)[0]!
  const operator = yield* PlainClient.connect(cluster.endpointOf(follower))
  const askedAt = performance.now()
  const result = yield* retryTemporary(stage, operator.call("EnableRaftEnvelope"))
  const interval = { askedAt, answeredAt: performance.now() }
  const sealedMark = secret("sealed")
  ledger.mark = sealedMark
  yield* cluster.kill(leader)
  const { barrierClosedMillis, cutoverIndex } = result
  yield* say(
    `phase 2: requested through ${follower}, cut over at index ${cutoverIndex}, barrier closed for ${barrierClosedMillis.toFixed(1)} ms`
  )
  yield* say(`${leader}, the leader, was killed with SIGKILL right after the marker`)
  return { cutoverIndex, barrierClosedMillis, interval, leader, sealedMark }
}, Effect.scoped)

/** Checks that the other nodes carry on. The returned `restart` effect brings the killed node back. */
export const survive = Effect.fnUntraced(function* (stage: Stage, killed: string) {
  const { cluster, ledger, operator, say } = stage
  const canary = searchableWrite("canary")
  // The killed leader may have taken the request with it; the same value may be written twice.
  yield* Effect.retry(operator.put(canary.key, canary.value), {
    while: ({ _tag }) => _tag === "ConnectionLost",
    times: commandsMax
  })
  const successor = yield* cluster.leader
  yield* say(`${successor} leads now; the writes go on`)
  const again = yield* operator.call("EnableRaftEnvelope")
  yield* ledger.more(writesPerScene)
  return { canary, again, restart: cluster.restart(killed, { flags: compacting }) }
})

/** Stops a node, starts it with the wrong KEK, and then starts it with the right KEK. */
export const giveWrongKek = Effect.fnUntraced(function* (stage: Stage, spared: string) {
  const { cluster, ledger, say, wrongKekFile } = stage
  const leader = yield* cluster.leader
  const nodeName = otherThan(stage, leader, spared)[0]!
  yield* cluster.stop(nodeName)
  const wrong = yield* cluster.attempt(nodeName, { kekFile: wrongKekFile, flags: compacting })
  const { code, stderr, stdout } = yield* wrong.end
  const isRefused = code === 1 && stdout === "" && stderr.includes("KekMismatch")
  yield* say(`${nodeName} under the wrong KEK: exit code ${code}, ${stderr.trim()}`)
  yield* ledger.more(writesPerScene)
  yield* cluster.restart(nodeName, { flags: compacting })
  yield* say(`${nodeName} serves again, with the right KEK`)
  // Wait until the log is long enough for any leader to have compacted its beginning.
  const isLongEnough = Effect.map(
    Cluster.statusAt(cluster.endpointOf(nodeName)),
    ({ lastIndex }) => (lastIndex > 2 * compactionEntries ? lastIndex : undefined)
  )
  yield* Cluster.until("log that is long enough", isLongEnough)
  return { nodeName, isRefused }
})

/** Deletes the data of a stopped node, and removes the node from the cluster. */
export const wipe = Effect.fnUntraced(function* (stage: Stage, nodeName: string) {
  const { cluster, ledger, operator, say } = stage
  yield* Effect.promise(() => rm(cluster.directoryOf(nodeName), { recursive: true }))
  yield* Cluster.until(
    "removal",
    Effect.as(operator.call("MemberRemove", { nodeName: NodeName.make(nodeName) }), true)
  )
  yield* say(`${nodeName} was stopped, wiped and removed; the writes go on`)
  yield* ledger.more(writesPerScene)
})

/** Has the member `by` create an invitation, and returns the flags that start a node with it. */
export const invitedFlags = Effect.fnUntraced(function* (
  { cluster }: Stage,
  nodeName: string,
  by: string
) {
  const { call } = yield* PlainClient.connect(cluster.endpointOf(by))
  const { join } = yield* call("MemberInvite")
  return ["--join", join, "--peer-listen", cluster.peerOf(nodeName)]
}, Effect.scoped)

/** Waits until the node is a voter. */
export const votes = ({ operator }: Stage, nodeName: string) =>
  Cluster.until(
    `vote of ${nodeName}`,
    Effect.map(operator.call("MemberList"), (members) => {
      const member = members.find((candidate) => candidate.nodeName === nodeName)
      return member?.role === "voter" ? true : undefined
    })
  )

/** The wiped node joins as a learner, installs a snapshot, and becomes a voter again. */
export const rejoin = Effect.fnUntraced(function* (stage: Stage, nodeName: string) {
  const { cluster, isApart, ledger, operator, say } = stage
  const member = otherThan(stage, nodeName)[0]!
  const peer = cluster.peerOf(nodeName)
  const flags = isApart
    ? yield* invitedFlags(stage, nodeName, member)
    : ["--join", cluster.peerOf(member), "--peer-listen", peer]
  const joining = yield* cluster.attempt(nodeName, { flags })
  const newcomer = { nodeName: NodeName.make(nodeName), address: peer, learner: true }
  if (!isApart) {
    yield* Cluster.until("admission", Effect.as(operator.call("MemberAdd", newcomer), true))
  }
  yield* joining.said(/event=SnapshotInstalled/)
  yield* cluster.admit(nodeName, joining)
  const { commitIndex } = yield* Cluster.statusAt(cluster.endpointOf(yield* cluster.leader))
  const appliedIndex = yield* Cluster.until(
    "learner that has caught up",
    appliedAt(stage, nodeName, commitIndex)
  )
  yield* say(`${nodeName} is a learner: it installed a snapshot and caught up`)
  yield* ledger.more(writesPerScene)
  if (isApart) yield* votes(stage, nodeName)
  else
    yield* Cluster.until(
      "promotion",
      Effect.as(operator.call("MemberPromote", { nodeName: newcomer.nodeName }), true)
    )
  yield* say(`${nodeName} votes again; the writes go on`)
  yield* ledger.more(writesPerScene)
  return appliedIndex >= commitIndex
})

/** Returns the node's applied index if it has reached `index`, and `undefined` otherwise. */
const appliedAt = ({ cluster }: Stage, nodeName: string, index: number) =>
  Effect.map(Cluster.statusAt(cluster.endpointOf(nodeName)), ({ appliedIndex }) =>
    appliedIndex >= index ? appliedIndex : undefined
  )

/** Waits until all nodes have the same last index and have applied it. */
export const settle = Effect.fnUntraced(function* ({ cluster }: Stage) {
  yield* Cluster.until(
    "equal applied indexes",
    Effect.gen(function* () {
      const statuses = yield* Effect.forEach(cluster.nodes.keys(), (nodeName) =>
        Cluster.statusAt(cluster.endpointOf(nodeName))
      )
      const isSettled = statuses.every(
        ({ appliedIndex, lastIndex }) =>
          appliedIndex === statuses[0]!.lastIndex && lastIndex === appliedIndex
      )
      return isSettled ? true : undefined
    })
  )
})
