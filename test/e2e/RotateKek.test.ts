/** SPEC §18: the KEK of a running cluster is replaced, and the old one opens nothing any more. */
import { copyFile, rename } from "node:fs/promises"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live("the KEK is replaced while the cluster serves, even if a node restarts in the middle", () =>
  Effect.gen(function* () {
    const cluster = yield* ProcessCluster.startWithKek()
    const client = yield* cluster.clientOf(...cluster.names)
    yield* client.put("k", "from before")
    const { kekFile } = cluster
    const oldFile = `${kekFile}.old`
    const newFile = `${kekFile}.new`
    yield* Effect.promise(() => copyFile(kekFile, oldFile))
    const made = yield* Process.sealog("kek", "generate", "--out", newFile)
    assert.strictEqual(made.code, 0, made.stderr)
    const endpoint = ["--endpoint", cluster.endpoints.map(Endpoint.format).join(",")]
    const encryption = (...given: ReadonlyArray<string>) =>
      Process.sealog("encryption", ...given, ...endpoint)

    const rotate = encryption("rotate-kek", "2027", "--kek-file", newFile)
    // No node has it where it looks for its KEK.
    Process.assertRefused(yield* rotate, /some nodes might then be unable to restart.*SlotNeeded/)
    const listed = yield* encryption("slot", "list")
    assert.match(listed.stdout, /kek +nodes +n1, n2, n3\n2027 +nodes +-/)

    // In the middle a node starts with either.
    const follower = yield* cluster.follower
    yield* cluster.end(follower, "SIGKILL")
    yield* Effect.promise(() => rename(newFile, kekFile))
    yield* cluster.restart(follower)
    yield* cluster.holds(follower, "k", "from before")

    const rotated = yield* encryption("rotate-kek", "2027", "--kek-file", kekFile)
    assert.strictEqual(rotated.code, 0, rotated.stderr)
    const status = yield* client.call("EncryptionStatus")
    assert.deepStrictEqual(
      status.kek?.slots.map(({ name }) => name),
      ["2027"]
    )
    assert.deepStrictEqual(
      status.keys.map(({ isActive, isExposed = false }) => isActive !== isExposed),
      status.keys.map(() => true)
    )
    yield* client.put("k", "from behind")

    yield* Effect.forEach(cluster.names, (name) => cluster.end(name, "SIGKILL"))
    const [first] = cluster.names
    const directory = cluster.directoryOf(first!)
    const serve = NodeProcess.serveArguments({ directory, nodeName: first!, kekFile: oldFile })
    Process.assertRefused(
      yield* Process.sealogProcess(...serve),
      /cannot decrypt (the node's private key|data keys).*KekMismatch/
    )
    yield* Effect.forEach(cluster.names, (name) => cluster.restart(name), {
      concurrency: "unbounded"
    })
    const again = yield* cluster.clientOf(...cluster.names)
    const found = yield* again.get("k")
    assert.strictEqual(`${found && Buffer.from(found.value)}`, "from behind")
  })
)
