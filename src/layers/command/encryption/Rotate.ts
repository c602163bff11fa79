/**
 * `sealog encryption rotate` checks the members and their room, asks the operator to confirm, and runs
 * `RotateDataKeys` (SPEC §18).
 *
 * Proof: `test/layers/command/encryption/Rotate.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import type { Report } from "../../procedures/Procedure.ts"
import type { Client } from "../../procedures/ProcedureClient.ts"
import type { Progress as CopyProgress } from "../../procedures/Rewrite.ts"
import * as RotateDataKeys from "../../procedures/RotateDataKeys.ts"
import * as CommandClient from "../Client.ts"
import * as Confirmation from "../Confirmation.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Warnings from "../Warnings.ts"
import * as Audit from "./Audit.ts"
import * as Rewrite from "./Rewrite.ts"

const announcement = `This replaces both data keys, encrypts all data again, and deletes the old keys. Access files keep working.
If a data key may have leaked, run \`sealog access renew-key\` first, and give every client the new fingerprint.`

const stepTexts = {
  rotate: "activating the new keys",
  rewrite: "encrypting all data again, on one member at a time",
  scrub: "dropping the log entries under the old keys",
  retire: "checking that the old keys encrypt nothing, and deleting them"
} as const

const show = (client: Client, event: Exclude<RotateDataKeys.Event, CopyProgress>) => {
  if (event._tag !== "Step") return Rewrite.show(client, event)
  const wait = event.step === "retire" ? Audit.showProgress(client) : Progress.waitForAnswer
  return Effect.andThen(Output.log(stepTexts[event.step]), wait)
}

const keptTextOf = ({ clients, keyId }: RotateDataKeys.Result["keptKeys"][number]): string =>
  clients === undefined
    ? `key ${keyId} encrypts nothing, and stays because the cluster's fingerprint derives from it; \`sealog access renew-key\` would replace that fingerprint`
    : `key ${keyId} encrypts nothing, and stays because the access files of ${clients.join(", ")} may still have its fingerprint; give them the new one, let each connect once, and run \`sealog encryption retire-dek ${keyId}\``

export const textOf = (result: RotateDataKeys.Result): string =>
  [
    ...(result.wasResumed ? ["finished a rotation that an earlier run had begun"] : []),
    `storage key ${result.storageKeyId} and raft key ${result.raftKeyId} are active, and no old key encrypts anything`,
    ...result.retiredKeyIds.map((keyId) => `key ${keyId} is deleted`),
    ...result.keptKeys.map(keptTextOf)
  ].join("\n")

export const command = Command.make(
  "rotate",
  { ...CommandClient.flags, isConfirmed: Confirmation.isGiven },
  Effect.fnUntraced(function* ({ isConfirmed, ...flags }) {
    const client = yield* CommandClient.connect(flags)
    const rendering = <A, E>(work: (report: Report<RotateDataKeys.Event>) => Effect.Effect<A, E>) =>
      Progress.rendering(
        (event: Exclude<RotateDataKeys.Event, CopyProgress>) => show(client, event),
        (report) => work(Rewrite.withoutProgress<RotateDataKeys.Event>(report))
      )
    yield* Confirmation.possible(isConfirmed)
    yield* Output.log(announcement)
    yield* Warnings.beforeStep(client)
    if (!isConfirmed) {
      const { warnings } = yield* rendering((report) => RotateDataKeys.check(client, report))
      yield* Warnings.print(warnings)
      yield* Confirmation.ask("Rotate the data keys?")
    }
    // The run checks again, because a question can wait for any time.
    const warn = isConfirmed ? Warnings.print : () => Effect.void
    const result = yield* rendering((report) => RotateDataKeys.run(client, report, warn))
    yield* Output.answer({ json: result, text: textOf(result) })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Replace both data keys, encrypt all data again, and delete the old keys; resumes if interrupted. After a leak, run `access renew-key` first"
  )
)
