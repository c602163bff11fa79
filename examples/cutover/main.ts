/**
 * Switches the log of a running node from plaintext to ciphertext:
 * `npm run example -- cutover`.
 *
 * To encrypt the older data too, use `NodeProcedures.encryptEverything`.
 */
import { randomBytes } from "node:crypto"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as NodeRuntime from "@effect/platform-node/NodeRuntime"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"
import { KekProviderMemory, Member, NodeName } from "../../src/index.ts"
import { partsOf, program } from "./Program.ts"

const kek = KekProviderMemory.layer({ bytes: randomBytes(32) })

Effect.gen(function* () {
  const directory = yield* (yield* FileSystem.FileSystem).makeTempDirectoryScoped()
  const member = Member.layerKv({
    directory,
    nodeName: NodeName.make("n1"),
    beginSealed: false,
    parts: partsOf(kek)
  })
  yield* Effect.provide(program, member)
}).pipe(Effect.scoped, Effect.provide([kek, NodeFileSystem.layer]), NodeRuntime.runMain)
