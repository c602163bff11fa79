/**
 * Waits until a cluster of running nodes has nothing left to do by itself.
 *
 * A node serves as soon as a majority agrees on a leader. The members may then still connect to each other,
 * catch up, or replace their node keys, and each of these can race with the next step of a test.
 * Proof: `test/processes/Quiet.test.ts`.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Level from "../../src/domain/membership/level/Level.ts"
import type { EncryptionStatus, NodeStatus } from "../../src/domain/server/api/AdminApi.ts"
import type { MemberStatus } from "../../src/domain/server/api/MemberApi.ts"
import * as LocalSocket from "../../src/layers/base/socket/LocalSocket.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as NodeIdentityFile from "../../src/layers/storage/NodeIdentityFile.ts"
import { answered } from "./Asking.ts"
import { hangMillis } from "./HangGuard.ts"

/** The cluster was still busy at the hang timeout. */
export class NotQuiet extends Data.TaggedError("NotQuiet")<{ readonly message: string }> {}

export interface Node {
  /** The node is asked through the `SOCKET` in this directory, which needs no access file. */
  readonly directory: string
  /** The node's log so far. Only the sole member of an encrypted cluster needs it. */
  readonly stderr?: () => string
}

/** What one node says about itself and the others. */
export interface View {
  readonly status: NodeStatus
  readonly encryption: EncryptionStatus
  readonly members: ReadonlyArray<MemberStatus>
  /** The statuses of the other members that answer this node. */
  readonly survey: ReadonlyArray<NodeStatus>
  readonly isKeyPlaintext: boolean
  readonly log: string | undefined
}

const viewMillisMax = 10_000

const viewOf = ({ directory, stderr }: Node) =>
  Effect.gen(function* () {
    const client = yield* RpcClientSocket.connect({ path: join(directory, LocalSocket.fileName) })
    const key = yield* Effect.try(() => readFileSync(join(directory, NodeIdentityFile.fileName)))
    return {
      isKeyPlaintext: key.includes("-----BEGIN"),
      log: stderr?.(),
      encryption: yield* client.call("EncryptionStatus"),
      members: yield* client.call("MemberList"),
      survey: yield* client.call("StatusSurvey"),
      // The status comes last, so that its indexes cover the entries that the answers above reflect.
      status: yield* client.call("AdminStatus")
    } satisfies View
  }).pipe(Effect.scoped, Effect.timeout(viewMillisMax))

/**
 * Waits until these nodes follow one leader, reach each other, have replaced their node keys, and have
 * applied what the leader had in its log by then. Members that are not in `nodes` may be down. Clients may go
 * on writing.
 */
export const wait = (nodes: ReadonlyArray<Node>): Effect.Effect<void, NotQuiet> =>
  Effect.suspend(() => {
    const judge = makeJudge()
    let reason: string | undefined = "no node has answered"
    const look = Effect.match(Effect.forEach(nodes, viewOf, { concurrency: "unbounded" }), {
      onFailure: ({ message }) => `a node does not answer: ${message}`,
      onSuccess: judge
    })
    const isQuiet = Effect.map(look, (found) => {
      reason = found
      return found === undefined || undefined
    })
    return Effect.timeoutOrElse(Effect.asVoid(answered(isQuiet)), {
      duration: hangMillis,
      orElse: () =>
        Effect.fail(new NotQuiet({ message: `not quiet after ${hangMillis} ms: ${reason}` }))
    })
  })

/** Returns a function that takes one round of views after another, and says why the cluster is not quiet. */
export function makeJudge(): (views: ReadonlyArray<View>) => string | undefined {
  /** The end of the log when everything else was first found quiet. */
  let endIndex: number | undefined
  return (views) => {
    const reason = disagreementOf(views) ?? firstReason(views, (view) => workOf(view, views))
    if (reason !== undefined) {
      endIndex = undefined
      return reason
    }
    endIndex ??= Math.max(
      ...views.map(({ status }) =>
        status.role === "Leader" ? status.lastIndex : status.appliedIndex
      )
    )
    const index = endIndex
    return firstReason(views, ({ status }) =>
      status.appliedIndex < index ? `has not applied entry ${index}` : undefined
    )
  }
}

const firstReason = (views: ReadonlyArray<View>, reasonOf: (view: View) => string | undefined) =>
  views.flatMap((view) => {
    const reason = reasonOf(view)
    return reason === undefined ? [] : [`${view.status.nodeName} ${reason}`]
  })[0]

/** A node that has not applied the cause of a key change does not know yet that it has work to do. */
function disagreementOf(views: ReadonlyArray<View>): string | undefined {
  const leading = views.find(({ status }) => status.role === "Leader")
  if (leading === undefined) return "no node leads"
  const standOf = ({ encryption: { kek, phase }, status: { leader, level, term } }: View) =>
    JSON.stringify({ leader, term, level, phase, slotsIndex: kek?.index })
  return firstReason(views, (view) =>
    standOf(view) === standOf(leading)
      ? undefined
      : `is at ${standOf(view)}, and the leader at ${standOf(leading)}`
  )
}

function workOf(view: View, views: ReadonlyArray<View>): string | undefined {
  const unreached = views.find((other) => other !== view && !reaches(view, other.status))
  if (unreached !== undefined) return `does not reach ${unreached.status.nodeName}`
  const promotion = view.status.unfinished?.find(({ step }) => step === "promotion")
  if (promotion !== undefined) return `says that ${promotion.detail}`
  return isReplacingKey(view) ? "has not finished replacing its node key" : undefined
}

const reaches = ({ members, survey }: View, { memberId }: NodeStatus): boolean =>
  members.some(({ endpoint, id, isConnected }) => id === memberId && isConnected && endpoint) &&
  survey.some((status) => status.memberId === memberId)

function isReplacingKey({ encryption, isKeyPlaintext, log, members, status }: View): boolean {
  if (encryption.phase === 0 || (status.level ?? 1) < Level.sealedNodeKeys) return false
  if (isKeyPlaintext || encryption.isKeyChangePending || encryption.kek?.isPast === false)
    return true
  if (members.length > 1) return false
  // A sole member reports no pending change, because no peer needs its key. It still records the new pin.
  if (log === undefined) throw new Error(`the wait needs the log of ${status.nodeName}`)
  return /event=PhaseEntered/.test(log) && !/event=PhaseEntered.*event=MembershipChanged/s.test(log)
}
