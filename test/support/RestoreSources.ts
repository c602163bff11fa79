/** A stopped, encrypted node with one key, and the two commands that create a new cluster from it. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import { Kv, NodeName, NodeProcedures, runProcedure, Sealog } from "../../src/index.ts"
import { kek, kekValue } from "./MemoryNode.ts"
import { temporaryDirectory } from "./ProcessSealog.ts"

const onNode = <A, E, R>(directory: string, work: Effect.Effect<A, E, R>) =>
  work.pipe(
    Effect.provide(Sealog.layerKv({ directory, nodeName: NodeName.make("n1"), beginSealed: true })),
    Effect.provide([kek(), Logger.layer([])])
  )

/** Starts a node on the directory, and reads the key, whose value is "kept". */
export const valueIn = (directory: string) => onNode(directory, Kv.getText("key"))

export const commands = ["snapshot restore", "recover"] as const

export const make = Effect.gen(function* () {
  const parent = yield* temporaryDirectory
  const [survivor, file, kekFile] = ["survivor", "snapshot", "kek"].map((name) =>
    join(parent, name)
  ) as [string, string, string]
  writeFileSync(kekFile, Buffer.alloc(32, kekValue), { mode: 0o600 })
  const save = runProcedure(NodeProcedures.saveSnapshot({ to: file }))
  yield* onNode(survivor, Effect.andThen(Kv.put("key", "kept"), save))
  const lineOf = (command: (typeof commands)[number], target: string) => [
    ...(command === "recover"
      ? ["recover", "--data-dir", survivor, "--into", target]
      : ["snapshot", "restore", file, "--name", "n1", "--data-dir", target]),
    ...["--kek-file", kekFile]
  ]
  return { file, kekFile, lineOf, survivor }
})
