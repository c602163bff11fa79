/**
 * Checks that every member has room for what is left of the encryption, and that the result fits in the
 * member's quota (SPEC §18).
 *
 * The check changes nothing. A member that cannot be measured causes only a warning, because the steps
 * themselves decide whether they can run without it.
 * Proof: `test/layers/procedures/RoomCheck.test.ts`.
 */
import * as Effect from "effect/Effect"
import { ScrubSpaceLow } from "../../domain/encryption/scrub/Errors.ts"
import type { NodeName } from "../../domain/Ids.ts"
import { SpaceLow } from "../../domain/replication/engine/Errors.ts"
import type { SurveyedNode } from "../../domain/server/api/AdminApi.ts"
import type { SuccessOf } from "../../domain/server/api/Operations.ts"
import { quotaRemedy } from "../../domain/storage/StoreSize.ts"
import { type Client, untilKnown } from "./ProcedureClient.ts"

/** The room of a member that has work left. */
export type MemberRoom = NonNullable<SuccessOf<"EncryptionRoom">["room"]> & {
  readonly nodeName: NodeName
}

const unmeasuredTexts = {
  silent: "it does not answer",
  scrubbing: "it is scrubbing its files",
  damaged: "its state is damaged"
} as const

export interface Unmeasured {
  readonly nodeName: NodeName
  readonly reason: keyof typeof unmeasuredTexts
}

export interface Room {
  /** Clean members need no room, and are in neither list. */
  readonly members: ReadonlyArray<MemberRoom>
  readonly unmeasured: ReadonlyArray<Unmeasured>
  /** The quota of each member that has reported one, also if the member is clean. */
  readonly quotas: ReadonlyMap<NodeName, number>
  readonly isCutOver: boolean
  readonly hasRewriteBegun: boolean
}

/** A member whose data have reached its quota. Puts fail while this member leads. */
export type OverQuota = {
  /** The member's name. */
  readonly nodeName: NodeName
  /** The size of the member's data. */
  readonly bytes: number
  /** The member's quota. */
  readonly bytesMax: number
}

/** Measures all members at once. */
export const measure = Effect.fnUntraced(function* (client: Client) {
  const nodes = yield* untilKnown(client, client.call("EncryptionSurvey"))
  const answers = yield* Effect.forEach(nodes, (node) => ask(client, node), {
    concurrency: "unbounded"
  })
  const room: Room = {
    members: answers.flatMap(({ nodeName, room }) => (room ? [{ nodeName, ...room }] : [])),
    unmeasured: answers.flatMap(({ nodeName, reason }) => (reason ? [{ nodeName, reason }] : [])),
    quotas: new Map(
      answers.flatMap(({ nodeName, quotaBytes }) => (quotaBytes ? [[nodeName, quotaBytes]] : []))
    ),
    isCutOver: nodes.some(({ status }) => status?.phase === 2),
    hasRewriteBegun: nodes.some(({ status }) => status?.rewrite !== undefined)
  }
  return room
})

type Quota = NonNullable<MemberRoom["quota"]>

const endsOver = (quota: Quota): boolean => quota.dataBytesLikely >= quota.bytesMax

const isLikelyOver = ({ isCutOver }: Room, quota: Quota): boolean => !isCutOver && endsOver(quota)

/** A rewrite goes on without its caller, so a later refusal would only keep the plaintext from the scrub. */
const mayGoOver = (room: Room, quota: Quota): boolean =>
  !room.hasRewriteBegun && quota.dataBytesPeak >= quota.bytesMax

/** Fails if a disk or a quota is too small. By default, the worst case must fit in the quota. */
export function requireEnough(
  room: Room,
  isRefused: (room: Room, quota: Quota) => boolean = mayGoOver
): Effect.Effect<void, ScrubSpaceLow | SpaceLow> {
  const { members } = room
  const full = members.find(({ freeBytes, neededBytes }) => freeBytes < neededBytes)
  if (full !== undefined) {
    const { freeBytes, neededBytes, nodeName } = full
    return Effect.fail(new ScrubSpaceLow({ nodeName, neededBytes, freeBytes }))
  }
  // The error names the largest need, so that one new quota suffices for all members.
  const [over] = members
    .flatMap(({ nodeName, quota }) =>
      quota !== undefined && isRefused(room, quota)
        ? {
            nodeName,
            quota: { bytes: quota.dataBytesPeak, bytesMax: quota.bytesMax, isEstimate: true }
          }
        : []
    )
    .sort((a, b) => b.quota.bytes - a.quota.bytes)
  return over === undefined
    ? Effect.void
    : Effect.fail(new SpaceLow({ freeBytes: 0, freeBytesMin: 0, ...over }))
}

export const warningsOf = ({ members, unmeasured }: Room): ReadonlyArray<string> => [
  ...unmeasured.map(
    ({ nodeName, reason }) => `the room on ${nodeName} was not checked: ${unmeasuredTexts[reason]}`
  ),
  ...members.flatMap(({ nodeName, quota }) =>
    quota === undefined || quota.dataBytesPeak < quota.bytesMax
      ? []
      : `once encrypted, the data on ${nodeName} take ${quota.dataBytesMin} to ${quota.dataBytesPeak} bytes, and puts fail from its quota of ${quota.bytesMax} on; ${quotaRemedy}`
  )
]

/** Fails unless the worst case fits, and returns the warnings. */
export const judgeForOperator = (
  room: Room
): Effect.Effect<ReadonlyArray<string>, ScrubSpaceLow | SpaceLow> =>
  Effect.as(requireEnough(room), warningsOf(room))

/**
 * Every member of a program may encrypt at every start. So this refuses only a quota that is likely too
 * small: a refusal could keep the program from starting. It warns neither of another caller's scrub, nor of
 * anything in a cluster that seems to be clean.
 */
export const judgeForProgram = Effect.fnUntraced(function* (room: Room) {
  yield* requireEnough(room, isLikelyOver)
  if (room.isCutOver && room.members.length === 0) return []
  const unmeasured = room.unmeasured.filter(({ reason }) => reason !== "scrubbing")
  return warningsOf({ ...room, unmeasured })
})

/** A node that is refused after its cutover still starts, so its puts need not be risked for the rewrite. */
export const judgeForStart = (
  room: Room
): Effect.Effect<ReadonlyArray<string>, ScrubSpaceLow | SpaceLow> =>
  Effect.as(
    requireEnough(room, ({ hasRewriteBegun }, quota) => !hasRewriteBegun && endsOver(quota)),
    warningsOf(room)
  )

/** Compares the members' present sizes with their quotas. A member that does not answer is left out. */
export const overQuotaOf = Effect.fnUntraced(function* (client: Client, { quotas }: Room) {
  if (quotas.size === 0) return []
  const statuses = yield* Effect.all(
    [
      Effect.map(untilKnown(client, client.call("AdminStatus")), (own) => [own]),
      untilKnown(client, client.call("StatusSurvey"))
    ].map(Effect.orElseSucceed(() => []))
  )
  return [...quotas].flatMap(([nodeName, bytesMax]): ReadonlyArray<OverQuota> => {
    const bytes = statuses.flat().find((status) => status.nodeName === nodeName)?.dataBytes ?? 0
    return bytes >= bytesMax ? [{ nodeName, bytes, bytesMax }] : []
  })
})

/** Returns one sentence with the remedy, or `undefined` if no member has reached its quota. */
export function overQuotaTextOf(members: ReadonlyArray<OverQuota> = []): string | undefined {
  if (members.length === 0) return undefined
  const sizes = members.map(
    ({ bytes, bytesMax, nodeName }) => `${nodeName} holds ${bytes} of ${bytesMax} bytes`
  )
  return `the store is over its quota, so puts can fail: ${sizes.join(", ")}; ${quotaRemedy}`
}

type Answer = Omit<SuccessOf<"EncryptionRoom">, "reason"> & {
  readonly reason?: Unmeasured["reason"]
}

function ask(client: Client, { id, nodeName, status }: SurveyedNode) {
  const unmeasured = (reason: Unmeasured["reason"]) => Effect.succeed<Answer>({ reason })
  const request = client.call("EncryptionRoom", { memberId: id })
  const answer = Effect.catchTag(untilKnown(client, request), "ScrubHeldUp", () =>
    unmeasured("silent")
  )
  return Effect.map(status === undefined ? unmeasured("silent") : answer, (fields: Answer) => ({
    room: fields.room,
    quotaBytes: fields.quotaBytes ?? fields.room?.quota?.bytesMax,
    reason: fields.reason,
    nodeName
  }))
}
