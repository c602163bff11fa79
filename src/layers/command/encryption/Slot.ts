/**
 * `sealog encryption slot list|add|remove` and `sealog encryption rotate-kek` manage the KEKs that can
 * decrypt the cluster's data keys (SPEC §18). The commands print a warning if a member might still need an
 * old KEK.
 *
 * A KEK never leaves the machine that runs the command: the cluster receives only a public key that is
 * derived from the KEK.
 *
 * A new recovery key is shown even if the command fails, because the cluster might already have a slot for
 * that key.
 * Proof: `test/e2e/RotateKek.test.ts`, `test/layers/command/encryption/Slot.test.ts`.
 */

import { randomFillSync } from "node:crypto"
import * as Cause from "effect/Cause"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { KeyEncryptionKey } from "../../../domain/encryption/DataKey.ts"
import { EncryptionNotBootstrapped, SlotRefused } from "../../../domain/encryption/Errors.ts"
import { type KeySlot, SlotName } from "../../../domain/encryption/KeySlot.ts"
import * as RecoveryKey from "../../../domain/encryption/RecoveryKey.ts"
import * as ZeroSlot from "../../../domain/encryption/ZeroSlot.ts"
import * as ShellCommand from "../../../domain/ShellCommand.ts"
import * as FailureMeaning from "../../../domain/server/api/FailureMeaning.ts"
import * as Idempotent from "../../client/Idempotent.ts"
import type * as RpcClientSocket from "../../client/RpcClientSocket.ts"
import * as ChangeKek from "../../procedures/ChangeKek.ts"
import { databaseCopies } from "../../procedures/EncryptionAudit.ts"
import type * as RollingScrub from "../../procedures/RollingScrub.ts"
import * as CommandClient from "../Client.ts"
import * as Flags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"
import * as Listing from "../Listing.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as RenewKey from "../RenewKey.ts"
import * as Warnings from "../Warnings.ts"
import * as Scrub from "./Scrub.ts"
import * as SlotTables from "./SlotTables.ts"

type Client = RpcClientSocket.Client

const slotNameOf = Argument.filterMap(
  Option.liftPredicate(Schema.is(SlotName)),
  () => "Expected 1 to 24 characters of A-Z a-z 0-9 _ . -"
)
const name = Argument.String("NAME").pipe(
  slotNameOf,
  Argument.withDescription("Name of the slot; the cluster has one slot for each KEK")
)

/** Renders one progress event on stderr while slots are added or removed. */
const show = (event: ChangeKek.Event) => {
  if (event._tag === "Step") {
    const isRequest = event.step === "addSlot" || event.step === "removeSlots"
    return isRequest ? Progress.waitForAnswer : Effect.void
  }
  const { nodeNames, unreachable, waitMillisMax } = event
  const reason =
    unreachable.length === 0
      ? ""
      : `: ${unreachable.join(", ")} ${unreachable.length === 1 ? "does" : "do"} not answer`
  return Effect.andThen(
    Output.complain(
      `waiting up to ${waitMillisMax / 1_000} s for ${nodeNames.join(", ")} to apply the change${reason}`
    ),
    Progress.wait("waiting for the members to apply the change")
  )
}

const showRemoval = (client: Client) => (event: ChangeKek.Event | RollingScrub.Event) =>
  event._tag === "Step" || event._tag === "WaitingForMembers"
    ? show(event)
    : Scrub.showRenewal(client, event)

const awaitMembers = (client: Client, index: number) =>
  Progress.rendering(show, (report) => ChangeKek.awaitMembers(client, index, report))

const waitsText = (names: ReadonlyArray<string>): string =>
  names.length === 0
    ? ""
    : `\n${names.join(", ")} ${names.length === 1 ? "has" : "have"} not applied the change yet; do not change the KEK on ${names.length === 1 ? "that node" : "those nodes"} while \`encryption slot list\` shows a warning`

const list = CommandClient.command(
  "list",
  "Show the KEKs that can decrypt the cluster's data, and the KEK that each node loaded most recently",
  Effect.fnUntraced(function* (client) {
    const listing = Effect.map(client.call("EncryptionSurvey"), (nodes) => ({
      json: SlotTables.jsonOf(nodes),
      text: SlotTables.textOf(nodes)
    }))
    yield* Listing.answer(client, listing)
  })
)

const recovery = Flags.plainToggle("recovery", "Generate a recovery key and show it once")

/** Generates a recovery key. It is shown to the operator and stored nowhere. */
const generateRecoveryKey = Effect.sync(() => {
  const entropy = randomFillSync(Buffer.allocUnsafeSlow(RecoveryKey.entropyBytes))
  const { slotKey } = new KeyEncryptionKey(RecoveryKey.kekOf(entropy))
  const recoveryKey = RecoveryKey.textOf(entropy)
  entropy.fill(0)
  return { recoveryKey, publicKey: slotKey }
})

/**
 * Returns a message that tells the operator to write down the cluster's fingerprint. The message shows only
 * the first 32 hex digits, because 128 bits are enough to identify the cluster.
 */
const fingerprintText = (fingerprint: string | undefined): string =>
  fingerprint
    ? `\nalso write down the cluster's fingerprint, which you need to restore a snapshot with only the recovery key: --fingerprint ${fingerprint.slice(0, 32)}`
    : ""

const loadNewKek = (flags: KekSource.KekFlags, name: string) =>
  Effect.tap(KekSource.load(flags), ({ slotKey: publicKey }) =>
    Effect.fromResult(ZeroSlot.check({ name, publicKey }))
  )

const addSlot = Effect.fnUntraced(function* (client: Client, slot: KeySlot) {
  const outcome = yield* Progress.untilAnswered(Idempotent.ask(client.call("SlotAdd", { slot })))
  return { ...slot, ...outcome }
})

/** Returns true if the slot might have been added even though the request failed or was interrupted. */
const mayExist = (cause: Cause.Cause<{ readonly _tag: string }>): boolean =>
  Option.match(Cause.findErrorOption(cause), {
    onNone: () => true,
    onSome: FailureMeaning.isOutcomeUnknown
  })

/** The recovery key is stored nowhere, so even a closed pipe is a failure. */
class RecoveryKeyNotPrinted extends Output.OutputFailure {
  readonly addedName: string | undefined

  constructor(cause: Error, addedName: string | undefined) {
    super({ cause })
    this.addedName = addedName
  }

  override get message() {
    const problem = `the recovery key could not be written to stdout (${this.cause.message})`
    return this.addedName === undefined
      ? `${problem}, so no slot was added`
      : `${problem}, so the key is lost. Its slot was added; run \`${ShellCommand.withName("sealog encryption slot remove", this.addedName)}\`, and add a new key`
  }
}

/** `addedName` is the name of the key's slot, if that slot exists already. */
const printKey = (text: string, addedName?: string): Effect.Effect<void, Output.OutputFailure> =>
  Effect.matchEffect(Output.lines([text]), {
    onFailure: ({ cause }) => new RecoveryKeyNotPrinted(cause, addedName),
    onSuccess: (isOpen) =>
      isOpen ? Effect.void : new RecoveryKeyNotPrinted(new Error("the pipe is closed"), addedName)
  })

/** Scripts pass a KEK to every command, so this is not an error. */
const warnOfUnusedKek = Effect.flatMap(KekSource.typedFlags, (flags) =>
  Warnings.print(
    flags.map(
      (flag) =>
        `${flag} is ignored, because --recovery generates a new key. To add the KEK that you passed, omit --recovery, and keep its slot with \`rotate-kek --keep\``
    )
  )
)

/**
 * Generates a recovery key, and adds a slot for it. The key is stored nowhere, so it must be printed whenever
 * the slot might exist. In text mode, the key is printed before the request is sent. With `--json`, the key
 * is printed in the result, or after a failure or interruption if the slot might have been added.
 */
const addRecovery = Effect.fnUntraced(function* (client: Client, name: KeySlot["name"]) {
  const { publicKey, recoveryKey } = yield* generateRecoveryKey
  const { fingerprint, kek, keys } = yield* client.call("EncryptionStatus")
  if (keys.length === 0) return yield* new EncryptionNotBootstrapped({})
  if (kek?.slots.some((slot) => slot.name === name) === true) {
    return yield* new SlotRefused({ slotName: name, reason: "nameTaken" })
  }
  const slot: KeySlot = { name, kind: "recovery", publicKey }
  const key = { recoveryKey, ...(fingerprint && { fingerprint }) }
  const isJson = yield* Output.Json
  if (!isJson) {
    yield* printKey(
      `the recovery key for slot ${name} is shown only this once:\n\n  ${recoveryKey}\n\nwrite it down, and try it with \`encryption recovery verify\`${fingerprintText(fingerprint)}`
    )
  }
  const keyAlone = isJson
    ? Effect.ignore(Output.line(JSON.stringify({ ...slot, ...key })))
    : Effect.void
  const outcome = yield* Effect.onError(addSlot(client, slot), (cause) =>
    mayExist(cause) ? keyAlone : Effect.void
  )
  const waitsFor = yield* Effect.onError(awaitMembers(client, outcome.index), () => keyAlone)
  if (isJson) return yield* printKey(JSON.stringify({ ...outcome, waitsFor, ...key }), name)
  yield* Output.line(
    `slot ${name} was added: its recovery key can decrypt the cluster's data${waitsText(waitsFor)}`
  )
})

const add = Command.make(
  "add",
  { name, recovery, ...KekSource.flags, ...CommandClient.flags },
  Effect.fnUntraced(function* ({ name, recovery, ...flags }) {
    if (recovery) {
      yield* warnOfUnusedKek
      return yield* addRecovery(yield* CommandClient.connect(flags), name)
    }
    const { slotKey: publicKey } = yield* loadNewKek(flags, name)
    const client = yield* CommandClient.connect(flags)
    const outcome = yield* addSlot(client, { name, kind: "node", publicKey })
    const waitsFor = yield* awaitMembers(client, outcome.index)
    yield* Output.answer({
      json: { ...outcome, waitsFor },
      text: `${SlotTables.additionText(name, waitsFor)}${waitsText(waitsFor)}`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Add a KEK that can decrypt the cluster's data; the existing KEKs stay valid"
  )
)

/** Returns instructions for the operator to follow after removing slots. */
const adviceOf = ({
  clients = [],
  exposedKeys,
  fingerprint,
  uncompacted,
  waitsFor
}: ChangeKek.Removal) => {
  const oldFiles =
    uncompacted === undefined
      ? ""
      : `\na removed KEK may still decrypt the files of ${uncompacted.nodeNames.join(", ")}, until \`sealog compact\` has replaced them: ${uncompacted.reason}`
  const files =
    fingerprint && clients.length > 0
      ? `\n${RenewKey.textOf({ clients, fingerprint })}. Until then, anyone with an old KEK and an old copy of the data can impersonate the cluster to those clients`
      : ""
  const rest =
    exposedKeys.length === 0
      ? ""
      : `\nanyone who has an old KEK and an old copy of the data still knows the data keys ${exposedKeys.join(", ")}. To stop using these keys, run \`encryption rewrite\`, then \`encryption retire-dek\` for each key`
  return `${waitsText(waitsFor)}${oldFiles}${files}${rest}`
}

/** Names the copies of a log in a database that a removed KEK can still decrypt. */
const makeDatabaseNote = (client: Client) =>
  Effect.map(client.call("AdminStatus"), ({ isInDatabase }) =>
    isInDatabase === true
      ? {
          json: { outOfReach: databaseCopies },
          text: `\nout of reach, and still open to a removed KEK: ${databaseCopies.join(", ")}`
        }
      : { json: {}, text: "" }
  )

const remove = Command.make(
  "remove",
  { names: Argument.variadic(name, { min: 1 }), ...CommandClient.flags },
  Effect.fnUntraced(function* ({ names, ...flags }) {
    const client = yield* CommandClient.connect(flags)
    yield* Warnings.ofFingerprint(client)
    const note = yield* makeDatabaseNote(client)
    const json = yield* Progress.rendering(showRemoval(client), (report) =>
      ChangeKek.removeSlots(client, names, report, report)
    )
    const what = SlotTables.removalText(names, json.removed)
    yield* Output.answer({
      json: { ...json, ...note.json },
      text: `${what}${adviceOf(json)}${note.text}`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Remove a KEK, so that it cannot decrypt new data. You need only its slot name, not the KEK itself"
  )
)

export const command = Command.make("slot").pipe(
  Command.withDescription("Manage the KEKs that can decrypt the cluster's data"),
  Command.withSubcommands([list, add, remove])
)

const keep = Flag.String("keep").pipe(
  Flag.withMetavar("NAME"),
  Flag.withDescription("Slot name of an existing KEK to keep; recovery keys are always kept"),
  Flag.atLeast(0)
)

export const rotateKek = Command.make(
  "rotate-kek",
  { name, keep, ...KekSource.flags, ...CommandClient.flags },
  Effect.fnUntraced(function* ({ keep, name, ...flags }) {
    const kek = yield* loadNewKek(flags, name)
    const client = yield* CommandClient.connect(flags)
    yield* Warnings.ofFingerprint(client)
    const note = yield* makeDatabaseNote(client)
    const json = yield* Progress.rendering(showRemoval(client), (report) =>
      ChangeKek.change(client, { name, kek, keep }, report, report)
    )
    yield* Output.answer({
      json: { ...json, ...note.json },
      text: `${SlotTables.replacementText(json)}${adviceOf(json)}${note.text}`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Replace the KEK that nodes start with; safe to run again"))
