/** SPEC §14: no encryption begins while a copy of the data directory would hold the KEK. */
import { linkSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { join, relative } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import {
  EncryptionAdmin,
  type KekProvider,
  KekProviderCommand,
  KekProviderFile,
  KekProviderMemory,
  KeyEncryptionKey,
  Kv,
  NodeName,
  NodeProcedures,
  NodeStatus,
  runProcedure,
  Sealog
} from "../../../../src/index.ts"
import * as DatabaseCache from "../../../../src/layers/storage/DatabaseCache.ts"
import { MemoryDatabase, SharedLogMemory, SharedNode } from "../../../../src/shared.ts"
import * as Mount from "../../../support/Mount.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const nodeName = NodeName.make("n1")
const encrypt = runProcedure(NodeProcedures.encryptEverything())
const firstStep = EncryptionAdmin.use((admin) => admin.enableStorageEnvelope)
const file = (path: string) => KekProviderFile.layer({ path })
const write = (path: string, content: Buffer | string = Buffer.alloc(32, 7)) => {
  writeFileSync(path, content, { mode: 0o600 })
  return path
}
const link = (target: string, path: string) => {
  symlinkSync(target, path)
  return path
}
const refusal = {
  _tag: "KekUnavailable",
  message: expect.stringMatching(/data directory holds the KEK, in .*kek.*move that file/)
}

/** A data directory with a subfolder, a KEK file outside it, and the path for a KEK file inside it. */
const makePaths = Effect.map(temporaryDirectory, (folder) => {
  const directory = join(folder, "data")
  mkdirSync(join(directory, "keys"), { recursive: true, mode: 0o700 })
  return { folder, directory, inside: join(directory, "kek"), outside: write(`${directory}.kek`) }
})
type Paths = Effect.Success<typeof makePaths>

const onNode = (directory: string, kek: Layer.Layer<KekProvider>, beginSealed = true) =>
  Effect.provide(Layer.provide(Sealog.layerKv({ directory, nodeName, beginSealed }), kek))

describe.each<[string, (paths: Paths) => Layer.Layer<KekProvider>]>([
  ["its path", ({ inside }) => file(write(inside))],
  ["a relative path", ({ inside }) => file(relative(".", write(inside)))],
  ["a subfolder", ({ directory }) => file(write(join(directory, "keys", "kek")))],
  ["a symbolic link", ({ folder, inside }) => file(link(write(inside), join(folder, "link")))],
  [
    "a hard link",
    ({ inside, outside }) => {
      linkSync(outside, inside)
      return file(outside)
    }
  ],
  [
    "a command",
    ({ inside }) => KekProviderCommand.layer({ command: `cat ${write(inside, "07".repeat(32))}` })
  ],
  ["the program", ({ inside }) => KekProviderMemory.layer({ bytes: readFileSync(write(inside)) })]
])("a KEK file in the data directory, read through %s,", (_, kekOf) => {
  it.live("founds no encrypted store", () =>
    Effect.gen(function* () {
      const paths = yield* makePaths
      const opening = onNode(paths.directory, kekOf(paths))(Effect.void)
      expect(yield* Effect.flip(opening)).toMatchObject(refusal)
    })
  )
})

it.live("a data directory behind a symbolic link is refused, and works once the KEK has left", () =>
  Effect.gen(function* () {
    const { directory, folder, inside, outside } = yield* makePaths
    const linked = link(directory, join(folder, "link"))
    const opening = onNode(linked, file(write(inside)))(Effect.void)
    expect(yield* Effect.flip(opening)).toMatchObject(refusal)
    rmSync(inside)
    expect((yield* onNode(linked, file(outside))(NodeStatus.status)).phase).toBe(2)
  })
)

it.live("a KEK file beside the cache of a log in a database founds no encrypted log", () =>
  Effect.gen(function* () {
    const { directory, inside } = yield* makePaths
    const node = SharedNode.layerKv({
      beginSealed: true,
      directory: DatabaseCache.pathIn(directory)
    })
    const log = SharedLogMemory.layer({ database: new MemoryDatabase(), log: "a" })
    const opening = Layer.build(Layer.provide(node, [log, file(write(inside))]))
    expect(yield* Effect.flip(opening)).toMatchObject(refusal)
  })
)

it.live("a plaintext store opens with a KEK in its directory, but refuses to encrypt", () =>
  Effect.gen(function* () {
    const { directory, inside } = yield* makePaths
    yield* Effect.gen(function* () {
      for (const begin of [encrypt, firstStep]) {
        expect(yield* Effect.flip(begin)).toMatchObject({
          nodes: [{ nodeName, reason: { _tag: "KekMissing", problem: "inDataDirectory" } }],
          message: expect.stringMatching(/data directory holds.*move/)
        })
      }
      expect((yield* EncryptionAdmin).status().keys).toEqual([])
    }).pipe(onNode(directory, file(write(inside)), false))
  })
)

it.live("links to an outside KEK, and another key in the directory, stop no encryption", () =>
  Effect.gen(function* () {
    const { directory, folder, inside, outside } = yield* makePaths
    write(join(directory, "other"), Buffer.alloc(32, 8))
    link(folder, join(directory, "parent"))
    const status = yield* onNode(directory, file(link(outside, inside)))(NodeStatus.status)
    expect(status.phase).toBe(2)
  })
)

it.live(
  "a KEK that is mounted into the directory from another file system is accepted",
  (context) =>
    Effect.gen(function* () {
      const { directory } = yield* makePaths
      const mounted = yield* Mount.tmpfsAt(join(directory, "keys"), { sizeMebibytes: 1 })
      if (typeof mounted === "string") return context.skip(`no tmpfs here, reason: ${mounted}`)
      const kek = file(write(join(mounted.path, "kek")))
      expect((yield* onNode(directory, kek)(NodeStatus.status)).phase).toBe(2)
    })
)

it.live("a store whose directory holds its KEK opens, finishes its encryption, and rotates", () =>
  Effect.gen(function* () {
    const { directory, inside, outside } = yield* makePaths
    yield* onNode(directory, file(outside), false)(Effect.andThen(Kv.put("a", "1"), firstStep))
    yield* Effect.gen(function* () {
      expect((yield* encrypt).cutover.cutoverIndex).not.toBe(0)
      yield* runProcedure(NodeProcedures.rotateDek({ purpose: "storage" }))
      const kek = new KeyEncryptionKey(Buffer.alloc(32, 9))
      yield* runProcedure(NodeProcedures.changeKek({ name: "next", kek }), (event) =>
        event._tag === "Step" && event.step === "removeSlots"
          ? Effect.sync(() => write(inside, Buffer.alloc(32, 9)))
          : Effect.void
      )
    }).pipe(onNode(directory, file(write(inside)), false))
    expect(yield* onNode(directory, file(inside))(Kv.getText("a"))).toBe("1")
  })
)
