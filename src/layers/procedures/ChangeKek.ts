/**
 * Replaces the KEK that nodes start with (SPEC §18). The cluster records each KEK in a slot. This procedure
 * adds a slot for the new KEK, removes the old slots, and replaces the files of every member.
 *
 * The cluster never receives the new KEK, only a public key that is derived from it. No slot is removed until
 * every member has applied the new slot. The procedure can be interrupted and run again.
 * Proof: `test/layers/procedures/ChangeKek.test.ts`, `test/e2e/RotateKek.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import type { KeyEncryptionKey } from "../../domain/encryption/DataKey.ts"
import { type KeySlot, SlotName } from "../../domain/encryption/KeySlot.ts"
import * as ZeroSlot from "../../domain/encryption/ZeroSlot.ts"
import type { KeyId, LogIndex, NodeName } from "../../domain/Ids.ts"
import * as ReadableError from "../../domain/ReadableError.ts"
import type { EncryptionStatus, SurveyedNode } from "../../domain/server/api/AdminApi.ts"
import type { SuccessOf } from "../../domain/server/api/Operations.ts"
import * as MonotonicClock from "../base/runtime/MonotonicClock.ts"
import * as Procedure from "./Procedure.ts"
import { type Client, untilKnown } from "./ProcedureClient.ts"
import * as RollingScrub from "./RollingScrub.ts"

/** The new KEK for `changeKek`, and the slots to keep. */
export interface Options {
  /** The name of the new slot: 1 to 24 characters of `A-Z a-z 0-9 _ . -`. */
  readonly name: string
  /** The new KEK. The cluster receives only a public key that is derived from it. */
  readonly kek: KeyEncryptionKey
  /** The names of existing slots to keep. Slots of recovery keys are always kept. */
  readonly keep?: ReadonlyArray<string> | undefined
}

/** A progress event of `changeKek`: either a step begins, or the procedure is waiting for members. */
export type Event =
  | Procedure.Step<"addSlot" | "awaitSlot" | "removeSlots" | "awaitRemoval">
  /** Some members are slow to apply the change. */
  | {
      readonly _tag: "WaitingForMembers"
      /** The members that have not applied the change yet. */
      readonly nodeNames: ReadonlyArray<NodeName>
      /** The members that do not answer at all. */
      readonly unreachable: ReadonlyArray<NodeName>
      /** How long the procedure waits in total. */
      readonly waitMillisMax: number
    }

/** The result of removing KEK slots, with the work that is left for the operator. */
export type Removal = SuccessOf<"SlotsRemove"> & {
  /**
   * The clients whose access files need the new `fingerprint`. The field is absent if the result has no
   * `fingerprint`.
   */
  readonly clients?: ReadonlyArray<string>
  /** The members that have not applied the removal yet. They may still need the old KEK. */
  readonly waitsFor: ReadonlyArray<NodeName>
  /**
   * The ids of the exposed data keys. Anyone who has both a removed KEK and an old copy of the data can
   * decrypt these keys.
   */
  readonly exposedKeys: ReadonlyArray<KeyId>
  /**
   * Present if some members may still have their old files, which a removed KEK can decrypt. Fix the cause,
   * and then run `compact`.
   */
  readonly uncompacted?: {
    /** The members whose files are not known to be new. */
    readonly nodeNames: ReadonlyArray<NodeName>
    /** The cause, as a sentence. */
    readonly reason: string
  }
  /** The members that deleted a state file that a repair had set aside, if any did. */
  readonly removedDamaged?: ReadonlyArray<NodeName>
}

/** The result of `changeKek`, with the members, clients and data keys that still need attention. */
export type Result = {
  /** The name of the new slot. */
  readonly name: string
} & Removal

/** The listed members are unreachable or have not applied the new slot. No slot was removed. */
export class KekNotTakenIn extends ReadableError.Tagged("KekNotTakenIn")<{
  readonly nodes: ReadonlyArray<string>
}> {
  override get message() {
    return `the old KEK was not removed, because ${this.nodes.join(", ")} might not know about the new KEK yet. Start or remove these nodes, then run the command again`
  }
}

/** The name of the new slot is invalid, or a slot to keep does not exist. No slot was removed. */
export class SlotNameInvalid extends ReadableError.Tagged("SlotNameInvalid")<{
  readonly slotName: string
  /** The cluster's slots, if `slotName` was to be kept and is not among them. */
  readonly slotNames?: ReadonlyArray<string>
}> {
  override get message() {
    if (this.slotNames !== undefined) {
      return `no slot was removed, because there is no slot ${JSON.stringify(this.slotName)} to keep; the slots are ${this.slotNames.join(", ")}`
    }
    return `${JSON.stringify(this.slotName)} is not a valid slot name; use 1 to 24 characters of A-Z a-z 0-9 _ . -`
  }
}

/** The errors of `changeKek`. You can run the procedure again after any of them. */
export type Failure = Effect.Error<ReturnType<typeof change>>

export const make = (
  client: Client,
  options: Options
): Procedure.Procedure<Result, Event, Failure> =>
  Procedure.make((report: Report) => change(client, options, report))

type Report = Procedure.Report<Event>

/** `reportScrub` receives the events of replacing the files, which are not part of `Event`. */
export const change = Effect.fnUntraced(function* (
  client: Client,
  { keep = [], kek, name }: Options,
  report: Report,
  reportScrub?: Procedure.Report<RollingScrub.Event>
) {
  if (!Schema.is(SlotName)(name)) return yield* new SlotNameInvalid({ slotName: name })
  const slot: KeySlot = { name, kind: "node", publicKey: kek.slotKey }
  yield* Effect.fromResult(ZeroSlot.check(slot))
  yield* report({ _tag: "Step", step: "addSlot" })
  const { index } = yield* untilKnown(client, client.call("SlotAdd", { slot }))
  yield* report({ _tag: "Step", step: "awaitSlot" })
  const lagging = yield* awaitMembers(client, index, report)
  if (lagging.length > 0) return yield* new KekNotTakenIn({ nodes: lagging })
  const status = yield* client.call("EncryptionStatus")
  const slots = status.kek?.slots ?? []
  const slotNames = slots.map((slot) => slot.name)
  const slotName = [keep].flat().find((kept) => !slotNames.includes(kept))
  if (slotName !== undefined) return yield* new SlotNameInvalid({ slotName, slotNames })
  const oldNames = slots
    .filter((slot) => slot.kind === "node" && slot.name !== name && !keep.includes(slot.name))
    .map((slot) => slot.name)
  const result: Result = { name, ...(yield* removeSlots(client, oldNames, report, reportScrub)) }
  return result
})

/**
 * Removes KEK slots. The cluster also replaces both active data keys, so the removed KEKs cannot decrypt data
 * that is written afterwards.
 */
export const removeSlots = Effect.fnUntraced(function* (
  client: Client,
  names: ReadonlyArray<string>,
  report: Report,
  reportScrub: Procedure.Report<RollingScrub.Event> = () => Effect.void
) {
  yield* report({ _tag: "Step", step: "removeSlots" })
  const outcome = yield* untilKnown(client, client.call("SlotsRemove", { names }))
  yield* report({ _tag: "Step", step: "awaitRemoval" })
  const waitsFor = yield* awaitMembers(client, outcome.index, report)
  const { keys } = yield* client.call("EncryptionStatus")
  const renewal = outcome.fingerprint
    ? { clients: (yield* client.call("AccessList")).map(({ name }) => name) }
    : {}
  const exposedKeys = keys.filter(({ isExposed }) => isExposed).map(({ id }) => id)
  // A retry removes no slot, but it finds the keys that the first attempt has exposed.
  const hasRemoved = outcome.removed.length > 0 || exposedKeys.length > 0
  const files = hasRemoved ? yield* renewFiles(client, outcome.index, reportScrub) : {}
  const removal: Removal = { ...outcome, ...renewal, ...files, waitsFor, exposedKeys }
  return removal
})

/** Replaces the files, whose free pages hold the old wrapped keys. The removal stands even if that fails. */
const renewFiles = Effect.fnUntraced(function* (
  client: Client,
  through: LogIndex,
  report: Procedure.Report<RollingScrub.Event>
) {
  const members = yield* client.call("EncryptionSurvey")
  const remainingNames = new Set(members.map(({ nodeName }) => nodeName))
  const removedDamaged: Array<NodeName> = []
  const scrub = RollingScrub.run(client, { again: false, through }, (event) => {
    if (event._tag === "MemberScrubStarted") remainingNames.add(event.nodeName)
    if (event._tag === "MemberScrubbed") {
      remainingNames.delete(event.member.nodeName)
      if (event.member.removedDamaged === true) removedDamaged.push(event.member.nodeName)
    }
    return report(event)
  })
  const reason = yield* Effect.match(scrub, {
    onSuccess: () => undefined,
    onFailure: ({ message }) => message
  })
  return {
    ...(reason !== undefined &&
      remainingNames.size > 0 && { uncompacted: { nodeNames: [...remainingNames], reason } }),
    ...(removedDamaged.length > 0 && { removedDamaged })
  }
})

const pollMillis = 200
const waitMillisMax = 30_000
/**
 * How long to wait for a slow member before reporting a `WaitingForMembers` event. A healthy member applies a
 * change in less time.
 */
const quietMillis = 2_000

/**
 * Waits until every member has completed the KEK change at log index `index`. Returns an empty list on
 * success, or the lagging members on a timeout.
 */
export const awaitMembers = Effect.fnUntraced(function* (
  client: Client,
  index: number,
  report: Report
) {
  const nowMillis = yield* MonotonicClock.now
  const fromMillis = nowMillis()
  const hasWaited = (millis: number) => nowMillis() - fromMillis >= millis
  let isReported = false
  let endIndex: number | undefined
  for (;;) {
    const nodes = yield* client.call("EncryptionSurvey")
    const changing = waitsFor(nodes, index)
    // Once each member has applied its own new pin, the most advanced member has applied all of them.
    if (changing.length === 0) endIndex ??= Math.max(...nodes.map(appliedIndexOf))
    const nodeNames = changing.length > 0 ? changing : behind(nodes, endIndex ?? 0)
    if (nodeNames.length === 0 || (isReported && hasWaited(waitMillisMax))) return nodeNames
    const unreachable = nodes.flatMap(({ nodeName, status }) =>
      status === undefined ? [nodeName] : []
    )
    if (!isReported && (unreachable.length === nodeNames.length || hasWaited(quietMillis))) {
      isReported = true
      yield* report({ _tag: "WaitingForMembers", nodeNames, unreachable, waitMillisMax })
    }
    yield* Effect.sleep(pollMillis)
  }
})

const appliedIndexOf = ({ status }: SurveyedNode): number => status?.appliedIndex ?? 0

const behind = (nodes: ReadonlyArray<SurveyedNode>, index: number): ReadonlyArray<NodeName> =>
  nodes
    .filter((node) => appliedIndexOf(node) < index || node.status?.isKeyChangePending === true)
    .map(({ nodeName }) => nodeName)

/** Returns the KEK slots according to the most up-to-date member. */
export const newestOf = (nodes: ReadonlyArray<SurveyedNode>) =>
  nodes
    .flatMap(({ status }) => (status?.kek === undefined ? [] : [status.kek]))
    .toSorted((a, b) => b.index - a.index)[0]

/**
 * Returns the members that might still need an old KEK. Such a member either did not answer, or has not
 * completed the KEK change at log index `index`. By default, `index` is the index of the latest KEK change
 * that any member reports.
 */
export const waitsFor = (
  nodes: ReadonlyArray<SurveyedNode>,
  index: number = newestOf(nodes)?.index ?? 0
): ReadonlyArray<NodeName> =>
  nodes
    .filter(({ status }) => status === undefined || !isPast(status, index))
    .map(({ nodeName }) => nodeName)

/**
 * Whether the member has completed the KEK change at `index`.
 *
 * The flag `kek.isPast` alone is not enough. It describes the last change that the member has applied, and a
 * lagging member may not have applied the change at `index` yet.
 */
export const isPast = ({ kek }: EncryptionStatus, index: number): boolean =>
  kek !== undefined && kek.index >= index && kek.isPast
