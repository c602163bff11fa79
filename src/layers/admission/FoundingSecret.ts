/**
 * Reads the file, written by `sealog secret generate`, with which nodes on several machines found a cluster
 * (SPEC §15). Proof: `test/e2e/Invited.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { AdmissionRefused } from "../../domain/peer/Errors.ts"
import * as JoinSecret from "../../domain/peer/JoinSecret.ts"
import * as SecretFile from "../encryption/SecretFile.ts"

const decode = (content: Buffer) => {
  const key = JoinSecret.parseFile(content)
  return key === undefined ? Result.fail({ reason: "notMade" as const }) : Result.succeed(key)
}

const remedies = {
  ...SecretFile.cures,
  unreadable: "it cannot be read; make it readable for the user that runs the node",
  notMade: "it is not a secret written by `sealog secret generate`; copy that file again, in full"
}

/** Fails with `AdmissionRefused`, which affects only a node that has no cluster yet. */
export const read = (path: string): Effect.Effect<JoinSecret.JoinKey, AdmissionRefused> =>
  SecretFile.read(path, JoinSecret.fileBytesMax, decode).pipe(
    Effect.map(({ value }) => value),
    Effect.mapError(
      ({ reason }) =>
        new AdmissionRefused({ by: `--bootstrap-secret ${path}`, reason: remedies[reason] })
    )
  )
