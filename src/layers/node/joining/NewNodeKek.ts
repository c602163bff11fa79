/**
 * Stops a new node that is to begin encrypted, if its data directory holds its KEK (SPEC §14).
 *
 * The check comes before the admission, so it covers a founder and every node that joins it.
 * Proof: `test/layers/encryption/keys/KekInDirectory.test.ts`, `test/e2e/KekSource.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import { Keystore } from "../../../services/encryption/Keystore.ts"
import { BeginsSealed } from "../../../services/node/BeginsSealed.ts"
import { DataDirectory } from "../../../services/storage/DataDirectory.ts"
import { LocalStore } from "../../../services/storage/LocalStore.ts"
import { attempt } from "../../base/runtime/SynchronousFailure.ts"

export const guard = Layer.effectDiscard(
  Effect.gen(function* () {
    const directory = Option.getOrUndefined(yield* Effect.serviceOption(DataDirectory))
    const { checkDirectory } = yield* Keystore
    if (directory === undefined || checkDirectory === undefined || !(yield* BeginsSealed)) return
    const record = yield* attempt((yield* LocalStore).read)
    if (record?.admitted === undefined) yield* checkDirectory(directory.path)
  })
)
