/**
 * A project outside of the repository that has the package in its `node_modules`, however it came there:
 * what it type-checks under strict settings, libraries included, and which examples of the package it runs.
 */
import { hash } from "node:crypto"
import { cpSync, globSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as ProgramRun from "../../scripts/processes/ProgramRun.ts"
import * as Client from "../../src/client.ts"
import * as Library from "../../src/index.ts"

export const root = join(import.meta.dirname, "../..")

/** Runs a program to its end in this folder. */
export const run = (cwd: string, command: string, ...given: ReadonlyArray<string>) =>
  ProgramRun.run(command, given, { cwd, variables: ProgramRun.keepsCompiled })

export const tsc = (cwd: string, project: string) =>
  run(cwd, process.execPath, join(root, "node_modules/typescript/bin/tsc"), "-p", project)

/** What a compiler without complaints answers. */
export const clean = { code: 0, stdout: "", stderr: "" }

/** How the modules of a project find each other. */
export const resolutions = [
  { module: "nodenext", moduleResolution: "nodenext" },
  { module: "esnext", moduleResolution: "bundler" }
] as const

/** `types` is not among them: the package brings those of Node in by itself. */
export const strict = {
  target: "es2024",
  strict: true,
  exactOptionalPropertyTypes: true,
  noUncheckedIndexedAccess: true,
  skipLibCheck: false,
  declaration: true,
  noEmit: true,
  // The files of an example import each other as Node finds them.
  allowImportingTsExtensions: true
}

/** Each `@ts-expect-error` fails the check if the types have silently become \`any\`. */
const typed = `
import type * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import {
  type KekProvider, MemoryDisk, NodeName, type NodeStopped, Replica, Sealog, StateMachine
} from "sealog"
import * as Client from "sealog/client"
import {
  type Keystore, type NodeParts, NodeWithParts, type QuiescenceBarrier, type Sidecar, SidecarLive,
  type WrapFlag, WrapFlagLive
} from "sealog/extend"

const nodeName = NodeName.make("n1")
export const node: Layer.Layer<Sealog.Services, Sealog.StartFailure, StateMachine | KekProvider> =
  Sealog.layerMemory({ disk: new MemoryDisk(), nodeName })
// @ts-expect-error it needs a state machine
export const needy: Layer.Layer<Sealog.Services, Sealog.StartFailure, KekProvider> = node
// @ts-expect-error a node's name has been checked
Sealog.layer({ directory: "data", nodeName: "n1" })

declare const replica: Replica["Service"]
type Failure = Effect.Error<ReturnType<typeof replica.propose>>
export const canFailWith = (stopped: NodeStopped): Failure => stopped
export const describeCaught = (error: unknown): string => {
  if (Client.Failure.isOpen(error)) return error.message
  if (Client.Failure.mayRepeat(error)) return error._tag
  if (error instanceof Error && Client.Failure.isRefused(error)) return error.message
  return Client.Failure.mayRepeatIdempotent(error) ? error.message : ""
}
// Without the option strict, a caught error is any.
export const describeAny = (error: any): string => (Client.Failure.isOpen(error) ? error._tag : error.message)
export const leaderOf = (error: Client.NotLeader | Client.KeyEmpty | Error) =>
  Client.Failure.mayRepeat(error) ? Number(error.leader) : undefined
// @ts-expect-error a result is bytes
export const text: Effect.Effect<string, Failure> = replica.propose(new Uint8Array(1))

// The compiler writes these types into declarations of the project, by names that it can import.
export const named = Sealog.layerKvMemory({ disk: new MemoryDisk(), nodeName })
export const open = NodeWithParts.layerKvMemory({ disk: new MemoryDisk(), nodeName })
export const some = Layer.provide(open, [SidecarLive.layer, WrapFlagLive.layer])
export const needs: Layer.Layer<never, never, Layer.Services<typeof open>> =
  Layer.empty as Layer.Layer<never, never, Keystore | QuiescenceBarrier | Sidecar | WrapFlag>
export const parts: NodeParts = undefined as unknown as Layer.Services<typeof open>
// @ts-expect-error it needs a keystore and a barrier still
export const closed: Layer.Layer<Sealog.Services, Sealog.StartFailure> = some
// @ts-expect-error there is no such name
Client.none
`

/** Exports whose types the compiler infers from the key-value store, and must be able to name. */
const inferring = (entry: string) => `
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { Kv, KvStore, KvValues, LeaseId, Locks, SealogLeases, SealogLocks } from "${entry}"
import type { KvRangeOptions, KvTxnOptions } from "${entry}"
export const spanOf = (options: KvRangeOptions) => options.span
export const partsOf = ({ compares, onSuccess }: KvTxnOptions) => ({ compares, onSuccess })
export const read = KvStore.use((store) => Effect.asVoid(store.get(new Uint8Array(1))))
export const write = KvStore.use((store) => Effect.asVoid(store.delete(new Uint8Array(1))))
export const take = Locks.use((locks) => locks.take("a"))
export const text = [Kv.put("a", "b"), Kv.find("a"), Kv.delete("a"), Kv.entries(), Kv.txn({})] as const
export const count = Effect.flatMap(KvValues.make({ prefix: "a/", value: Schema.Int }), (view) => view.upsert("a", () => 1))
export const kept = SealogLocks.withLock(Effect.all([SealogLeases.keep("1 minute"), LeaseId.random]), "a")
`

/** Exports a struct of each schema that the entry point has. */
const schemasOf = (entry: string, module: object) => `
import * as Schema from "effect/Schema"
import * as Entry from "${entry}"
${Object.entries(module)
  .filter(([, value]) => Schema.isSchema(value))
  .map(([name]) => `export const With${name} = Schema.Struct({ field: Entry.${name} })`)
  .join("\n")}
`

/** Modules that import one thing only: the types of others have names all the same. */
export const lone = {
  "lone-store.ts": inferring("sealog"),
  "lone-client-store.ts": inferring("sealog/client"),
  "lone-member.ts": `
import { Member, NodeName } from "sealog"
export const member = Member.layerKv({ directory: "data", nodeName: NodeName.make("n1") })
`,
  "lone-parts.ts": `
import { NodeName } from "sealog"
import { NodeWithParts } from "sealog/extend"
export const node = NodeWithParts.layer({ directory: "data", nodeName: NodeName.make("n1") })
`,
  "lone-shared.ts": `
import { SharedLogSql, SharedNode } from "sealog/shared"
export const node = SharedNode.layerKv()
export const log = SharedLogSql.layer({ log: "orders" })
`,
  "lone-procedures.ts": `
import * as Stream from "effect/Stream"
import { changeKek, encryptEverything, grantAccess, importKeys, replaceMember, revokeAccess, runProcedure } from "sealog/client"
export const events = Stream.runCollect(encryptEverything)
export const encrypt = runProcedure(encryptEverything)
export const change = (options: Parameters<typeof changeKek>[0]) => runProcedure(changeKek(options))
export const replace = (name: Parameters<typeof replaceMember>[0]) => runProcedure(replaceMember(name))
export const grant = runProcedure(grantAccess({ name: "acme", role: "read", all: true }))
export const revoke = runProcedure(revokeAccess("acme"))
export const load = runProcedure(importKeys({ from: "keys.jsonl", format: "jsonl" }))
`,
  "lone-restore.ts": `
import { NodeName, restoreSnapshot, runProcedure, verifySnapshot } from "sealog"
export const verify = runProcedure(verifySnapshot({ from: "saved" }))
export const events = restoreSnapshot({ from: "saved", directory: "data", nodeName: NodeName.make("n1") })
export const restore = runProcedure(events)
`,
  "lone-node-procedures.ts": `
import { KeyId, NodeProcedures, runProcedure } from "sealog"
export const events = NodeProcedures.encryptEverything()
export const encrypt = runProcedure(events)
export const change = (options: Parameters<typeof NodeProcedures.changeKek>[0]) => runProcedure(NodeProcedures.changeKek(options))
export const rotate = runProcedure(NodeProcedures.rotateDek({ purpose: "raft" }))
export const retire = runProcedure(NodeProcedures.retireDek({ keyId: KeyId.make(1) }))
export const grant = runProcedure(NodeProcedures.grantAccess({ name: "acme", role: "admin" }))
export const revoke = runProcedure(NodeProcedures.revokeAccess("acme"))
export const save = runProcedure(NodeProcedures.saveSnapshot({ to: "saved" }))
`,
  "lone-schemas.ts": schemasOf("sealog", Library),
  "lone-client-schemas.ts": schemasOf("sealog/client", Client),
  "lone-client.ts": `
import { SealogClient } from "sealog/client"
export const client = SealogClient.layer({ endpoints: ["127.0.0.1:7070"] })
`
}

/** Writes what is to be checked: the programs given, the package's own examples, and uses of its types. */
export function writeProject(folder: string, programs: ReadonlyArray<string>): void {
  const typedFiles = { ...lone, "typed.ts": typed }
  for (const [name, text] of Object.entries(typedFiles)) writeFileSync(join(folder, name), text)
  const installed = join(folder, "node_modules/sealog/dist/examples")
  cpSync(installed, join(folder, "examples"), {
    recursive: true,
    filter: (path) => !path.endsWith(".js")
  })
  for (const resolution of resolutions) {
    const project = {
      compilerOptions: { ...strict, ...resolution },
      files: [...Object.keys(typedFiles), ...programs],
      include: ["examples"]
    }
    writeFileSync(join(folder, `tsconfig.${resolution.module}.json`), JSON.stringify(project))
  }
}

/** What each example of the package says when it is run; a new one is to be told here. */
export const examples: Readonly<Record<string, RegExp>> = {
  client: /^30 seats are taken, the first by (north|south|east|west)$/m,
  cluster: /^n\d is done: ada has 1060, 2000 in all$/m,
  cutover: /^every entry above \d+ is encrypted$.*^read back a secret$/ms,
  embedded: /^400 transfers by 4 clients, .* 8000 in all$/m,
  http: /^{"visits":400}, 0 refused$/m,
  limits: /^\d+ calls passed; the limit of 30 held$/m,
  nightly: /^2027-01-03: paid 1 time, ada has 10303$/m,
  "own-parts": /^every entry above \d+ is sealed; 200 writes, none lost$/m,
  workflow: /^all steps are done$/m
}

/** Those of the package that is installed there. */
export const examplesIn = (folder: string): ReadonlyArray<string> =>
  readdirSync(join(folder, "node_modules/sealog/dist/examples"))

/** A digest of each file that the build has written, by path. */
export const digestsOf = (folder: string): Readonly<Record<string, string>> => {
  const cwd = join(folder, "node_modules/sealog/dist")
  const paths = globSync("**/*", { cwd }).filter(
    (path) => !path.startsWith("command/cache/") && statSync(join(cwd, path)).isFile()
  )
  return Object.fromEntries(
    paths.map((path) => [path, hash("sha256", readFileSync(join(cwd, path)))])
  )
}

/** The version of a package that programs in this folder import. */
export const versionOf = (folder: string, name: string): string =>
  JSON.parse(readFileSync(join(folder, "node_modules", name, "package.json"), "utf8")).version

/** Ports that an example takes: two projects may run it at once. */
const portCounts: Readonly<Record<string, number>> = { cluster: 3, limits: 3, workflow: 6 }

export const runExample = async (folder: string, name: string) => {
  const ports = await Effect.runPromise(keptPorts(portCounts[name] ?? 0))
  const program = `node_modules/sealog/dist/examples/${name}/main.js`
  return run(folder, process.execPath, program, ...ports.map(String))
}
