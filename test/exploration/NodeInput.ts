/** The inputs of one real node, and how the node processes each of them. */

import * as Barrier from "../../src/domain/encryption/cutover/Barrier.ts"
import type { LogIndex, MemberId } from "../../src/domain/Ids.ts"
import type { ReplicatedState } from "../../src/domain/replication/apply/ReplicatedState.ts"
import { LagTrend } from "../../src/domain/replication/raft/LagTrend.ts"
import type { Message } from "../../src/domain/replication/raft/Message.ts"
import type { State } from "../../src/domain/replication/raft/State.ts"
import * as Founding from "../spec/CoreFounding.ts"
import type { CoreNode } from "../spec/CoreNode.ts"
import { mayBeInLog } from "../support/CutoverStates.ts"

/** A message, with the leader's state if the message is a snapshot. */
export interface Parcel {
  readonly message: Message
  readonly content: ReplicatedState | undefined
}

export type Action = keyof typeof actions

export type NodeInput =
  | { readonly _tag: "Action"; readonly action: Action }
  | { readonly _tag: "Crash"; readonly appliedIndex: LogIndex }
  | { readonly _tag: "Receive"; readonly parcel: Parcel }

type Messages = ReadonlyArray<Message>

/** Wraps an action that returns `false` if the node refuses it, and whose messages are lost. */
const local =
  (action: (node: CoreNode) => unknown) =>
  (node: CoreNode): Messages | undefined =>
    action(node) === false ? undefined : []

/** Each action returns the messages that the node sends, or `undefined` if the node refuses the action. */
const actions = {
  admit: local((node) => node.tryAdmit()),
  batch: local((node) => node.batch()),
  rotate: local((node) => node.rotate()),
  accept: local((node) => node.accept()),
  apply: local((node) => node.apply()),
  begin: local((node) => node.tryBegin()),
  drained: local(
    (node) => Barrier.isDrained(node.barrier.state()) && node.dispatch({ _tag: "Drained" })
  ),
  drainTimesOut: local((node) => node.drainTimesOut()),
  callerTimesOut: local(
    (node) => mayBeInLog(node.machine) && node.dispatch({ _tag: "CallerTimedOut" })
  ),
  callerLeaves: local((node) => node.dispatch({ _tag: "CallerLeft" })),
  compact: local((node) => node.compact()),
  keep: local((node) => node.keep()),
  stepDown: local((node) => {
    node.raft.renounceCandidacy()
    node.raft.resumeCandidacy()
    node.turn()
  }),
  campaign: (node: CoreNode): Messages | undefined => node.campaign(),
  heartbeat: (node: CoreNode): Messages | undefined => heartbeat(node)
}

export const actionNames = Object.keys(actions) as ReadonlyArray<Action>

/** Changes `node`. Returns what the node sends, or `undefined` if the node refuses the input. */
export function process(node: CoreNode, input: NodeInput): ReadonlyArray<Parcel> | undefined {
  const messages = messagesAfter(node, input)
  if (messages === undefined) return undefined
  if (node.leads) reportLosses(node)
  forgetTrends(node)
  // The driver caches this error. Asking now makes the cache independent of the earlier inputs.
  node.driver.leadership.notLeader()
  return messages.map((message) => ({
    message,
    content: message._tag === "InstallSnapshot" ? node.durableState : undefined
  }))
}

function messagesAfter(node: CoreNode, input: NodeInput): Messages | undefined {
  switch (input._tag) {
    case "Action":
      return actions[input.action](node)
    case "Crash":
      node.restart(input.appliedIndex)
      return []
    case "Receive": {
      const { content, message } = input.parcel
      return message._tag === "InstallSnapshot"
        ? node.receiveSnapshot(message, content!)
        : node.receive(message)
    }
  }
}

/** Ticks through one election time-out, so that the core's clock returns to its previous value. */
function heartbeat(node: CoreNode): Messages {
  for (let tick = 0; tick < Founding.electionTicks; tick += 1) node.raft.tick()
  return node.turn()
}

/**
 * Reports to a leader that its messages may be lost, as the transport does. The leader then resends from the
 * last acknowledged entry. Otherwise its flow control would record the order of all earlier moves.
 */
function reportLosses(node: CoreNode): void {
  for (const id of Founding.ids) {
    if (id === node.id) continue
    const peer = id as MemberId
    node.snapshotEnded(peer, "failed")
    node.driver.accept({ _tag: "Unreachable", peer })
  }
  heartbeat(node)
}

/** A leader counts its ticks only to report lag. With that count, no state would ever repeat. */
function forgetTrends(node: CoreNode): void {
  const { role } = (node.raft as unknown as { readonly state: State }).state
  if (role._tag !== "Leader") return
  role.ticks = 0
  for (const { flow } of role.progress.values())
    if (flow._tag === "Replicate") Object.assign(flow.lag, new LagTrend())
}
