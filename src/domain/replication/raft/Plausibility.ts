/**
 * Detects messages that no correct member could have sent to this member in its current state.
 *
 * A peer may have lost part of its log, run other software, or be compromised. Its messages can then break
 * the core's assumptions. The driver drops such messages before `step`, so they cannot enter the log or stop
 * this member. The core's invariants exist only to catch the core's own bugs.
 *
 * A message from a correct member is never refused, no matter how late it arrives.
 * Proof: `Plausibility.test.ts`; `Simulation.test.ts` checks every simulated message.
 */
import * as Limits from "../../Limits.ts"
import type { Append, AppendResponse, HeartbeatResponse, Message } from "./Message.ts"
import type { State } from "./State.ts"

/**
 * - `misaddressed`: the message is for another member, or claims to be from this member.
 * - `termTooLarge`: no realistic number of elections reaches this term.
 * - `twoLeaders`: the sender claims to lead the term that this member leads.
 * - `commitBeyondLog`: a heartbeat's commit index is past the end of this member's log.
 * - `termsOutOfOrder`: the terms of the entries decrease, or exceed the sender's term.
 * - `acknowledgesBeyondLog`: the sender acknowledges entries that this leader never appended.
 * - `bareSnapshot`: a snapshot arrived without its content. The driver detects this case.
 * - `confirmsBeyondReads`: the sender confirms reads that were never requested.
 */
export type Implausible =
  | "misaddressed"
  | "termTooLarge"
  | "twoLeaders"
  | "commitBeyondLog"
  | "termsOutOfOrder"
  | "acknowledgesBeyondLog"
  | "bareSnapshot"
  | "confirmsBeyondReads"

/** Returns why the message is implausible, or `undefined` if it is plausible. Does no I/O. */
export function problemOf(state: State, message: Message): Implausible | undefined {
  if (message.to !== state.id || message.from === state.id) return "misaddressed"
  if (message._tag === "ReadIndex") return undefined
  if (message.term > Limits.termMax) return "termTooLarge"
  const leadsThisTerm = state.role._tag === "Leader" && message.term === state.term
  switch (message._tag) {
    case "Append":
      return leadsThisTerm ? "twoLeaders" : problemOfAppend(message)
    case "InstallSnapshot":
      if (leadsThisTerm) return "twoLeaders"
      return message.snapshot.term > message.term ? "termsOutOfOrder" : undefined
    case "Heartbeat":
      if (leadsThisTerm) return "twoLeaders"
      // A heartbeat from an earlier term is ignored anyway.
      return message.term >= state.term && message.commit > state.log.lastIndex
        ? "commitBeyondLog"
        : undefined
    case "AppendResponse":
    case "HeartbeatResponse":
      return leadsThisTerm ? problemOfResponse(state, message) : undefined
    default:
      return undefined
  }
}

function problemOfAppend({ entries, previous, term }: Append): Implausible | undefined {
  let last = previous.term
  for (const entry of entries) {
    if (entry.term < last) return "termsOutOfOrder"
    last = entry.term
  }
  return last > term ? "termsOutOfOrder" : undefined
}

function problemOfResponse(
  { log, role }: State,
  message: AppendResponse | HeartbeatResponse
): Implausible | undefined {
  if (message._tag === "AppendResponse") {
    return message.index > log.lastIndex ? "acknowledgesBeyondLog" : undefined
  }
  const isTooFar = role._tag === "Leader" && message.readPosition > role.reads.lastPosition
  return isTooFar ? "confirmsBeyondReads" : undefined
}
