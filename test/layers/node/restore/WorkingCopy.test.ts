/** SPEC §16: a recovery that encrypts writes no plaintext to another file system. */
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { Scanner } from "../../../../scripts/processes/Scanner.ts"
import {
  KekProvider,
  KekProviderNone,
  KeyEncryptionKey,
  Kv,
  NodeName,
  NodeProcedures,
  runProcedure,
  Sealog
} from "../../../../src/index.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import * as CommandInProcess from "../../../support/CommandInProcess.ts"
import { kek, kekValue } from "../../../support/MemoryNode.ts"
import * as Mount from "../../../support/Mount.ts"
import { cutOver, enableStorage, orderRewrite } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"

const scanner = new Scanner(["canary-bird"])
const nodeName = NodeName.make("n1")
const provided = Effect.provide([kek(), Logger.layer([])])
const on = (directory: string, beginSealed = false) =>
  Effect.provide(Sealog.layerKv({ directory, nodeName, beginSealed }), { local: true })
const put = Kv.put("key", "canary-bird")
const copyName = "old.recover.unfinished"

const otherDisk = ["/dev/shm", "/var/tmp"].find(
  (path) => fs.existsSync(path) && fs.statSync(path).dev !== fs.statSync(tmpdir()).dev
)
const folderOnOtherDisk = Effect.acquireRelease(
  Effect.sync(() => fs.mkdtempSync(join(otherDisk!, "sealog-target-"))),
  (path) => Effect.sync(() => fs.rmSync(path, { recursive: true }))
)

interface Places {
  readonly parent: string
  readonly directory: string
  /** A folder on the second file system. */
  readonly volume: string
  readonly into: string
}

const test = (title: string, body: (places: Places) => Effect.Effect<unknown, unknown, unknown>) =>
  it.live(title, (context) => {
    context.skip(otherDisk === undefined, "this machine has no second file system")
    return Effect.gen(function* () {
      const [parent, volume] = [yield* temporaryDirectory, yield* folderOnOtherDisk]
      yield* body({ parent, directory: join(parent, "old"), volume, into: join(volume, "new") })
    }).pipe(provided)
  })

const recover = ({ directory, into }: Places, more: Partial<Recovery.Options> = {}) =>
  Recovery.recover({ directory, into, keepsAccess: false, ...more })

/** Runs `look` when the KEK is asked again. The copy exists by then, so `look` sees what a kill leaves. */
function midway(look: () => void) {
  let loadCount = 0
  const load = Effect.sync(() => {
    if (loadCount++ === 1) look()
    return new KeyEncryptionKey(Buffer.alloc(32, kekValue))
  })
  return Effect.provide(Layer.succeed(KekProvider, { source: "a test", load }))
}

/** Takes the place beside the survivor, as a read-only parent does even for root. */
const block = ({ parent }: Places) => fs.writeFileSync(join(parent, copyName), "")

const contentsOf = (directory: string) =>
  fs
    .readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name, parentPath }) => join(parentPath, name))
    .map((path) => [path, fs.readFileSync(path).toString("base64")])

const expectRecovered = Effect.fnUntraced(function* ({ into }: Places) {
  expect(yield* on(into)(Kv.getText("key"))).toBe("canary-bird")
})

for (const skipsDamaged of [false, true]) {
  test(`a plaintext survivor is copied beside its directory, with skipsDamaged: ${skipsDamaged}`, (places) =>
    Effect.gen(function* () {
      const { directory, parent, volume } = places
      yield* on(directory)(put)
      const before = contentsOf(directory)
      const seen: Array<unknown> = []
      const look = () =>
        seen.push(scanner.searchDirectory(volume), fs.readdirSync(parent), contentsOf(directory))
      yield* midway(look)(recover(places, { skipsDamaged }))
      expect(seen).toEqual([[], ["old", copyName], before])
      expect(fs.readdirSync(parent)).toEqual(["old"])
      yield* expectRecovered(places)
    }))
}

for (const beginSealed of [true, false]) {
  test(`the copy of a killed recovery is removed by the next, with beginSealed: ${beginSealed}`, (places) =>
    Effect.gen(function* () {
      const { directory, parent } = places
      yield* on(directory)(put)
      fs.mkdirSync(join(parent, copyName), { mode: 0o700 })
      fs.cpSync(directory, join(parent, copyName, "copy"), { recursive: true })
      yield* recover(places, { beginSealed })
      expect(fs.readdirSync(parent)).toEqual(["old"])
    }))
}

test("a folder of the copy's name is kept if it holds other files, or the survivor", (places) =>
  Effect.gen(function* () {
    const { directory, parent } = places
    const folder = join(parent, copyName)
    yield* on(directory)(put)
    fs.mkdirSync(folder, { mode: 0o700 })
    fs.writeFileSync(join(folder, "notes.txt"), "")
    yield* recover(places, { into: join(parent, "new") })
    expect((yield* Effect.flip(recover(places))).message).toContain("it holds notes.txt")
    expect(fs.readdirSync(folder)).toEqual(["notes.txt"])

    const inner = join(parent, "copy.recover.unfinished", "copy")
    fs.mkdirSync(dirname(inner), { mode: 0o700 })
    fs.renameSync(directory, inner)
    const before = contentsOf(inner)
    yield* Effect.flip(recover(places, { directory: inner, workDirectory: parent }))
    expect(contentsOf(inner)).toEqual(before)
  }))

test("a failed recovery removes its copy", (places) =>
  Effect.gen(function* () {
    yield* on(places.directory)(put)
    fs.truncateSync(join(places.directory, "log", "data.mdb"), 100)
    yield* Effect.flip(recover(places))
    expect([fs.readdirSync(places.parent), fs.readdirSync(places.volume)]).toEqual([["old"], []])
  }))

const unfinished = {
  "a plaintext survivor": Effect.void,
  "a survivor that encrypts only new values": enableStorage,
  "a survivor before its rewrite": Effect.andThen(enableStorage, cutOver),
  "a survivor before its scrub": Effect.all([enableStorage, cutOver, orderRewrite])
}

for (const [title, prepare] of Object.entries(unfinished)) {
  test(`${title} without a place beside it is recovered once the operator names a place`, (places) =>
    Effect.gen(function* () {
      const { directory, into, parent, volume } = places
      yield* on(directory)(Effect.andThen(put, prepare))
      block(places)
      const [kekFile, work] = [join(parent, "kek"), yield* temporaryDirectory]
      fs.writeFileSync(kekFile, Buffer.alloc(32, kekValue), { mode: 0o600 })
      const line = ["recover", "--data-dir", directory, "--into", into, "--kek-file", kekFile]
      expect((yield* CommandInProcess.run(line)).stderr).toMatch(/--work-dir.*WorkDirectoryNeeded/)
      expect(fs.readdirSync(volume)).toEqual([])
      expect((yield* CommandInProcess.run([...line, "--work-dir", work])).code).toBe(0)
      expect(fs.readdirSync(work)).toEqual([])
      yield* expectRecovered(places)
    }))
}

test("the operator's place must exist, outside the survivor and off the target's disk", (places) =>
  Effect.gen(function* () {
    const { directory, parent, volume } = places
    yield* on(directory)(put)
    const problems = {
      [directory]: "lies within",
      [join(directory, "state")]: "lies within",
      [volume]: "on the disk of",
      [join(parent, "absent")]: "ENOENT"
    }
    for (const [workDirectory, problem] of Object.entries(problems))
      expect((yield* Effect.flip(recover(places, { workDirectory }))).message).toContain(problem)
  }))

test("a survivor whose files are on another disk than its parent is not copied to that parent", (places) =>
  Effect.gen(function* () {
    const { directory, parent, volume } = places
    yield* on(directory)(put)
    for (const name of ["log", "state"]) {
      fs.cpSync(join(directory, name), join(volume, name), { recursive: true })
      fs.rmSync(join(directory, name), { recursive: true })
      fs.symlinkSync(join(volume, name), join(directory, name))
    }
    const refusal = yield* Effect.flip(recover(places, { into: join(parent, "new") }))
    expect(refusal.message).toContain("it is not on the disk of")
  }))

it.live("a survivor on a disk without room for the copy asks for a place", (context) =>
  Effect.gen(function* () {
    const disk = yield* Mount.tmpfs({ sizeMebibytes: 8 })
    if (typeof disk === "string") return context.skip(true, `cannot mount a disk: ${disk}`)
    const folder = yield* temporaryDirectory
    const options = { directory: join(disk.path, "old"), into: join(folder, "new") }
    yield* on(join(folder, "old"))(put)
    fs.cpSync(join(folder, "old"), options.directory, { recursive: true })
    const refusal = yield* Effect.flip(Recovery.recover({ ...options, keepsAccess: false }))
    expect(refusal.message).toMatch(/are free.*--work-dir/)
    expect(fs.readdirSync(disk.path)).toEqual(["old"])
  }).pipe(provided)
)

const encrypt = runProcedure(NodeProcedures.encryptEverything())
const finished = {
  "that began encrypted": (directory: string) => on(directory, true)(put),
  "that has finished its encryption": (directory: string) =>
    on(directory)(Effect.andThen(put, encrypt)),
  "that began encrypted, and has set a damaged state aside": (directory: string) =>
    Effect.map(on(directory, true)(put), () => {
      fs.mkdirSync(join(directory, "state", "damaged"))
      fs.writeFileSync(join(directory, "state", "damaged", "data.mdb"), Buffer.alloc(32_768, 1))
    })
}

for (const [title, prepare] of Object.entries(finished)) {
  test(`a survivor ${title} needs no place beside it, and does not change`, (places) =>
    Effect.gen(function* () {
      yield* prepare(places.directory)
      block(places)
      const before = contentsOf(places.directory)
      yield* recover(places)
      expect(contentsOf(places.directory)).toEqual(before)
      yield* expectRecovered(places)
    }))
}

test("a plaintext result, or a target on the survivor's disk, needs no place beside the survivor", (places) =>
  Effect.gen(function* () {
    const { directory, parent, volume } = places
    yield* on(directory)(put)
    block(places)
    yield* recover(places, { into: join(volume, "chosen"), beginSealed: false })
    yield* Effect.provide(recover(places, { into: join(volume, "keyless") }), KekProviderNone.layer)
    expect((yield* recover(places, { into: join(parent, "new") })).isEncrypted).toBe(true)
  }))

test("the files of other programs in the survivor's directory are not copied", (places) =>
  Effect.gen(function* () {
    const { directory, parent } = places
    yield* on(directory)(put)
    const states = fs.readdirSync(join(directory, "state")).map((name) => join("state", name))
    for (const folder of ["", "log", "state", ...states])
      fs.writeFileSync(join(directory, folder, "export"), "")
    const into = join(parent, "new")
    const names: Array<string> = []
    const look = () => names.push(...fs.readdirSync(into, { recursive: true, encoding: "utf8" }))
    yield* midway(look)(recover(places, { into }))
    expect(names).toContainEqual(expect.stringMatching(/copy.log.data\.mdb$/))
    expect(names).not.toContainEqual(expect.stringMatching(/export$/))
  }))
