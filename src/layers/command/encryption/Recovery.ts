/**
 * `sealog encryption recovery verify` checks that a KEK can decrypt every data key, without a running node
 * (SPEC §18).
 *
 * Use it to test a recovery key on a copy of a data directory or on a snapshot file. It changes nothing.
 * Proof: `test/e2e/RecoveryKey.test.ts`.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Flags from "../Flags.ts"
import * as KekSource from "../KekSource.ts"
import * as Output from "../Output.ts"
import * as Progress from "../Progress.ts"
import * as Snapshot from "../Snapshot.ts"

/** The user must pass exactly one of `--data-dir` and `--file`, but passed both or neither. */
export class NothingToOpen extends Data.TaggedError("NothingToOpen") {
  override get message() {
    return "pass either --data-dir with a copy of a data directory, or --file with a snapshot"
  }
}

/** `--fingerprint` cannot be checked for a data directory. */
export class FingerprintNeedsFile extends Data.TaggedError("FingerprintNeedsFile") {
  override get message() {
    return "--fingerprint checks the signature of a snapshot, and a data directory has no signature; omit the flag, or pass --file"
  }
}

const verify = Command.make(
  "verify",
  {
    directory: Flags.given(
      Flags.dataDirectory.pipe(Flag.withDescription("Copy of the data directory of a node"))
    ),
    file: Flags.optionalText("file", "FILE", "Snapshot file"),
    fingerprint: Snapshot.fingerprint,
    ...KekSource.flags
  },
  Effect.fnUntraced(function* ({ directory, file, fingerprint, ...flags }) {
    const kek = yield* KekSource.load(flags)
    if ((directory === undefined) === (file === undefined)) return yield* new NothingToOpen()
    if (file === undefined && fingerprint !== undefined) return yield* new FingerprintNeedsFile()
    const { ofDirectory, ofFile } = yield* Effect.promise(
      () => import("../../node/restore/RecoveryDrill.ts")
    )
    const result =
      directory === undefined
        ? yield* Progress.metered(ofFile(file!, kek, fingerprint))
        : { ...(yield* ofDirectory(directory, kek)), authenticated: undefined }
    const { authenticated, clusterId, dataKeys } = result
    const note = authenticated === false ? `; ${Snapshot.unauthenticatedNote}` : ""
    yield* Output.answer({
      json: result,
      text: `the KEK decrypts all ${dataKeys} data keys of cluster ${clusterId}${note}`
    })
  })
).pipe(
  Command.withDescription(
    "Check that a KEK can decrypt every data key in a copied directory or a snapshot"
  )
)

export const command = Command.make("recovery").pipe(
  Command.withDescription("Test a recovery key before you need it"),
  Command.withSubcommands([verify])
)
