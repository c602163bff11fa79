/**
 * A test program that opens the stores of a directory, rewrites the state and the log, and closes the
 * stores. The test kills it with a signal.
 */
import * as Effect from "effect/Effect"
import { groupId } from "./SnapshotStates.ts"
import { storesIn } from "./SnapshotStores.ts"
import * as Renewal from "./StoresRenewed.ts"

await Effect.runPromise(Renewal.renewed(groupId).pipe(Effect.provide(storesIn(process.argv[2]!))))
process.stdout.write("written anew\n")
